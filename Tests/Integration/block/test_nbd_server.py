"""The NBD server without a cluster, over a disk in memory."""

import errno
import re
import resource
import signal
import socket
import struct
from pathlib import Path

import nbd
import pytest
from harness.certificates import Authority
from harness.commands import Command
from harness.disks import assert_same, random_bytes
from harness.processes import TIMEOUT, wait_until
from harness.workspace import NACRE, SEED

ODD_SIZE = 40_000_001
REQUEST_MAGIC = 0x25609513


@pytest.fixture
def run(workspace):
    return Command(workspace)


@pytest.fixture
def unix_socket(workspace):
    return workspace / "nbd.sock"


def start_server(workspace, *options):
    server = workspace.spawn("nbd", NACRE, "nbd", "--memory", "64M", *options)
    server.wait_for_output("^ready")
    return server


def assert_copy_returns(run, uri):
    """nbdcopy uses several connections."""
    data = random_bytes(ODD_SIZE)
    (run.workspace / "data").write_bytes(data)
    run("nbdcopy", "data", uri)
    run("nbdcopy", uri, "copy")
    assert_same((run.workspace / "copy").read_bytes()[:ODD_SIZE], data)


def assert_qemu_reads_its_writes(run, credentials, server):
    commands = ("write -P 7 1M 3M", "read -P 7 1M 3M", "write -z 2M 1M", "read -P 0 2M 1M")
    target = ("--object", f"{credentials},id=tls,endpoint=client", "--image-opts", f"driver=nbd,{server},tls-creds=tls")
    result = run.attempt("qemu-io", *target, *(word for command in commands for word in ("-c", command)))
    output = result.stdout + result.stderr
    assert result.returncode == 0 and not re.search("failed|error", output, re.IGNORECASE), output


def assert_rejected(workspace, status, text, *options):
    result = workspace.attempt(NACRE, "nbd", "--listen", "none", "--socket", workspace / "other.sock", *options)
    assert result.returncode == status and text in result.stderr and result.stderr.count("\n") == 1


def test_nbdinfo_starts_its_own_server(run):
    assert "123456789" in run.lines("nbdinfo", "--size", "--", "[", NACRE, "nbd", "--memory", 123456789, "]")


def test_activated_socket_accepts_more_connections(run, workspace):
    handle = nbd.NBD()
    workspace.callback(handle.shutdown)
    handle.connect_systemd_socket_activation([str(NACRE), "nbd", "--memory", str(ODD_SIZE)])
    assert handle.can_multi_conn()
    assert_copy_returns(run, handle.get_uri())
    assert (workspace / "copy").stat().st_size == ODD_SIZE


@pytest.mark.long
def test_server_verifies_mixed_requests_and_serves_10000_connections_with_little_memory(run, workspace, unix_socket):
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    server = start_server(workspace, "--listen", "none", "--socket", unix_socket)
    target = ("--name=verify", "--thread", "--ioengine=nbd", f"--uri=nbd+unix:///any/name?socket={unix_socket}")
    job = ("--rw=randrw", "--bssplit=512/20:4k/40:64k/30:1m/10", "--iodepth=32", "--size=64m", f"--randseed={SEED}")
    run("fio", *target, *job, "--verify=crc32c", "--verify_fatal=1")

    resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
    workspace.callback(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
    clients = [workspace.enter_context(socket.socket(socket.AF_UNIX)) for _ in range(10_000)]
    for client in clients:
        # With Python's own timeout, `connect` would fail while the backlog is full.
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("ll", TIMEOUT, 0))
        client.connect(str(unix_socket))
        # The client's flags, and NBD_OPT_EXPORT_NAME with an empty name.
        client.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", 1, 0))
    for client in clients:
        assert len(client.recv(28, socket.MSG_WAITALL)) == 28
    for client in clients:
        client.sendall(struct.pack(">IHHQQI", REQUEST_MAGIC, 0, 0, 7, 4096, 512))
    for client in clients:
        assert len(client.recv(16 + 512, socket.MSG_WAITALL)) == 16 + 512

    resident_kib = int(re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{server.child.pid}/status").read_text())[1])
    # The disk itself has 64 MiB.
    assert resident_kib // 1024 - 64 <= 500
    server.stop()


@pytest.mark.parametrize(
    ("options", "status", "text"),
    [
        ("--memory 1M --export a=b", errno.EINVAL, "--memory serves no images"),
        ("--memory much", errno.EINVAL, "'much' is not a size"),
        ("--memory 4E", errno.ENOMEM, "no disk of"),
        ("--memory 1M --tls-certificates none", errno.EINVAL, "none/server-cert.pem"),
        ("--memory 1M --tls require", errno.EINVAL, "TLS needs"),
        ("--memory 1M --allow alice=a", errno.EINVAL, "--allow needs"),
    ],
)
def test_bad_options_are_rejected(workspace, options, status, text):
    assert_rejected(workspace, status, text, *options.split())


def test_clients_use_tls_with_a_preshared_key(run, workspace, unix_socket):
    run("psktool", "-u", "alice", "-p", "keys.psk")
    server = start_server(workspace, "--listen", "none", "--socket", unix_socket, "--tls-psk", "keys.psk")
    assert_copy_returns(run, f"nbds+unix://alice@/?socket={unix_socket}&tls-psk-file={workspace / 'keys.psk'}")
    credentials = f"tls-creds-psk,dir={workspace.path},username=alice"
    assert_qemu_reads_its_writes(run, credentials, f"server.type=unix,server.path={unix_socket}")
    server.stop()


class CertifiedServer(Authority):
    """A server that verifies its clients, and the certificate authority of both. `alice` may open `disk`."""

    OPTIONS = ("--tls-certificates", "pki", "--tls-verify-peer")

    def __init__(self, workspace):
        super().__init__(workspace)
        self.address = workspace.address()
        self.process = start_server(workspace, "--listen", self.address, *self.OPTIONS, "--allow", "alice=disk")

    def uri(self, export="disk", directory="pki"):
        return f"nbds://{self.address}/{export}?tls-certificates={self.workspace / directory}"

    def write_revocation_list(self):
        self.ca("-gencrl", "-crldays", 2, "-out", "pki/ca-crl.pem")

    def reload(self):
        self.process.child.send_signal(signal.SIGHUP)


@pytest.fixture
def certified(workspace):
    server = CertifiedServer(workspace)
    yield server
    server.process.stop()


@pytest.mark.long
def test_clients_use_tls_with_certificates(run, certified):
    certified.process.wait_for_output(f"^ready nbd nbds://{certified.address}/")
    assert_copy_returns(run, certified.uri())
    host, port = certified.address.split(":")
    assert_qemu_reads_its_writes(run, f"tls-creds-x509,dir={certified.pki}", f"host={host},port={port},export=disk")


@pytest.mark.long
def test_client_needs_tls_a_certificate_and_a_permission(run, workspace, certified):
    (workspace / "anonymous").mkdir()
    (workspace / "anonymous/ca-cert.pem").write_bytes((certified.pki / "ca-cert.pem").read_bytes())
    run("nbdinfo", certified.uri())
    run.refused("nbdinfo", certified.uri("other"))
    run.refused("nbdinfo", f"nbd://{certified.address}/disk")
    run.refused("nbdinfo", certified.uri(directory="anonymous"))


def test_sighup_loads_the_revocation_list_unless_it_is_damaged(run, workspace, certified):
    def is_served():
        return run.succeeds("nbdinfo", "--size", certified.uri())

    certified.write_revocation_list()
    certified.reload()
    certified.process.wait_for_output("new connections have the certificates")
    assert is_served()

    certified.ca("-revoke", "pki/client-cert.pem")
    certified.write_revocation_list()
    certified.reload()
    wait_until("the revoked certificate is rejected", lambda: not is_served())
    certified.process.wait_for_output("turned away .*certificate revoked")

    (certified.pki / "ca-crl.pem").write_text("nonsense\n")
    certified.reload()
    certified.process.wait_for_output("stay as they were: cannot use pki/ca-crl.pem")
    assert not is_served()
    assert_rejected(workspace, errno.EINVAL, "cannot use pki/ca-crl.pem", "--memory", "1M", *certified.OPTIONS)
