"""NFS-Ganesha and Samba, with the configurations of the manual."""

import os
from pathlib import Path

import pytest
from harness.commands import Command
from harness.disks import MIB, assert_same, random_bytes
from harness.guest import GuestSystem
from harness.manual import Page
from harness.packages import need_packages
from harness.processes import wait_until

pytestmark = [pytest.mark.soak("file-clients"), pytest.mark.timeout(1800)]


@pytest.fixture
def share(files):
    """The directory that is served, in a mount. Its file has changed since the snapshot `s`."""
    files.create_tree("/share", mode=0o777)
    path = files.mount()[0] / "share"
    (path / "dir").mkdir()
    (path / "dir/file").write_text("old")
    (path / ".snap/s").mkdir()
    (path / "dir/file").write_text("newer")
    return path


def configuration(files, title, user):
    """The last block of a section, for this cluster."""
    conf = files.workspace / f"{user}.conf"
    conf.write_text(f"{files.clients.conf.read_text()}[client.{user}]\nkeyring = {files.workspace / user}.keyring\n")
    return Page("files/nfs-smb.md").sections[title].split("```\n")[-2].replace("/etc/ceph/ceph.conf", str(conf))


def test_nfs_client_reads_a_snapshot_while_ganesha_restarts(files, share, workspace):
    need_packages("nfs-ganesha", "nfs-ganesha-ceph")
    system, (host, port) = GuestSystem(workspace), workspace.address().split(":")
    files.authorize("share", "/share", "rw")
    text = configuration(files, "NFS", "share").replace("10.0.0.0/24", host)
    text = text.replace("NFS_CORE_PARAM {", f"NFS_CORE_PARAM {{ Bind_Addr = {host}; NFS_Port = {port};")
    text += f'NFSv4 {{ Graceless = true; RecoveryRoot = "{workspace.path}"; }}\nNFS_KRB5 {{ Active_krb5 = false; }}\n'
    (workspace / "ganesha.conf").write_text(text)

    def start():
        options = ("-F", "-L", "STDERR", "-f", workspace / "ganesha.conf", "-p", workspace / "ganesha.pid")
        # With its own /run, it finds neither D-Bus nor the socket of rpcbind.
        alone = ("unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /run && exec "$@"', "-")
        server = workspace.spawn("ganesha", *alone, "ganesha.nfsd", *options)
        server.wait_for_output("NFS SERVER INITIALIZED")
        return server

    server = start()
    (system.files / "port").write_text(port)
    guest = system.boot(Command(workspace), "guest", Path(__file__).with_name("nfs_client.sh").read_text())
    guest.wait_for("awaits a restart")
    server.kill()
    files.evict("share")
    server = start()
    (share / "restarted").touch()
    wait_until("one of them ends", lambda: not (guest.process.is_running and server.is_running))
    assert server.is_running
    guest.finish()
    # On Ceph, the directory of the snapshot now shows the present files.
    assert guest.messages("reads by name: (old|.*Stale)") or not files.is_nacre
    assert (share / "moved").read_bytes().startswith(b"\x7fELF")
    files.check()


def test_smb_client_and_a_mount_see_the_same_files(files, share, workspace):
    need_packages("samba", "samba-vfs-modules", "smbclient")
    host, port = workspace.address().split(":")
    files.authorize("samba", "/", "r", "/share", "rw")
    settings = ["[global]", f"interfaces = {host}", "bind interfaces only = yes", f"smb ports = {port}"]
    settings += ["map to guest = bad user", "guest ok = yes", "load printers = no", f"log file = {workspace / 'log'}"]
    for name in "private dir", "lock dir", "state directory", "cache directory", "pid directory", "ncalrpc dir":
        directory = workspace / name.split()[0]
        directory.mkdir()
        settings.append(f"{name} = {directory}")
    conf = workspace / "smb.conf"
    conf.write_text("\n".join([*settings, configuration(files, "SMB", "samba")]))
    workspace.path.chmod(0o755)
    # Its children end with the namespace.
    workspace.spawn("smbd", "unshare", "--pid", "--fork", "--kill-child", "smbd", "-F", "--debug-stdout", "-s", conf)
    client = Command(workspace, "smbclient", "-s", conf, "-N", "-t", 100, "-p", port, f"//{host}/share", "-c")
    wait_until("Samba serves", lambda: client("ls"))
    data = random_bytes(5 * MIB)
    (workspace / "data").write_bytes(data)
    client("mkdir new; put data new/first; rename new/first new/second; get dir/file now; get .snap/s/dir/file then")
    assert_same((share / "new/second").read_bytes(), data)
    assert [(workspace / name).read_text() for name in ("now", "then")] == ["newer", "old"]
    client("rm new/second; rmdir new")
    assert os.listdir(share) == ["dir"]
    files.check()
