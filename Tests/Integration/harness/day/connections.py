"""Finds the sockets whose number changes without a leak."""

import contextlib
import os
import subprocess
import threading
from pathlib import Path
from typing import NamedTuple

TCP_ESTABLISHED, TCP_LISTEN = "01", "0A"


class Socket(NamedTuple):
    local: str
    remote: str
    is_accepted: bool


def open_files(pid):
    return [os.readlink(file) for file in Path(f"/proc/{pid}/fd").iterdir()]


def tcp_sockets(pid):
    """The connected sockets in the network namespace of a process or thread."""
    rows = [line.split() for line in Path(f"/proc/{pid}/net/tcp").read_text().splitlines()[1:]]
    ports = {row[1][-4:] for row in rows if row[3] == TCP_LISTEN}
    connected = (row for row in rows if row[3] == TCP_ESTABLISHED)
    return {f"socket:[{row[9]}]": Socket(row[1], row[2], row[1][-4:] in ports) for row in connected}


def unix_sockets(pid):
    """Daemons of one host use these. The inodes of both ends serve as addresses."""
    command = ("nsenter", "--net", "--target", str(pid), "ss", "--unix", "--numeric", "--no-header")
    rows = (line.split() for line in subprocess.run(command, capture_output=True, text=True).stdout.splitlines())
    return {f"socket:[{row[5]}]": Socket(row[5], row[7], row[4] != "*") for row in rows}


def expected_sockets(pids):
    """Takes the pids of all daemons by host and kind. The other clients are in this thread's network namespace.

    Clients move between monitors, so a connection counts only for its client, as long as that has it open.
    A client connects to an OSD when it first needs it, so its first connection to each OSD does not count.
    """
    tables, held = {}, {}
    for (host, kind), pid in pids.items():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            table = tables[host] = tables.get(host) or tcp_sockets(pid) | unix_sockets(pid)
            held |= {table[file]: (pid, kind, file) for file in open_files(pid) if file in table}
    others = set(tcp_sockets(threading.get_native_id()).values())
    accepted, first = set(), {}
    for socket, (pid, kind, file) in held.items():
        peer = Socket(socket.remote, socket.local, is_accepted=False)
        if socket.is_accepted and (peer in held or peer in others):
            accepted.add(file)
            if kind == "osd" and peer in held:
                client, _, client_file = held[peer]
                first[client, pid] = client_file
    return accepted | set(first.values())
