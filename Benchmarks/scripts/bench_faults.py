"""What a client on a healthy host notices of faults; the work of tools/bench recovery --only faults."""

import argparse
import json
import signal
import statistics
import sys
import time
from collections.abc import Callable
from pathlib import Path

from comparison import Results, Value, log, peer, print_table, shown, some_of
from harness.host_clusters import CephHosts, HostCluster, NacreHosts
from harness.hosts import Host
from harness.processes import FAILURES, exit_on_signals, wait_until
from harness.single_writer import SingleWriter
from harness.workspace import NACRE, Workspace, standalone_workspace

# In the order in which they are measured. Dead hosts come last, because Ceph warns of slow pings after them.
ROWS = {
    "gateway": "the gateway is upgraded",
    "link": "a host loses 5 % of its packets",
    "disk": "a disk takes 100 ms",
    "second": "a host dies while an OSD is aside",
    "firewall": "the other firewalls reject a host",
    "cable": "two other hosts lose their cable",
    "near": "the client's host loses a cable",
    "mtu": "a host loses large packets",
    "host": "a host is dead",
    "leader": "the leading monitor's host is dead",
}
IMAGE = "bench"
# The share of its rate that a client should have again, and the seconds after the fault by which it should.
AIM, DEADLINE = 0.7, 30
# Seconds over which a rate is measured.
WINDOW = 5
# A log is trimmed at 4096 entries. So many writes pass that even in a PG with a quarter of the average objects.
WRITES_BEYOND_LOGS = 600_000
LONGEST_PAUSE = 900
# A partial fault may never be overcome. It ends after so many seconds.
PARTIAL_FAULT = 60


class Faults:
    """Measures rows on one cluster. Each row has a method of its name, which returns its figures."""

    def __init__(self, cluster: HostCluster, args: argparse.Namespace) -> None:
        self.cluster, self.args = cluster, args
        self.sick_host: Host | None = None

    def _heal(self) -> tuple[Host, Host]:
        self.cluster.heal()
        self.sick_host = None
        return self.cluster.assign_roles()

    def _writer(self) -> SingleWriter:
        writer = SingleWriter(self.cluster.on(self.cluster.client), self.cluster.uri(IMAGE), verifies=False)
        time.sleep(2)
        return writer

    def _health(self) -> str:
        """The names of all checks, and the first detail of those about slowness."""
        health = self.cluster.admin.json("health", "detail")
        checks = [
            f"{name} ({(check.get('detail') or [check['summary']])[0]['message']})" if "SLOW" in name else name
            for name, check in health["checks"].items()
        ]
        return ", ".join(checks) or str(health["status"])

    def _slowdown(self, fault: Callable[[], None]) -> dict[str, Value]:
        wait_until("health has forgotten earlier faults", lambda: "SLOW" not in self._health(), 300, longest_pause=5)
        writer = self._writer()
        time.sleep(WINDOW)
        start = time.monotonic()
        fault()
        time.sleep(DEADLINE)
        health = self._health()
        writer.finish()
        before = writer.rate(start - WINDOW, start)
        shares = [writer.rate(start + second, start + second + 1) / before for second in range(DEADLINE)]
        # One good second does not count, unless the rest is as good on average.
        good = [at + 1 for at, share in enumerate(shares) if min(share, statistics.mean(shares[at:])) >= AIM]
        log(f"  share in each second: {' '.join(f'{share:.2f}' for share in shares)}")
        return {
            "writes/s before": before,
            f"share of that in the seconds {DEADLINE - WINDOW} to {DEADLINE}": statistics.mean(shares[-WINDOW:]),
            f"seconds until {AIM}": good[0] if good else f"more than {DEADLINE}",
            "longest pause, s": writer.longest_pause(start),
            "health": health,
        }

    def _pause(self, fault: Callable[[], None], is_over: Callable[[], bool] = lambda: True) -> dict[str, Value]:
        writer = self._writer()
        start = time.monotonic()
        fault()

        def has_ended() -> bool:
            return not writer.process.is_running or writer.is_steady(start, WINDOW) and is_over()

        wait_until("the client writes steadily again", has_ended, LONGEST_PAUSE)
        if not writer.process.is_running:
            return {"longest pause, s": "for ever", "errors": writer.process.last_line}
        writer.finish()
        return {
            "longest pause, s": writer.longest_pause(start),
            "all pauses above 1 s together, s": writer.time_in_pauses(start),
            "errors": "none",
        }

    def _pause_during(self, fault: Callable[[], None]) -> dict[str, Value]:
        writer = self._writer()
        start = time.monotonic()
        fault()
        while not (is_steady := writer.is_steady(start, 2 * WINDOW)) and time.monotonic() < start + PARTIAL_FAULT:
            time.sleep(0.5)
        self.cluster.heal()
        writer.finish()
        return {
            "all pauses above 1 s together, s": writer.time_in_pauses(start) if is_steady else "as long as the fault"
        }

    def firewall(self) -> dict[str, Value]:
        leader, follower = self._heal()
        others = [leader, self.cluster.client]
        return self._pause_during(lambda: self.cluster.firewalls.reject(follower, others, "tcp reset"))

    def cable(self) -> dict[str, Value]:
        leader, follower = self._heal()
        return self._pause_during(lambda: self.cluster.loss.start(leader, follower, 100))

    def near(self) -> dict[str, Value]:
        leader, _ = self._heal()
        return self._pause_during(lambda: self.cluster.loss.start(leader, self.cluster.client, 100))

    def mtu(self) -> dict[str, Value]:
        _, follower = self._heal()
        return self._pause_during(lambda: self.cluster.loss.drop_large(follower))

    def gateway(self) -> dict[str, Value]:
        if isinstance(self.cluster, CephHosts):
            return {"longest pause, s": "no figure: librbd has no gateway, and is upgraded by restarting its client"}
        self._heal()
        gateway = self.cluster.daemons[f"nbd.{self.cluster.client.name}"]
        return self._pause(lambda: gateway.child.send_signal(signal.SIGUSR2), lambda: has_restarted(gateway.output))

    def host(self) -> dict[str, Value]:
        _, follower = self._heal()
        return self._pause(follower.disconnect)

    def leader(self) -> dict[str, Value]:
        leader, _ = self._heal()
        return self._pause(leader.disconnect)

    def link(self) -> dict[str, Value]:
        _, follower = self._heal()
        return self._slowdown(lambda: self.cluster.loss.start(follower))

    def disk(self) -> dict[str, Value]:
        # After the row `link`, the follower's OSD has a history of being slow.
        leader, _ = self._heal()
        self.sick_host = leader
        return self._slowdown(lambda: self.cluster.disks[self.cluster.osd_of(leader)].imitate("sick"))

    def second(self) -> dict[str, Value]:
        """The disk stays sick throughout."""
        if not self.sick_host:
            self.disk()
        cluster, start = self.cluster, time.monotonic()
        if not (aside := self._aside()):
            return {"longest pause, s": "no figure: no OSD is set aside"}
        fio = cluster.fio(cluster.client, IMAGE).extended("--rw=randwrite", "--bs=4k", f"--size={self.args.mib}m")
        fio("--iodepth=64", "--norandommap", f"--io_size={WRITES_BEYOND_LOGS * 4}k")
        while (left := int(start + self.args.aside - time.monotonic())) > 0:
            fio("--rate_iops=200", "--randrepeat=0", "--time_based", f"--runtime={min(left, 60)}")
        assert self._aside() == aside, "the OSD has returned, although its disk is still sick"
        (third,) = (host for host in cluster.hosts if host not in (self.sick_host, cluster.client))
        seconds = time.monotonic() - start
        return {"seconds aside": seconds, **self._pause(third.disconnect, lambda: cluster.all_pgs_are("active"))}

    def _aside(self) -> dict[int, int]:
        """The OSDs that are down although they run, and the epochs since which they are."""
        records = self.cluster.osd_records()
        return {osd: record["down_at"] for osd, record in records.items() if not record["up"]}


def has_restarted(output: str) -> bool:
    return sum(line.startswith("ready") for line in output.splitlines()) > 1


def make_cluster(workspace: Workspace, system: str) -> HostCluster:
    if system == "Ceph":
        return CephHosts(workspace)
    cluster = NacreHosts(workspace)
    cluster.program, cluster.journal_options = NACRE if system == "Nacre" else Path(system), ()
    return cluster


def measure(system: str, args: argparse.Namespace, results: Results) -> None:
    with standalone_workspace(command_timeout=900) as workspace:
        cluster = make_cluster(workspace, system)
        cluster.start()
        cluster.create_filled_image(IMAGE, args.mib)
        faults = Faults(cluster, args)
        for row in args.rows:
            for figure, value in getattr(faults, row)().items():
                log(f"  {ROWS[row]}: {figure}: {shown(value)}")
                results.setdefault(f"{ROWS[row]}: {figure}", {}).setdefault(system, []).append(value)
            cluster.check_daemons()


def main() -> None:
    parser = argparse.ArgumentParser(prog="tools/bench recovery")
    parser.add_argument("--only", choices=["faults"])
    parser.add_argument("--peer", type=peer, action="append", default=[])
    parser.add_argument("--rows", type=some_of(ROWS), default=list(ROWS))
    parser.add_argument("--aside", type=int, default=0)
    parser.add_argument("--mib", type=int, default=512)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--json", action="store_true")
    args = parser.parse_args()
    exit_on_signals()
    systems = ["Nacre", *args.peer]
    results: Results = {}
    try:
        for number in range(1, args.rounds + 1):
            for system in systems:
                log(f"round {number} of {args.rounds}: {system}")
                measure(system, args, results)
    except FAILURES as failure:
        sys.exit(f"FAILED: {failure}")
    if args.json:
        print(json.dumps(results, indent=2))
    else:
        print_table(systems, results)


if __name__ == "__main__":
    main()
