"""Three hosts with the package of release 0.10, whose program FORMER names, follow docs/operate/upgrades.md."""

import errno
import os
from pathlib import Path

import pytest
from harness.busy_cluster import BusyCluster, configure, level, wait_until_healthy
from harness.compression import enable_compression, pool_statistics
from harness.debian import build_package
from harness.disks import assert_same
from harness.health import wait_for_check
from harness.nvme import connect_lines, host_nqn
from harness.processes import wait_until
from harness.verifying.disks import CHUNK, NVMe

pytestmark = [
    pytest.mark.soak("from-0.10"),
    pytest.mark.timeout(3000),
    pytest.mark.skipif("FORMER" not in os.environ, reason="FORMER must name the program of an earlier release"),
]


def test_hosts_go_forward_back_and_forward_while_all_is_in_use(workspace, hosts, package):
    former = build_package(workspace, Path(os.environ["FORMER"]))
    cluster = BusyCluster(workspace, hosts, former, closes_nbd=True)
    first, second, third = cluster.systems
    # A repair would hide what a scrub finds.
    first.nacre("config", "set", "osd", "osd_scrub_auto_repair", "false")
    cluster.check("old")

    cluster.upgrade(package, first)
    cluster.check("first", is_mixed=True)
    cluster.upgrade(package, second, third)
    cluster.check("new", is_mixed=True)
    for command in "osd pool set vms compression_mode force", "rbd attachment add old-host1 a", "dashboard enable":
        assert "needs level 11" in first.nacre.error(*command.split(), status=errno.EOPNOTSUPP)

    cluster.upgrade(former, first, second, third)
    cluster.check("back")
    cluster.scrub()

    cluster.upgrade_automatically(package, second, third)
    cluster.check("others", is_mixed=True)
    cluster.upgrade_automatically(package, first)
    # The mirror service of the other site is a client, and holds the level back.
    wait_for_check(first.nacre, "DAEMON_OLD_VERSION", "is of an older release")
    cluster.upgrade(package, cluster.remote, options=["--yes-i-really-mean-it"])
    assert level(first) == "0.10"
    first.nacre("config", "set", "mon", "mon_level_delay", 1)
    newest = first.nacre("--version").split()[1].partition("+")[0]
    wait_until("the level rises", lambda: level(first) == newest)
    cluster.scrub()

    use_level_11(cluster)
    cluster.check("raised")
    cluster.scrub()
    cluster.finish()
    assert first.nacre.json("crash", "ls") == []
    for system in cluster.systems:
        system.systemctl("stop", f"nacre-osd@{system.only_osd()}")
        # Release 0.10 has numbered the directories of each host from 0.
        system.nacre("osd", "store", "fsck", "/var/lib/nacre/osd.0")


def use_level_11(cluster):
    """On the data of release 0.10."""
    nacre, (first, second, _) = cluster.nacre, cluster.systems
    pools = {"vms": "lz4", "coded": "zstd", "s3.data": "lz4", "cephfs.files.data": "zstd"}
    for pool, algorithm in pools.items():
        enable_compression(nacre, pool, algorithm)
    for pool in pools:
        wait_until(f"{pool} is compressed", lambda p=pool: pool_statistics(nacre, p)["compress_under_bytes"])

    # This OSD gets only the blocks that it has missed.
    unit = f"nacre-osd@{second.only_osd()}"
    second.systemctl("stop", unit)
    wait_for_check(nacre, "OSD_DOWN")
    for client in cluster.clients.values():
        client.wait_for_progress()
    second.systemctl("start", unit)
    wait_until_healthy(first)

    # The gateway now keeps its connections.
    configure(first, "--nvme-listen", first.address, "--allow-remote")
    first.systemctl("restart", "nacre-nbd")
    nacre("rbd", "attachment", "add", "--nvme", host_nqn(1), "old-host1")
    (line,) = wait_until("the gateway is known", lambda: connect_lines(nacre("nvme", "setup", host_nqn(1))))
    with first.host.entered():
        disk = NVMe(cluster.workspace, line)
    assert_same(disk.read(0, CHUNK), cluster.clones["old-host1"][:CHUNK])
    disk.write(0, b"n" * CHUNK)
    disk.close()
    cluster.clones["old-host1"] = b"n" * CHUNK + cluster.clones["old-host1"][CHUNK:]

    schedule = "--pool", "coded", "1m", "--to", "offsite", "--keep", 3
    nacre("backup", "schedule", "add", *schedule, "--replace", "--verify", "1d", "--keep-removed", "1w")
    subvolume = nacre.extended("fs", "subvolume")
    subvolume("rm", "files", "old-host1", "--retain-snapshots")
    subvolume("snapshot", "clone", "files", "old-host1", "first", "old-host1")
    wait_until("the subvolume is restored", lambda: "complete" in nacre("fs", "clone", "status", "files", "old-host1"))
