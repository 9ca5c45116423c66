"""What level 12 has added to a sample. Each `add_` function has its check beside it.

The other parts of a sample also have this level's maps, inodes, backups and counts of space. `PinnedRecordTests` has
the receivers of alerts.
"""

import json
import random
import shutil
import time
import types
import uuid

from harness.compression import pool_statistics
from harness.csi import Driver
from harness.dashboard import Client, change
from harness.disks import KIB, MIB, assert_same
from harness.images import connect
from harness.nvme import Controller, host_nqn, retrying
from harness.processes import wait_until
from harness.s3_access import signed_request
from harness.space import BLOCK
from harness.volumes import Volumes

from .host import STOP_TIMEOUT, SampleHost, assert_no_differences
from .level11 import open_dashboard

FILES = "packed.json undo.json token monitors.backup monitors.key"
MONITOR_BACKUP = "monitors.backup", "--key-file", "monitors.key"
HOST_ID = uuid.UUID(int=12)
SNAPSHOTS = 6


def add_generation(host: SampleHost) -> None:
    """The monitor has been lost and rebuilt."""
    host.nacre("mon", "backup", "-o", *MONITOR_BACKUP)
    host.process.stop(STOP_TIMEOUT)
    shutil.rmtree(host.path / "mon.a")
    host.nacre("mon", "rebuild", "--data", host.path, "--backup", *MONITOR_BACKUP, "--yes-i-really-mean-it")
    host.start()


def scatter(host: SampleHost, image: str, seed: int) -> None:
    """Writes 20 blocks of the first 8 MiB."""
    dice = random.Random(seed)
    with connect(f"{host.uri}/packed/{image}") as disk:
        for block in dice.sample(range(8 * MIB // BLOCK), 20):
            disk.pwrite(dice.randbytes(8) * (BLOCK // 8), block * BLOCK)


def is_packed(host: SampleHost) -> bool:
    """Without packing, most scattered blocks take 64 KiB on each of three OSDs."""
    statistics = pool_statistics(host.nacre, "packed")
    return statistics["stored"] > 20 * SNAPSHOTS * BLOCK and statistics["bytes_used"] < 3 * 4 * statistics["stored"]


def add_packed_blocks(host: SampleHost) -> None:
    """Snapshots and a clone with scattered blocks. The backups of these snapshots have pages and patches."""
    host.nacre("osd", "pool", "create", "packed", 2)
    host.rbd("pool", "init", "packed")
    host.rbd("create", "--size", "1G", "packed/disk")
    for number in range(SNAPSHOTS):
        scatter(host, "disk", number)
        host.rbd("snap", "create", f"packed/disk@{number}")
        host.nacre("backup", "create", f"packed/disk@{number}", "--to", "shelf", "--as", f"b{number}")
    host.rbd("clone", "packed/disk@1", "packed/clone")
    scatter(host, "clone", SNAPSHOTS)
    host.nacre("config", "set", "osd", "osd_compression_delay", 1)
    wait_until("the blocks are packed", lambda: is_packed(host))
    exports = "packed/clone", "packed/disk@0", "packed/disk@3"
    host.save("packed.json", host.script("images.py", "digest", host.uri, *exports))


def check_packed_blocks(host: SampleHost) -> None:
    """Needs the target that `check_backups` adds."""
    wait_until("the pool reports its space", lambda: is_packed(host))
    for number in 2, 4:
        host.rbd("snap", "rm", f"packed/disk@{number}")
    scatter(host, "disk", 100)
    host.nacre("backup", "rm", "moved", "packed/disk", "--at", "b0", "--no-progress")
    host.rbd("snap", "rm", "packed/disk@3")
    host.rbd("rename", "packed/disk", "packed/former")
    host.nacre("backup", "restore", "moved", "packed/disk", "--at", "b3", "--no-progress")
    host.rbd("snap", "create", "packed/disk@3")
    expected = host.load("packed.json")
    expected["packed/former@0"] = expected.pop("packed/disk@0")
    host.save("renamed.json", json.dumps(expected))
    assert_no_differences(host.script("images.py", "compare", host.uri, "renamed.json"))


def write(host: SampleHost, image: str, value: int, length: int = 2 * BLOCK) -> None:
    with connect(f"{host.uri}/{image}") as disk:
        disk.pwrite(bytes([value]) * length, 0)


def add_undo(host: SampleHost) -> None:
    """An entry of each kind. Later removals are final again."""
    rbd = host.rbd
    host.nacre("config", "set", "global", "undo_period", "365d")
    host.nacre("osd", "pool", "create", "kept", 1)
    rbd("pool", "init", "kept")
    for image in "kept/disk", "rbd/undone":
        rbd("create", "--size", "8K", image)
        write(host, image, 1)
    rbd("snap", "create", "undone@s")
    write(host, "rbd/undone", 2)
    rbd("resize", "--allow-shrink", "--size", "4K", "undone")
    rbd("snap", "rollback", "undone@s")
    rbd("snap", "rm", "undone@s")
    rbd("rm", "undone")
    host.nacre("pool", "delete", "kept", "kept", "--yes-i-really-really-mean-it")
    host.nacre("config", "rm", "global", "undo_period")
    entries = {entry["kind"]: entry["id"] for entry in host.nacre.json("undo", "ls")}
    host.save("undo.json", json.dumps({"time": int(time.time()), "entries": entries}))


def check_undo(host: SampleHost) -> None:
    """Entries expire, so the cluster has started with the clock of that day."""
    try:
        entries = host.load("undo.json")["entries"]
        for kind in "pool", "image", "snapshot", "rollback":
            host.nacre("undo", entries[kind])
        assert host.content("kept/disk") == host.content("undone@s") == b"\1" * 2 * BLOCK, "kept data differs"
        assert host.content("undone") == b"\2" * BLOCK, "the state before a rollback differs"
        host.nacre("undo", entries["shrink"])
        assert host.content("undone") == b"\2" * 2 * BLOCK, "the state before a shrink differs"
    finally:
        host.restart_with_true_clock()


def add_bound_attachment(host: SampleHost) -> None:
    host.rbd("create", "--size", "1M", "bound")
    host.rbd("attachment", "add", "--nvme", host_nqn(3), "bound", "--host-id", HOST_ID, "--wait-for-space")


def check_bound_attachment(host: SampleHost) -> None:
    (row,) = host.rbd.json("attachment", "ls", "bound")
    assert (row["host_id"], row["wait_for_space"]) == (str(HOST_ID), True), "an attachment has changed"
    subsystem = host.nacre.json("nvme", "setup", host_nqn(3))["disks"][0]["subsystem"]
    disk = Controller(host.workspace, host.nvme, subsystem, host_nqn(3), host_id=HOST_ID)
    retrying(lambda: disk.write(0, b"w" * BLOCK))
    disk.disconnect()


def add_claim(host: SampleHost) -> None:
    """The volume of the claim is a clone. Its deleted parent has lost what the clone cannot read."""
    volumes = Volumes(Driver(host.workspace, host, "controller"), "rbd")
    parent = volumes.create("parent", 8 * MIB)
    export = f"rbd/parent@@attachment={volumes.attach(parent)}"
    write(host, export, 3, 64 * KIB)
    claim = {"csi.storage.k8s.io/pvc/namespace": "shop", "csi.storage.k8s.io/pvc/name": "data"}
    volumes.create("claimed", 8 * MIB, source=parent, parameters=claim)
    with connect(f"{host.uri}/{export}") as disk:
        disk.pwrite(b"x" * BLOCK, 5 * MIB)
    volumes.detach(parent)
    volumes.delete(parent)
    volumes.controller.stop()


def check_claim(host: SampleHost) -> None:
    assert [row["claim"] for row in host.nacre.json("csi", "ls", "--pool", "rbd")] == ["shop/data"], "a claim is gone"
    assert "claimed" in host.rbd("du", "--deleted", "--pool", "rbd"), "a deleted parent is not listed"
    assert_same(host.content("claimed"), (b"\3" * 64 * KIB).ljust(8 * MIB, b"\0"))


def s3_request(host: SampleHost, method: str, path: str, body: str = "") -> str:
    """As the user of `add_s3_policy`."""
    gateway = types.SimpleNamespace(url=f"http://{host.s3}", key=host.load("owner.json"))
    status, text = signed_request(gateway, method, path, body)
    assert status == 200, text
    return str(text)


def add_blocked_encryption(host: SampleHost) -> None:
    s3_request(host, "PUT", "/blocked")
    rule = "<Rule><BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes></Rule>"
    body = f"<ServerSideEncryptionConfiguration>{rule}</ServerSideEncryptionConfiguration>"
    s3_request(host, "PUT", "/blocked?encryption", body)


def check_blocked_encryption(host: SampleHost) -> None:
    assert "SSE-C" in s3_request(host, "GET", "/blocked?encryption"), "a bucket has lost its blocked encryption"


def add_token(host: SampleHost) -> None:
    host.save("token", host.nacre("dashboard", "token", "create", "deploy", "client.admin").strip())


def check_token(host: SampleHost) -> None:
    script = Client(open_dashboard(host).dashboard, (host.workspace / "token").read_text())
    assert change(script, "image/create", image="rbd/by-token", size="1M")["user"] == "token:deploy"


def add_monitor_backup(host: SampleHost) -> None:
    host.nacre("auth", "get-or-create", "client.saved", "mon", "profile rbd")
    host.nacre("mon", "backup", "schedule", "shelf", "52w", "--key-file", "monitors.key")
    host.nacre("mon", "backup", "-o", *MONITOR_BACKUP)


def check_monitor_schedule(host: SampleHost) -> None:
    assert [each["target"] for each in host.nacre.json("mon", "backup", "schedules")] == ["shelf"], "a schedule is gone"


def check_monitor_backup(host: SampleHost) -> None:
    """The cluster is stopped."""
    shutil.rmtree(host.path / "mon.a")
    plan = host.nacre("mon", "rebuild", "--data", host.path, "--backup", *MONITOR_BACKUP, "--dry-run")
    assert "client.saved" in plan and "packed" in plan, f"a key or a pool would not come back: {plan}"


# These need the additions of level 11. Those in turn stop the packing, so `add_packed_blocks` comes before them.
ADDITIONS = (add_bound_attachment, add_claim, add_blocked_encryption, add_token, add_undo, add_monitor_backup)
CHECKS = (
    check_packed_blocks,
    check_bound_attachment,
    check_claim,
    check_blocked_encryption,
    check_token,
    check_monitor_schedule,
)
