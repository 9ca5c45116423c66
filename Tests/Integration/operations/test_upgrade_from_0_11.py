"""Three hosts with the package of release 0.11, whose program FORMER names, follow docs/operate/upgrades.md."""

import errno
import os
import time
from pathlib import Path

import pytest
import rados
from harness.busy_cluster import SIZE, BusyCluster, level, wait_until_healthy
from harness.compression import enable_compression, pool_statistics
from harness.debian import build_package
from harness.health import RECOVERY_TIMEOUT, REPORT_INTERVAL, wait_for_check
from harness.history import History
from harness.nvme import connect_lines, host_nqn
from harness.processes import wait_until
from harness.verifying.disks import DiskClient, NVMe

pytestmark = [
    pytest.mark.soak("from-0.11"),
    pytest.mark.timeout(3400),
    pytest.mark.skipif("FORMER" not in os.environ, reason="FORMER must name the program of an earlier release"),
]

SNAPSHOTS, CHANGED = 35, 64


def test_hosts_go_forward_back_and_forward_while_all_is_in_use(workspace, hosts, package):
    former = build_package(workspace, Path(os.environ["FORMER"]))
    options = "--nvme-listen", hosts[0].address, "--allow-remote"
    cluster = BusyCluster(workspace, hosts, former, options=options)
    first, second, third = cluster.systems
    # A repair would hide what a scrub finds.
    first.nacre("config", "set", "osd", "osd_scrub_auto_repair", "false")
    start_nvme_host(cluster)
    histories = create_histories(cluster)

    def check(stage, is_mixed=False):
        cluster.check(stage, is_mixed)
        for history in histories:
            history.check(first)

    check("old")
    cluster.upgrade(package, first)
    check("first", is_mixed=True)
    cluster.upgrade(package, second, third)
    check("new", is_mixed=True)
    refusal = first.nacre.error(
        "rbd", "attachment", "add", "--wait-for-space", "old-host1", "a", status=errno.EOPNOTSUPP
    )
    assert "needs level 12" in refusal

    cluster.upgrade(former, first, second, third)
    check("back")
    cluster.scrub()

    cluster.upgrade_automatically(package, first, second, third)
    # The mirror service of the other site is a client, and holds the level back.
    wait_for_check(first.nacre, "DAEMON_OLD_VERSION", "is of an older release")
    cluster.upgrade(package, cluster.remote, options=["--yes-i-really-mean-it"])
    assert level(first) == "0.11"
    raise_level_and_kill_osds(cluster, histories)
    check("raised")

    for history in histories:
        history.remove_snapshots(first, history.snapshots[1:16])
    wait_until_idle(first)
    check("trimmed")
    cluster.scrub()
    cluster.finish()
    assert first.nacre.json("crash", "ls") == []
    for osd in [OSD(cluster, system) for system in cluster.systems]:
        assert osd.kill()["uncounted"] == 0
        osd.system.nacre("osd", "store", "fsck", osd.directory)


def start_nvme_host(cluster):
    first, second, _ = cluster.systems
    first.nacre("rbd", "create", "--size", f"{SIZE}B", "nvme")
    add = "rbd", "attachment", "add", "--nvme", host_nqn(1), "nvme"
    (line,) = wait_until("the gateway is known", lambda: connect_lines(first.nacre(*add)))
    client = DiskClient("nvme", lambda: NVMe(cluster.workspace, line), SIZE)
    cluster.start(client, second)
    cluster.gateways[client] = first, "nacre-nbd"


def create_histories(cluster):
    nacre, first = cluster.nacre, cluster.systems[0]
    for pool in "plain", "compressed":
        nacre("osd", "pool", "create", pool, 8)
        nacre("rbd", "pool", "init", pool)
    nacre("osd", "pool", "create", "shards", 8, 8, "erasure", "coded")
    nacre("rbd", "pool", "init", "shards")
    enable_compression(nacre, "compressed")
    enable_compression(nacre, "shards", "zstd")
    histories = [History(first, pool, SNAPSHOTS, CHANGED) for pool in ("plain", "compressed", "shards")]
    # A step of the count takes only a few omaps, so these make it last.
    conf = str(cluster.workspace / "ceph.conf")
    with first.host.entered(), rados.Rados(conffile=conf) as client, client.open_ioctx("plain") as pool:
        for number in range(3000):
            with rados.WriteOpCtx() as operation:
                pool.set_omap(operation, ("key",), (b"value",))
                pool.operate_write_op(operation, f"ballast{number}")
    wait_until("data is compressed", lambda: pool_statistics(nacre, "compressed")["compress_under_bytes"])
    return histories


class OSD:
    """The only one of a system."""

    def __init__(self, cluster, system):
        self.cluster, self.system, self.number = cluster, system, system.only_osd()
        self.unit, self.directory = f"nacre-osd@{self.number}", f"/var/lib/nacre/osd.{self.number}"

    def kill(self):
        """Returns what its store then holds."""
        self.cluster.kills[self.system] += 1
        self.system.systemctl("kill", "--signal=KILL", self.unit)
        self.system.systemctl("stop", self.unit)
        # Files that root has made there would keep the service from starting.
        stat = self.system.run.extended("runuser", "-u", "nacre", "--", "nacre", "osd", "store", "stat")
        return stat.json(self.directory)["contents"]

    def start(self):
        self.system.systemctl("reset-failed", self.unit)
        self.system.systemctl("start", self.unit)


def wait_until_idle(system):
    def is_idle():
        return not [row for row in system.nacre.json("osd", "backlog")["backlogs"] if row["job"] == "trimming"]

    wait_until_healthy(system)
    wait_until("snapshots are trimmed", is_idle, RECOVERY_TIMEOUT, REPORT_INTERVAL)


def raise_level_and_kill_osds(cluster, histories):
    """One OSD runs for longer and longer, so some kills meet its count, and some its packing. The others take turns."""
    first, second, third = cluster.systems
    slow, others = OSD(cluster, second), [OSD(cluster, first), OSD(cluster, third)]
    # The level waits for an OSD that is down. One that is frozen has reported its release, and cannot begin to count.
    first.nacre("osd", "set", "nodown")
    second.systemctl("kill", "--signal=STOP", slow.unit)
    first.nacre("config", "set", "mon", "mon_level_delay", 1)
    newest = first.nacre("--version").split()[1].partition("+")[0]
    wait_until("the level rises", lambda: level(first) == newest)
    before = slow.kill()
    first.nacre("osd", "unset", "nodown")
    # Each changed block of the plain pool has taken a unit of 16 blocks.
    waste, states = SNAPSHOTS * CHANGED * 3 // 4, [before]
    while states[-1]["units"] > before["units"] - waste:
        assert len(states) < 25, states
        other = others[len(states) % 2]
        print("other", other.kill())
        other.start()
        slow.start()
        # This chooses the moment of the kill, and waits for no condition.
        time.sleep(0.05 * 1.4 ** len(states))
        states.append(slow.kill())
        print("slow", states[-1])
        histories[len(states) % 3].check_diffs(first)
    slow.start()
    assert any(0 < state["uncounted"] < 0.9 * before["uncounted"] for state in states), states
    assert any(waste // 10 < before["units"] - state["units"] < waste for state in states), states
