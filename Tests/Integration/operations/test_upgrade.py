"""Hosts get new programs while virtual machines use their disks."""

import os
import re
import shutil
import sys
from pathlib import Path

import pytest
from harness.archives import extract_cluster
from harness.commands import Command
from harness.disks import NBDClient
from harness.processes import wait_until
from harness.single_host import SingleHost
from harness.workspace import NACRE, TOP
from harness.writers import Machine

UPGRADE_TIMEOUT = 400
BROKEN_PROGRAM = """#!/bin/sh
[ "$1" != up ] || {{ echo "error while loading shared libraries"; exit 127; }}
exec "{}" "$@"
"""


def start_machines(hosts):
    for host in hosts:
        hosts[0].nacre("rbd", "create", "--size", "16M", host.name)
    return [Machine(host.run, host.path / "nbd.sock", f"rbd/{host.name}") for host in hosts]


def make_build(workspace, name):
    """A copy of the program whose version ends with `+name`."""
    (workspace / "stamp").write_bytes(name.encode().ljust(64, b"\0"))
    Command(workspace, "objcopy")("--strip-all", "--update-section", ".nacre.build=stamp", NACRE, name)
    return workspace / name


def install(program, *hosts):
    """Replaces the file of the program, as a package does."""
    for host in hosts:
        host.program = host.path.with_suffix(".bin") / "nacre"
        host.program.parent.mkdir(exist_ok=True)
        Path(shutil.copy(program, host.program.with_name("next"))).replace(host.program)


def count_daemons(nacre, build):
    return sum(count for version, count in nacre.json("versions")["overall"].items() if version.endswith(f"+{build}"))


def start_upgrade(host):
    return host.nacre.spawn(f"upgrade-{host.name}", "upgrade")


def assert_upgraded(upgrade, build):
    assert upgrade.wait(UPGRADE_TIMEOUT) == 0
    assert re.fullmatch(rf"all daemons of this host run nacre .*\+{build}", upgrade.output.splitlines()[-1])


@pytest.fixture
def nacre(hosts, workspace):
    """Starts the hosts with the build `old`, and returns the command of that build on the first host."""
    old = make_build(workspace, "old")
    install(old, *hosts)
    hosts.start()
    nacre = hosts[0].client(old)
    assert count_daemons(nacre, "old") == 6
    return nacre


@pytest.mark.long
def test_simultaneous_upgrades_restart_one_host_at_a_time(hosts, nacre, workspace):
    machines = start_machines(hosts)
    nacre("rbd", "create", "--size", "16M", "plain")
    plain = NBDClient(workspace, "nbd://127.0.0.1/rbd/plain", hosts[0].run.words)
    assert plain.write(1) == "ok"
    install(make_build(workspace, "new"), *hosts)
    for upgrade in [start_upgrade(host) for host in hosts]:
        assert_upgraded(upgrade, "new")
    assert count_daemons(nacre, "new") == 6
    hosts[0].wait_until_healthy()
    assert plain.write(2) == "ok"

    events = re.findall(r"host host\d has the turn|osd\.\d is marked down", nacre("log", "last", 200))
    expected = [(f"host host{osd + 1} has the turn", f"osd.{osd} is marked down") for osd in range(3)]
    assert sorted(zip(events[::2], events[1::2], strict=True)) == expected
    assert hosts[0].nacre("upgrade").startswith("all daemons of this host run ")
    for machine in machines:
        machine.finish()


@pytest.mark.long
def test_upgrades_wait_for_a_host_whose_new_program_does_not_start(hosts, nacre, workspace):
    *others, third = hosts
    machines = start_machines(hosts)
    new, broken = make_build(workspace, "new"), workspace / "broken"
    broken.write_text(BROKEN_PROGRAM.format(new))
    broken.chmod(0o755)
    install(new, *others)
    install(broken, third)

    failed = start_upgrade(third)
    assert failed.wait(UPGRADE_TIMEOUT) != 0
    message = "nacre: `nacre up.* has ended.*All other daemons of this host are as they were"
    assert re.fullmatch(message, failed.output.splitlines()[-1])
    upgrades = [start_upgrade(host) for host in others]
    for upgrade in upgrades:
        upgrade.wait_for_output("^waits: host host3 has the turn")
    assert all(host.process.is_running for host in others)
    assert count_daemons(nacre, "old") == 4

    install(new, third)
    third.up()
    for upgrade in upgrades:
        assert_upgraded(upgrade, "new")
    assert count_daemons(nacre, "new") == 6
    for machine in machines:
        machine.finish()
    assert_runs_command_in_turn(hosts)


def assert_runs_command_in_turn(hosts):
    first, second, _ = hosts
    output = second.nacre.refused("turn", "--", "sh", "-c", '"$0" turn show; exit 5', second.program, status=5)
    assert re.search("^host host2 has the turn", output, re.MULTILINE)
    assert first.nacre("turn", "show") == "no host has the turn\n"


@pytest.mark.soak("upgrade")
@pytest.mark.timeout(1200)
@pytest.mark.skipif("FORMER" not in os.environ, reason="FORMER must name the program of an earlier release")
def test_hosts_of_an_earlier_release_reach_the_newest_level(hosts):
    former = Path(os.environ["FORMER"]).resolve(strict=True)
    first, second, _ = hosts
    install(former, *hosts)
    for host in hosts:
        # The earlier release may not have the option.
        host.journal_options = ()
    hosts.start()
    first.nacre("rbd", "create", "--size", "16M", "kept")
    first.nacre("rbd", "snap", "create", "kept@before")
    machines = start_machines(hosts)

    for host in reversed(hosts):
        install(NACRE, host)
        host.restart()
        # The commands of the earlier release must still work.
        wait_until_recovered(host.client(former))

    raise_level(first.nacre)
    first.wait_until_healthy()
    for machine in machines:
        machine.finish()
    assert [snapshot["name"] for snapshot in second.nacre.json("rbd", "snap", "ls", "kept")] == ["before"]


@pytest.mark.parametrize("release", ["a725a3d", pytest.param("c514d25", marks=pytest.mark.soak("hosts"))])
def test_stored_cluster_of_an_earlier_release_is_upgraded_while_a_client_writes(workspace, release):
    """a725a3d has level 9. c514d25 has level 2, so its stores are converted, too."""
    extract_cluster(workspace, TOP / f"tools/releases/{release}.tar.zst", "-s", "/^cluster/data/")
    host = SingleHost(workspace, "--capacity", "1G", "--nbd-socket", workspace / "nbd.sock")
    host.up()
    nacre = host.nacre
    assert nacre.json("osd", "dump")["require_osd_release"] != newest_release(nacre)
    nacre("rbd", "create", "--size", "16M", "busy")
    machine = Machine(Command(workspace), workspace / "nbd.sock", "rbd/busy")

    raise_level(nacre)
    wait_until("all stores are converted", lambda: "converting" not in nacre.json("versions"))
    host.process.kill()
    host.up()
    machine.finish()
    compare = (TOP / "Tests/System/releases/images.py", "compare", f"nbd://{host.gateway}", "expected.json")
    # It hashes almost 2 GiB.
    workspace.command_timeout = 360
    assert Command(workspace, sys.executable)(*compare) == ""
    host.process.stop()


def newest_release(nacre):
    return nacre("--version").split()[1].partition("+")[0]


def raise_level(nacre):
    nacre("config", "set", "mon", "mon_level_delay", 1)
    newest = newest_release(nacre)
    wait_until(f"the level is {newest}", lambda: nacre.json("osd", "dump")["require_osd_release"] == newest)


def wait_until_recovered(nacre):
    wait_until("three monitors vote", lambda: len(nacre.json("quorum_status")["quorum_names"]) == 3)
    wait_until("three OSDs are up", lambda: nacre.json("status")["osdmap"]["num_up_osds"] == 3)
    wait_until("all groups are clean", lambda: re.match(r"\d+ pgs: \d+ active\+clean;", nacre("pg", "stat")))
