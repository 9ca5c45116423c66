#!/usr/bin/python3
"""The file system of a sample. usage: files.py fill|change|describe CONF

`describe` prints one line for each name, also in snapshots, with all that a client can see of it.
"""

import hashlib
import os
import stat
import sys
from typing import Any

import cephfs  # type: ignore[import]

MIB = 1 << 20


def write(client: Any, path: str, data: bytes, offset: int = 0) -> None:
    file = client.open(path, os.O_WRONLY | os.O_CREAT, 0o640)
    client.write(file, data, offset)
    client.fsync(file, 0)
    client.close(file)


def fill(client: Any) -> None:
    for top in "", "/mail":
        client.mkdirs(f"{top}/many/über", 0o750)
        for number in range(700):
            client.mknod(f"{top}/many/{number}", stat.S_IFREG | 0o600)
        write(client, f"{top}/sparse", b"end" * 1000, 9 * MIB)
        write(client, f"{top}/text", b"text" * 5000)
        client.link(f"{top}/text", f"{top}/many/über/link")
        client.symlink("text", f"{top}/symlink")
        client.setxattr(f"{top}/text", "user.k", b"value", 0)
        client.chown(f"{top}/text", 7, 8)
        client.mkdir(f"{top}/.snap/first", 0o755)
        write(client, f"{top}/text", b"changed")


def change(client: Any) -> None:
    for top in "", "/mail":
        client.truncate(f"{top}/sparse", 5 * MIB)
        client.unlink(f"{top}/many/7")
        client.rename(f"{top}/many/8", f"{top}/moved")


def describe(client: Any, path: bytes) -> None:
    status = client.stat(path or b"/", follow_symlink=False)
    facts = [path, status.st_ino, oct(status.st_mode), status.st_uid, status.st_gid, status.st_nlink, status.st_size]
    if stat.S_ISLNK(status.st_mode):
        facts.append(client.readlink(path, 4096))
    elif stat.S_ISREG(status.st_mode) and status.st_size:
        file = client.open(path, os.O_RDONLY)
        facts += [hashlib.sha256(client.read(file, 0, status.st_size)).hexdigest(), client.listxattr(path)[0]]
        client.close(file)
    print(*facts)
    if stat.S_ISDIR(status.st_mode):
        directory = client.opendir(path or b"/")
        names = set()
        while entry := client.readdir(directory):
            names.add(entry.d_name)
        client.closedir(directory)
        for name in sorted(names - {b".", b".."}):
            describe(client, path + b"/" + name)


def main() -> None:
    action, conf = sys.argv[1:]
    client = cephfs.LibCephFS(conffile=conf, conf={"admin_socket": "", "log_file": ""})
    client.mount()
    if action == "describe":
        for top in b"", b"/.snap/first", b"/mail/.snap/first":
            describe(client, top)
    else:
        {"fill": fill, "change": change}[action](client)
    client.shutdown()


if __name__ == "__main__":
    main()
