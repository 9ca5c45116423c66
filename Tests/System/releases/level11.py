"""What level 11 has added to a sample. Each `add_` function has its check beside it.

Unit tests with "Pinned" in their names have the formats that need other hosts, a fault or a receiver: those of stretch
mode, slow OSDs, stale sessions and the webhook.
"""

import functools
import json
import random
import signal
import types
from typing import Any

import nbd  # type: ignore[import]
import pytest
from harness.compression import enable_compression, pool_statistics, wait_until_compressed
from harness.csi import Driver
from harness.dashboard import PASSWORD, Client, change
from harness.disks import KIB, MIB, assert_same
from harness.erasure import ErasurePool, Pool
from harness.images import connect
from harness.nvme import Controller, connect_lines, host_nqn, retrying
from harness.osd_disks import invert_block
from harness.processes import wait_until
from harness.s3 import s3_client
from harness.vhost_user import MappedDisks, mebibytes
from harness.volumes import Volumes
from harness.workspace import NACRE

from .host import SampleHost, assert_no_differences

FILES = "records.json compressed.json volumes.json nvme.json owner.json pg.export"
BLOCK = 4 * KIB
COMPRESSED_POOLS = "lz4", "zstd"
# The answers of these commands must stay.
RECORDS = """
    osd pool get lz4 compression_mode
    osd pool get zstd compression_algorithm
    osd erasure-code-profile get pairs
    config dump
    crash ls
    rbd attachment ls attached
    rbd attachment ls shared
    nvme ls
    dashboard user ls
    backup schedule ls
    s3 master-key ls
    fs subvolume authorized_list files home
"""


def header_keys(host: SampleHost, image: str) -> list[str]:
    return host.nacre.lines("rados", "-p", "rbd", "listomapkeys", f"rbd_header.{host.rbd.json('info', image)['id']}")


def add_damage(host: SampleHost) -> None:
    """A crash report, an export with the differences between versions, and a lost block."""
    nacre, doomed = host.nacre, random.Random(1).randbytes(BLOCK)
    nacre("osd", "pool", "create", "single", 1)
    nacre("osd", "pool", "set", "single", "size", 1, "--yes-i-really-mean-it")
    host.rbd("pool", "init", "single")
    for image in "single/versions", "single/damaged":
        host.rbd("create", "--size", "1M", image)
    host.fill("single/versions", 20)
    host.rbd("snap", "create", "single/versions@s")
    host.fill("single/versions", 3)
    with connect(f"{host.uri}/single/damaged") as disk:
        disk.pwrite(doomed + b"k" * 15 * BLOCK, 0)
    Pool(nacre, "single").wait_until_clean()
    place = nacre.json("osd", "map", "single", "any")
    pg, store = place["pgid"], host.path / f"osd.{place['up'][0]}"

    host.process.child.send_signal(signal.SIGSEGV)
    host.process.wait()
    host.start()
    wait_until("the crash is reported", lambda: len(nacre.json("crash", "ls")))
    host.process.stop()
    nacre("osd", "store", "export", store, "--pgid", pg, "--file", "pg.export")
    invert_block(store / "block", doomed)
    host.start()
    nacre("osd", "pool", "repair", "single")
    wait_until("the block is unfound", lambda: "single/damaged" in nacre("pg", "list-unfound", pg))
    wait_until("it is given up", lambda: nacre.succeeds("pg", "mark-unfound-lost", pg, "delete"))


def check_lost_block(host: SampleHost) -> None:
    with connect(f"{host.uri}/single/damaged") as disk:
        with pytest.raises(nbd.Error, match="Input/output error"):
            disk.pread(BLOCK, 0)
        disk.pwrite(b"k" * BLOCK, 0)
        assert_same(disk.pread(16 * BLOCK, 0), b"k" * 16 * BLOCK)


def check_export(host: SampleHost) -> None:
    """The cluster is stopped. At most two stores have the PG."""
    refusals = []
    for store in sorted(host.path.glob("osd.*")):
        result = host.nacre.attempt("osd", "store", "import", store, "--file", "pg.export")
        if result.returncode == 0:
            return
        refusals.append(result.stderr)
    pytest.fail("".join(refusals))


def add_compression(host: SampleHost) -> None:
    """Pieces of both algorithms that a snapshot shares, data that does not shrink, loose blocks, and work to do."""
    host.nacre("osd", "pool", "create", "lz4", 4)
    coded = ErasurePool(host.nacre, "zstd", groups=4)
    for pool in COMPRESSED_POOLS:
        host.rbd("pool", "init", pool)
        host.rbd("create", "--size", "4M", "--object-size", "1M", f"{pool}/disk")
        host.fill(f"{pool}/disk", 100)
    with connect(f"{host.uri}/lz4/disk") as disk:
        disk.pwrite(random.Random(2).randbytes(84 * KIB), MIB)
    coded.fold()
    host.nacre("osd", "pool", "set", "lz4", "compression_required_ratio", 0.75)
    for pool in COMPRESSED_POOLS:
        host.rbd("snap", "create", f"{pool}/disk@s")
        host.fill(f"{pool}/disk", 20)
        enable_compression(host.nacre, pool, algorithm=pool)
    coded.fold()
    for pool in COMPRESSED_POOLS:
        wait_until_compressed(host.nacre, pool, MIB)
    host.nacre("config", "set", "osd", "osd_compression_delay", 86400)
    for pool in COMPRESSED_POOLS:
        host.fill(f"{pool}/disk", 15)
    exports = [f"{pool}/disk{snapshot}" for pool in COMPRESSED_POOLS for snapshot in ("", "@s")]
    host.save("compressed.json", host.script("images.py", "digest", host.uri, *exports))


def check_compression(host: SampleHost) -> None:
    assert_no_differences(host.script("images.py", "compare", host.uri, "compressed.json"))
    wait_until(
        "the pools report their savings",
        lambda: all(pool_statistics(host.nacre, pool)["compress_under_bytes"] > MIB for pool in COMPRESSED_POOLS),
    )
    for pool in COMPRESSED_POOLS:
        host.fill(f"{pool}/disk", 10)
        host.rbd("snap", "rm", f"{pool}/disk@s")
    host.nacre("config", "set", "osd", "osd_compression_delay", 1)


def add_writers(host: SampleHost) -> None:
    """One connection stays open."""
    for image in "attached", "device":
        host.rbd("create", "--size", "1M", image)
    host.rbd("attachment", "add", "attached", "former")
    host.rbd("attachment", "rm", "attached", "former")
    host.rbd("attachment", "add", "attached", "writer")
    host.rbd("attachment", "add", "attached", "reader", "--read-only")
    host.connections.append(disk := nbd.NBD())
    disk.connect_uri(f"{host.uri}/rbd/attached@@attachment=2")
    disk.pwrite(b"a" * BLOCK, 0)
    assert can_write(host, "device@@device=a.1") and can_write(host, "device@@device=b.5")


def can_write(host: SampleHost, export: str) -> bool:
    try:
        with connect(f"{host.uri}/rbd/{export}") as disk:
            disk.pwrite(b"w" * BLOCK, 0)
    except nbd.Error:
        return False
    return True


def check_writers(host: SampleHost) -> None:
    attached = [f"attached@@attachment={number}" for number in (1, 2, 3)]
    devices = [f"device@@device={connection}" for connection in ("a.2", "b.4", "b.6")]
    writers = [export for export in ("attached", *attached, *devices) if can_write(host, export)]
    assert writers == [attached[1], devices[2]], f"these may write: {writers}"
    assert host.rbd("attachment", "add", "attached", "next", "--read-only") == "4\n", "a number is used again"


def add_nvme(host: SampleHost) -> None:
    """The first host has an active path to a shared image. The second one has a snapshot, and two keys."""
    host.rbd("create", "--size", "1M", "--image-shared", "shared")
    host.rbd("attachment", "add", "--nvme", host_nqn(1), "shared")
    setup = host.nacre.extended("nvme", "setup", host_nqn(1))
    (line,) = wait_until("the gateway is known", lambda: list(connect_lines(setup())))
    host.connections.append(disk := Controller(host.workspace, host.nvme, line.subsystem, line.host))
    retrying(lambda: disk.write(0, b"n" * BLOCK))
    host.rbd("snap", "create", "shared@s")
    host.nacre("nvme", "key", "create", host_nqn(2))
    host.nacre("nvme", "key", "rotate", host_nqn(2))
    host.rbd("attachment", "add", "--nvme", host_nqn(2), "shared@s")
    host.save("nvme.json", json.dumps([host.nacre.json("nvme", "setup", host_nqn(number)) for number in (1, 2)]))


def check_nvme(host: SampleHost) -> None:
    """Hosts have stored the names of their disks, and their keys."""
    first, second = host.load("nvme.json")
    writer = Controller(host.workspace, host.nvme, first["disks"][0]["subsystem"], host_nqn(1))
    retrying(lambda: writer.write(0, b"w" * BLOCK))
    writer.disconnect()
    reader = Controller(host.workspace, host.nvme, second["disks"][0]["subsystem"], host_nqn(2), key=second["key"])
    assert_same(retrying(lambda: reader.read(0, BLOCK)), b"n" * BLOCK)
    reader.disconnect()
    (disk,) = host.nacre.json("nvme", "setup", host_nqn(1))["disks"]
    assert disk["device"] == first["disks"][0]["device"], "a device has another name"


def add_volumes(host: SampleHost) -> None:
    """Only its snapshot is left of the volume `deleted`."""
    volumes = Volumes(Driver(host.workspace, host, "controller"), "rbd")
    new, deleted = volumes.create("new", kind="ext4"), volumes.create("deleted")
    assert can_write(host, f"deleted@@attachment={volumes.attach(deleted)}")
    snapshot = volumes.snapshot(deleted, "kept")
    volumes.detach(deleted)
    volumes.delete(deleted)
    host.save("volumes.json", json.dumps([new, deleted, volumes.attach(new), snapshot]))
    volumes.controller.stop()


def check_volumes(host: SampleHost) -> None:
    """Kubernetes has stored the ids."""
    volumes = Volumes(Driver(host.workspace, host, "controller"), "rbd")
    new, deleted, attachment, snapshot = host.load("volumes.json")
    assert new in volumes.listed() and snapshot in volumes.snapshots(), "a volume or a snapshot is not listed"
    assert deleted not in volumes.listed(), "a deleted volume is listed"
    assert (volumes.create("new", kind="ext4"), volumes.attach(new)) == (new, attachment), "a repeated call differs"
    assert "nacre_unformatted" in header_keys(host, "new") and can_write(host, f"new@@attachment={attachment}")
    assert "nacre_unformatted" not in header_keys(host, "new"), "a volume with data may be formatted"
    volumes.create("restored", source=snapshot)
    assert_same(host.content("restored")[:BLOCK], b"w" * BLOCK)
    volumes.delete_snapshot(snapshot)
    volumes.controller.stop()


def mapped_disks(host: SampleHost) -> MappedDisks:
    return MappedDisks(host.rbd, "--gateway", host.path)


def add_mapped_disk(host: SampleHost) -> None:
    host.rbd("create", "--size", "3M", "mapped")
    mapped_disks(host).add("mapped", "--serial", "S11")


def check_mapped_disk(host: SampleHost) -> None:
    (disk,) = mapped_disks(host).list.json()
    assert (disk["serial"], mebibytes(disk["device"])) == ("S11", 3), "a vhost-user disk has changed"


def add_pool_backup(host: SampleHost) -> None:
    """The run has a group, and an image that was restored."""
    backup = host.nacre.extended("backup")
    host.nacre("osd", "pool", "create", "saved", 1)
    host.rbd("pool", "init", "saved")
    for image in "saved/alone", "saved/member":
        host.rbd("cp", "--no-progress", "odd", image)
    host.rbd("group", "create", "saved/group")
    host.rbd("group", "image", "add", "saved/group", "saved/member")
    backup("create", "saved/alone", "--to", "shelf")
    host.rbd("rm", "saved/alone")
    backup("restore", "shelf", "saved/alone")
    backup("create", "--pool", "saved", "--to", "shelf")
    retention = "--keep", 2, "--keep-removed", "8w", "--verify", "52w"
    backup("schedule", "add", "--pool", "lz4", "52w", "--to", "shelf", *retention)


def check_pool_backup(host: SampleHost) -> None:
    """Needs the target that `check_backups` adds."""
    marks = host.nacre.extended("rados", "-p", "saved", "listomapkeys", "rbd_trash")
    assert "nacre_grouped_" in marks()
    host.rbd("group", "rm", "saved/group")
    assert "nacre_grouped_" not in marks(), "an image is still marked as a member"
    for image in "saved/alone", "saved/member":
        host.rbd("rm", image)
    host.nacre("backup", "restore", "moved", "--pool", "saved", "--run", "latest", "--no-progress")
    assert "member" in host.rbd("group", "image", "ls", "saved/group"), "a group is not restored"
    for image in "saved/alone", "saved/member":
        assert_same(host.content(image), host.content("odd"))


def add_s3_policy(host: SampleHost) -> None:
    """It has a new condition, and names a user who was removed."""
    users = host.nacre.extended("s3", "user")
    host.save("owner.json", users("create", "owner", "--format", "json"))
    users("create", "former")
    puts = {"Action": "s3:PutObject", "Resource": "arn:aws:s3:::once/*"}
    statements = [
        {**puts, "Effect": "Allow", "Principal": {"AWS": "arn:aws:iam:::user/former"}},
        {**puts, "Effect": "Deny", "Principal": "*", "Condition": {"Null": {"s3:if-none-match": "true"}}},
    ]
    s3 = s3_client(f"http://{host.s3}", host.load("owner.json"))
    s3.create_bucket(Bucket="once")
    s3.put_bucket_policy(Bucket="once", Policy=json.dumps({"Version": "2012-10-17", "Statement": statements}))
    users("rm", "former")


def check_s3_policy(host: SampleHost) -> None:
    assert "once" in host.nacre.error("s3", "user", "create", "former")
    s3 = s3_client(f"http://{host.s3}", host.load("owner.json"))
    with pytest.raises(s3.exceptions.ClientError, match="AccessDenied"):
        s3.put_object(Bucket="once", Key="k")
    s3.meta.events.register("before-sign", lambda request, **_: request.headers.add_header("If-None-Match", "*"))
    s3.put_object(Bucket="once", Key="k")


def restore_subvolume(host: SampleHost, name: str) -> None:
    host.nacre("fs", "subvolume", "snapshot", "clone", "files", name, "s", name)
    wait_until(f"{name} is restored", lambda: "complete" in host.nacre("fs", "clone", "status", "files", name))


def add_subvolumes(host: SampleHost) -> None:
    """One is restored in place, and has a key. Only a snapshot is left of another."""
    subvolume = host.nacre.extended("fs", "subvolume")
    host.nacre("fs", "subvolumegroup", "create", "files", "team", "--size", "1G")
    for name in "home", "removed":
        subvolume("create", "files", name, "--path", f"/{name}")
        subvolume("snapshot", "create", "files", name, "s")
        subvolume("rm", "files", name, "--retain-snapshots")
    restore_subvolume(host, "home")
    subvolume("authorize", "files", "home", "anna", "--access-level", "r", "--tenant-id", "one")


def check_subvolumes(host: SampleHost) -> None:
    subvolume = host.nacre.extended("fs", "subvolume")
    assert host.nacre.json("fs", "subvolumegroup", "info", "files", "team")["bytes_quota"] == 1 << 30, "a quota is gone"
    assert subvolume.json("snapshot", "ls", "files", "home") == [{"name": "s"}], "a retained snapshot is gone"
    assert "tenant" in subvolume.error("authorize", "files", "home", "anna", "--tenant-id", "two")
    restore_subvolume(host, "removed")
    assert subvolume("getpath", "files", "removed") == "/removed\n", "a subvolume is restored elsewhere"


def open_dashboard(host: SampleHost) -> Client:
    """Enables it at a free port, and logs in."""
    address, port = host.workspace.address().split(":")
    host.nacre("dashboard", "enable", "--port", port)
    host.save("dashboard.pem", host.nacre("dashboard", "certificate"))
    server = types.SimpleNamespace(host=address, port=int(port), certificate=host.workspace / "dashboard.pem")
    attempt = functools.partial(Client(server).attempt_login, "anna")
    login: Any = wait_until("the dashboard listens", attempt, ignored=(OSError,))
    assert login.status == 200, login.body
    return Client(server, login.json["token"])


def add_dashboard(host: SampleHost) -> None:
    """It stays disabled, because its port may be in use when the sample starts."""
    host.save("password", PASSWORD)
    host.nacre("dashboard", "user", "set", "anna", "client.admin", "-i", "password")
    host.nacre("dashboard", "enable", "--port", host.workspace.address().split(":")[1], "--hostname", "sample.invalid")
    change(open_dashboard(host), "image/create", image="rbd/by-anna", size="1M")
    host.nacre("dashboard", "disable")


def check_dashboard(host: SampleHost) -> None:
    lines = host.nacre.json("log", "last", 1000, "info", "audit")
    assert any(line.get("pool") == "lz4" for line in lines), "log lines have lost their pool"
    assert any(line.get("user") == "anna" for line in lines), "log lines have lost their user"
    dashboard = open_dashboard(host)

    def last_backups() -> list[str]:
        return [note["name"] for note in dashboard.get("/api/image", name="rbd/vm1")["last_backups"].get("value", [])]

    assert wait_until("the note of a backup is read", last_backups) == ["second"]
    assert "sample.invalid" in host.nacre("dashboard", "status"), "the certificate has lost a name"


def add_records(host: SampleHost) -> None:
    profile = "k=4", "m=2", "crush-failure-domain=host", "crush-osds-per-failure-domain=2"
    host.nacre("osd", "erasure-code-profile", "set", "pairs", *profile)
    host.nacre("osd", "set", "noautoscale")
    host.nacre("config", "set", "global", "dead_host_timeout", 10)
    host.nacre("config", "set", "mon", "mon_osd_slow_action", "warn")
    host.nacre("config", "set", "client", "rbd_parent_cache_size", "16M")
    commands = [[*line.split(), "--format", "json"] for line in RECORDS.strip().splitlines()]
    host.save("records.json", json.dumps([(words, host.nacre(*words)) for words in commands]))


def check_records(host: SampleHost) -> None:
    assert_no_differences(host.script("answers.py", NACRE, "records.json"))
    assert "noautoscale" in host.nacre.json("osd", "dump")["flags"], "a flag is gone"


# `add_damage` restarts the cluster, so it comes first. `add_records` comes last.
ADDITIONS = (
    add_compression,
    add_writers,
    add_nvme,
    add_volumes,
    add_mapped_disk,
    add_pool_backup,
    add_s3_policy,
    add_subvolumes,
    add_dashboard,
)
CHECKS = (
    check_records,
    check_dashboard,
    check_lost_block,
    check_compression,
    check_writers,
    check_nvme,
    check_volumes,
    check_mapped_disk,
    check_pool_backup,
    check_s3_policy,
    check_subvolumes,
)
