"""One day in an hour: all protocols, schedules and faults at once, on five hosts with the package.

Both halves have the same faults, so no daemon may need more after the second one than after the first.
`--seconds` gives the least duration, and `--leave-out` takes the names of faults. `-s` shows the events as they happen.
"""

import itertools
import random
import socket
import subprocess
import sys
import time

import pytest
from harness.day.connections import expected_sockets, open_files
from harness.day.copies import Copies
from harness.day.deployment import Deployment
from harness.day.faults import all_faults
from harness.day.findings import Findings, say
from harness.day.health_watch import HealthWatch
from harness.day.resources import Resources, Usage, build_heap_probe, growth, measure
from harness.day.visitors import Visitors
from harness.day.work import Work
from harness.erasure import Pool
from harness.health import RECOVERY_TIMEOUT, REPORT_INTERVAL, wait_for_health_ok
from harness.processes import wait_until

pytestmark = [pytest.mark.soak("day"), pytest.mark.timeout(0)]

HOUR = 3600
# Seconds for a fault and its repair, and for the rest at the end of each half.
PERIOD = 200


def sleep_until(moment):
    time.sleep(max(0, moment - time.time()))


class Day:
    def __init__(self, deployment, seed):
        self.deployment, self.findings = deployment, Findings(deployment.workspace)
        self.work = Work(deployment, seed)
        self.copies = Copies(deployment, self.work.disks)
        self.watch = HealthWatch(deployment, self.work.clients, self.findings)
        self.visitors = Visitors(deployment, self.watch)
        self.resources = Resources(deployment.workspace, deployment.daemons)
        self.daemons = deployment.daemons()

    def begin(self):
        self.work.start()
        self.findings.repeat(self.work.check, 1)
        self.findings.repeat(self.resources.sample, 5)
        # Between two visits, a dashboard closes its idle connection.
        self.findings.repeat(self.visitors.visit_next, 20)
        self._check_services(since=0)
        self.findings.repeat(self.watch.check, 3)
        self.findings.repeat(self.copies.check_next, 10)

    def run_half(self, faults, seconds):
        """Returns what the daemons use at its end, apart from PG logs."""
        start, period = time.time(), seconds / (len(faults) + 1)
        for number, fault in enumerate(faults, 1):
            with self.findings.collected(f"the repair of {fault}"), self.watch.expecting(fault):
                self._suffer(fault, min(period, PERIOD) * 0.4)
            self._check_restarts(fault.casualties)
            sleep_until(start + number * period)
        say("rest")
        rest = time.time()
        self._check_services(since=rest)
        sleep_until(rest + period)
        self._check_restarts()
        floors, logs = self.resources.floors(since=rest), self.deployment.pg_logs()
        return {daemon: usage.without(logs.get(daemon, 0)) for daemon, usage in floors.items()}

    def end(self):
        for client in self.work.clients:
            with self.findings.collected(client.name):
                client.finish()
            say(f"{client.name}: {client.loop.steps} steps, and a longest wait of {client.longest_wait:.1f} s")
        for check in self.work.check, self.work.check_compression, self._check_stores:
            with self.findings.collected(check.__qualname__):
                check()
        self.findings.finish()

    def _suffer(self, fault, seconds):
        say(f"{fault} begins on {fault.system.name if fault.system else 'all hosts'}")
        with fault.present(), self.findings.collected(f"the symptom of {fault}"):
            self.watch.require_symptom(seconds)
        say(f"{fault} ends")
        self.work.wait_for_progress()
        wait_until("all OSDs are in", self._are_osds_in, RECOVERY_TIMEOUT, REPORT_INTERVAL)
        wait_for_health_ok(self.deployment.nacre)
        say("healed")

    def _are_osds_in(self):
        osds = self.deployment.nacre.json("osd", "dump")["osds"]
        return sum(osd["up"] and osd["in"] for osd in osds) == len(self.deployment.systems)

    def _check_services(self, since):
        with self.findings.collected("changes in the dashboard"):
            self.visitors.make_changes()
        with self.findings.collected("the schedules"):
            self.copies.check_all(since)
        with self.findings.collected("the health of both sites"):
            for site in self.deployment, self.deployment.remote:
                wait_for_health_ok(site.nacre)

    def _check_restarts(self, casualties=()):
        former, self.daemons = self.daemons, self.deployment.daemons()
        for daemon, pid in former.items():
            if daemon not in casualties and self.daemons.get(daemon) != pid:
                self.findings.add("a daemon has ended", daemon)

    def _check_stores(self):
        """Clients do not read every copy and shard. A deep scrub does."""
        nacre = self.deployment.nacre
        for pool in nacre.lines("osd", "pool", "ls"):
            assert Pool(nacre, pool, RECOVERY_TIMEOUT).deep_scrub() == []
        wait_for_health_ok(nacre)
        assert nacre.json("fs", "check", "files", "--data-objects")["found"] == 0


LEAK = """
import os, threading
input()
memory, descriptor = os.urandom(32 << 20), os.dup(0)
threading.Thread(target=input).start()
"""


def test_a_leak_of_each_resource_is_noticed(workspace):
    env = {"LD_PRELOAD": f"libtcmalloc_minimal.so.4:{build_heap_probe(workspace)}"}
    child = workspace.spawn("leak", sys.executable, "-c", LEAK, env=env, stdin=subprocess.PIPE, bufsize=0).child
    resources = Resources(workspace, lambda: {("host", "osd"): child.pid})

    def floors():
        start = time.time()
        resources.sample()
        return resources.floors(start)

    wait_until("the probe reports", lambda: measure(child.pid))
    before = floors()
    assert not list(growth(before, before))
    child.stdin.write(b"\n")
    wait_until("all leaks are found", lambda: tuple(each[1] for each in growth(before, floors())) == Usage._fields)


def test_second_and_abandoned_connections_are_counted(workspace):
    def counted():
        expected = expected_sockets(pids)
        return [sum("socket" in file and file not in expected for file in open_files(pid)) for pid in pids.values()]

    def hold(kind, first, second):
        with first, second:
            return workspace.spawn(kind, "cat", stdin=subprocess.PIPE, pass_fds=(first.fileno(), second.fileno())).child

    with socket.create_server(("127.0.0.1", 0)) as listener:
        client = hold("nbd", *(socket.create_connection(listener.getsockname()) for _ in range(2)))
        osd = hold("osd", *(listener.accept()[0] for _ in range(2)))
        pids = {("host", "nbd"): client.pid, ("host", "osd"): osd.pid}
        wait_until("only the client's second connection counts", lambda: counted() == [1, 0])
        del pids["host", "nbd"]
        client.stdin.close()
        wait_until("both connections count for the OSD", lambda: counted() == [2])


def test_cluster_leaks_nothing_in_a_day(workspace, package, pytestconfig):
    seed, half = pytestconfig.getoption("seed"), (pytestconfig.getoption("seconds") or HOUR) // 2
    dice = random.Random(seed)
    deployment = Deployment(workspace, package, dice)
    kinds = [each for each in all_faults(deployment) if str(each) not in pytestconfig.getoption("leave_out").split(",")]
    faults = list(itertools.islice(itertools.cycle(kinds), max(len(kinds), half // PERIOD - 1)))
    dice.shuffle(faults)
    with deployment.client_host.entered():
        day = Day(deployment, seed)
        day.begin()
        with day.findings.collected("the day"):
            for daemon, resource, old, new in growth(day.run_half(faults, half), day.run_half(faults, half)):
                day.findings.add(f"{daemon} has more {resource}", f"{new} instead of {old}")
        day.end()
