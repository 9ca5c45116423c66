"""tools/releases/make: fills a cluster, kills it, and records it with the program's interfaces."""

import argparse
import base64
import os
import re
import shutil
import sys
from pathlib import Path

from harness.commands import Command
from harness.disks import qemu_io
from harness.erasure import ErasurePool
from harness.processes import FAILURES, exit_on_signals, kill_all, wait_until
from harness.workspace import NACRE, Workspace, standalone_workspace

from . import level11, level12
from .host import LONG_TIMEOUT, RELEASES, SampleHost, run_results_script, run_script

# The images and snapshots whose digests are recorded.
EXPORTS = """
    rbd/vm1 rbd/vm1@first rbd/vm1@third rbd/small rbd/small@s rbd/thin rbd/odd second/%C3%BCber-disk
    coded/whole coded/whole@s rbd/apart
"""
ARCHIVED_FILES = "cluster cluster.master-keys expected.json objects.json buckets.json files.txt backups backup.key seed"
# Each sample stays in the repository for ever.
MAX_SAMPLE_BYTES = 5_000_000


def add_images(host: SampleHost) -> None:
    rbd = host.rbd
    rbd("create", "--size", "64M", "vm1")
    rbd("create", "--size", "33M", "--object-size", "64K", "small")
    rbd("create", "--size", "1G", "thin")
    rbd("create", "--size", "202893B", "odd")
    host.nacre("pool", "create", "second", 8)
    rbd("create", "--size", "16M", "second/über-disk")

    host.fill("rbd/vm1", 120)
    rbd("snap", "create", "vm1@first")
    host.fill("rbd/vm1", 60)
    rbd("snap", "create", "vm1@gone")
    host.fill("rbd/vm1", 30)
    qemu_io(host.workspace)("-c", "discard -q 8M 20M", "-c", "write -q -z 3M 1M", f"{host.uri}/rbd/vm1")
    rbd("snap", "create", "vm1@third")
    rbd("snap", "rm", "vm1@gone")
    rbd("snap", "protect", "vm1@first")
    host.fill("rbd/vm1", 20)
    host.fill("rbd/small", 200)
    rbd("snap", "create", "small@s")
    host.fill("rbd/small", 50)
    rbd("snap", "rollback", "small@s")
    host.fill("rbd/thin", 10)
    host.fill("rbd/odd", 20)
    host.fill("second/%C3%BCber-disk", 30)


def add_erasure_pool(host: SampleHost) -> None:
    """It has shards that a snapshot shares, discarded blocks in them, and writes that are not encoded yet."""
    pool = ErasurePool(host.nacre, "coded", 2, 1)
    pool.timeout = LONG_TIMEOUT
    host.rbd("pool", "init", "coded")
    host.rbd("create", "--size", "12M", "coded/whole")
    host.rbd("create", "--size", "4M", "--object-size", "64K", "--data-pool", "coded", "apart")
    host.fill("coded/whole", 150)
    host.fill("rbd/apart", 80)
    pool.fold()
    host.rbd("snap", "create", "coded/whole@s")
    host.fill("coded/whole", 40)
    pool.fold()
    host.fill("coded/whole", 10)
    qemu_io(host.workspace)("-c", "discard -q 1M 200k", f"{host.uri}/coded/whole")


def add_rados_object(host: SampleHost) -> None:
    rados = host.nacre.extended("rados", "-p", "second")
    host.save("object", "q" * 3_000_000)
    rados("put", "blob", "object")
    rados("setxattr", "blob", "user.k", "v1")
    rados("setomapval", "blob", "key1", "omap value")


def add_s3_buckets(host: SampleHost) -> None:
    s3 = host.nacre.extended("s3")
    host.save("user.json", s3("user", "create", "mail", "--format", "json"))
    host.save("objects.json", host.script("objects.py", "fill", host.s3, "user.json"))
    grant = "--bucket", "history", "--prefix", "open/", "--allow", "read"
    host.save("restricted.json", s3("key", "create", "mail", *grant, "--format", "json"))
    host.save("guest.json", s3("user", "create", "guest", "--format", "json"))
    host.nacre("osd", "pool", "create", "s3.coded", 8, 8, "erasure", "coded")
    host.nacre("osd", "pool", "application", "enable", "s3.coded", "s3")
    keys = "user.json", "restricted.json", "guest.json"
    host.script("buckets.py", "create", host.s3, *keys)
    s3("bucket", "set", "history", "--data-pool", "s3.coded")
    host.save("buckets.json", host.script("buckets.py", "fill", host.s3, *keys))


def add_backups(host: SampleHost) -> None:
    """Two backups that share blocks. The sample has the target's directory and key."""
    backup, target = host.nacre.extended("backup"), host.workspace / "backups"
    target.mkdir()
    host.save("backup.key", backup("target", "add", "shelf", target, "--encrypt"))
    backup("create", "vm1@first", "--to", "shelf", "--as", "first")
    backup("create", "vm1", "--to", "shelf", "--as", "second")
    backup("schedule", "add", "--image", "vm1", "52w", "--to", "shelf", "--keep", "7d,4w")


def add_mirror(host: SampleHost) -> None:
    """A primary, and a copy of it in another pool. A seed creates that without a second cluster."""
    mirror, primary, seed = host.rbd.extended("mirror"), "second/über-disk", host.workspace / "seed"
    for pool in "second", "rbd":
        mirror("pool", "enable", pool, "image", "--site-name", "here")
    mirror("snapshot", "schedule", "add", "--pool", "second", "52w")
    mirror("image", "enable", primary)
    mirror("image", "export", primary, seed)
    mirror("image", "import", "rbd", seed)
    mirror("image", "snapshot", primary)


def add_file_system(host: SampleHost) -> None:
    fs = host.nacre.extended("fs")
    fs("volume", "create", "files")
    host.start_second_mds()
    fs("set", "files", "max_mds", 2)
    wait_until("the second rank is active", lambda: re.search("1=.*up:active", host.nacre("mds", "stat")))
    fs("subvolume", "create", "files", "mail", "--path", "/mail", "--size", "1G", "--namespace-isolated")
    fs("subvolume", "metadata", "set", "files", "mail", "owner", "anna")
    host.files("fill")


def kill_during_recovery(host: SampleHost) -> None:
    def is_recovering() -> bool:
        stat = host.nacre.json("pg", "stat")
        return bool(stat["misplaced_objects"] + stat["degraded_objects"])

    host.nacre("osd", "out", 3)
    wait_until("all copies have left osd.3", lambda: not is_recovering(), LONG_TIMEOUT)
    # These changes are only in the log of the metadata server.
    host.files("change")
    host.save("files.txt", host.files("describe"))
    host.nacre("osd", "pool", "set", "rbd", "pg_num", 128)
    host.nacre("osd", "in", 3)
    wait_until("copies move", is_recovering, longest_pause=0.05)
    assert host.second_mds
    kill_all([host.process, host.second_mds])


def make_sample(workspace: Workspace, archive: Path) -> None:
    (workspace / "cluster.master-keys").write_bytes(b"7 " + base64.b64encode(os.urandom(32)) + b"\n")
    host = SampleHost(workspace)
    host.require_keys()
    level12.add_generation(host)
    level11.add_damage(host)
    add_images(host)
    add_erasure_pool(host)
    host.save("expected.json", host.script("images.py", "digest", host.uri, *EXPORTS.split()))
    add_rados_object(host)
    add_s3_buckets(host)
    add_backups(host)
    add_mirror(host)
    add_file_system(host)
    for add in level12.add_packed_blocks, *level11.ADDITIONS, *level12.ADDITIONS, level11.add_records:
        add(host)
    host.nacre("osd", "crush", "add-bucket", "r1", "rack")
    host.nacre("osd", "blocklist", "add", "client.aa")
    kill_during_recovery(host)
    files = f"{ARCHIVED_FILES} {level11.FILES} {level12.FILES}".split()
    # Without the journals' zeros, and in one thread, zstd finds what the OSDs have in common.
    for path in *host.path.glob("osd.*/block"), *host.path.glob("osd.*/meta/ballast"):
        Command(workspace, "fallocate")("--dig-holes", path)
    compression = "--sparse", "--sort=name", "-I", "zstd -19 --single-thread --long"
    Command(workspace, "tar")(*compression, "-cf", archive.name, *files)
    size = (workspace / archive.name).stat().st_size
    assert size < MAX_SAMPLE_BYTES, f"the sample has {size} bytes, and the limit is {MAX_SAMPLE_BYTES}: store less"
    shutil.move(workspace / archive.name, archive)


def interface_records(workspace: Workspace) -> dict[str, str]:
    """By the extension of their file."""
    return {
        "commands": run_script(workspace, "commands.py", NACRE),
        "interface": run_script(workspace, "interface.py", "record", NACRE.parent),
        "results": run_results_script(workspace, "record", RELEASES / "script.txt"),
    }


def main() -> None:
    parser = argparse.ArgumentParser(prog="tools/releases/make")
    parser.add_argument("--no-store", action="store_true")
    parser.add_argument("release")
    args = parser.parse_args()
    if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]*", args.release):
        sys.exit("FAILED: give the release a name: see tools/releases/make --help")
    archive = RELEASES / f"{args.release}.tar.zst"
    for path in [RELEASES / f"{args.release}.commands"] + ([] if args.no_store else [archive]):
        if path.exists():
            sys.exit(f"FAILED: {path} exists, and later releases are checked against it: give another name")
    exit_on_signals()
    try:
        with standalone_workspace() as workspace:
            records = interface_records(workspace)
        if not args.no_store:
            # The slowest command compresses some gigabytes.
            with standalone_workspace(command_timeout=3600) as workspace:
                make_sample(workspace, archive)
    except FAILURES as failure:
        sys.exit(f"FAILED: {failure}")
    for extension, text in records.items():
        (RELEASES / f"{args.release}.{extension}").write_text(text)
    if not args.no_store:
        print(f"wrote {archive} ({archive.stat().st_size // 1024} KiB) and the records beside it")


if __name__ == "__main__":
    main()
