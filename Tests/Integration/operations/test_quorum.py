"""Three monitors lose their leader, their majority, a disk, or all processes."""

import itertools
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.commands import Command
from harness.disks import Fio, qemu_io
from harness.processes import wait_until

pytestmark = pytest.mark.soak("failures")


@pytest.fixture
def cluster(own_cluster):
    cluster = own_cluster(monitors=3, encrypted=False)
    wait_for_full_quorum(cluster)
    return cluster


def wait_for_full_quorum(cluster):
    wait_until("all monitors vote", lambda: sorted(cluster.nacre.json("mon", "dump")["quorum_names"]) == list("abc"))


def leader(cluster):
    return wait_until("there is a leader", lambda: cluster.nacre.json("mon", "dump")["quorum_leader_name"])


def assert_monitors_agree(cluster):
    """Stops the cluster, and compares what each monitor has when it runs alone."""
    cluster.stop("nbd", *(f"osd.{number}" for number in cluster.osds))

    def common_epoch():
        epochs = {cluster.nacre.json("osd", "dump", "-m", address)["epoch"] for address in cluster.monitors.values()}
        return len(epochs) == 1 and epochs.pop()

    epoch = wait_until("all monitors have the same epoch", common_epoch)
    cluster.stop()
    states = []
    for name, address in cluster.monitors.items():
        monitor = cluster.start_monitor(name, "--accept-lost-epochs", epoch)
        nacre = Command(cluster.workspace, *cluster.nacre.words, env={"NACRE_MON": address})
        nacre("osd", "getcrushmap", "-o", "crush")
        states.append((nacre.json("osd", "dump"), (cluster.workspace / "crush").read_bytes(), nacre("auth", "ls")))
        monitor.stop()
    assert states[0] == states[1] == states[2]


def cycle_images(rbd, finished, is_done):
    for image in (f"rbd/image{number}" for number in itertools.count()):
        rbd("create", "--size", "16M", image)
        rbd("snap", "create", f"{image}@one")
        rbd("ls")
        rbd("snap", "rm", f"{image}@one")
        rbd("rm", image)
        finished.append(image)
        if is_done.is_set():
            return


@pytest.mark.timeout(1800)
def test_clients_see_no_error_while_leaders_are_killed(cluster, workspace, pytestconfig):
    job = ("--ioengine=nbd", f"--uri={cluster.create_image('rbd/steady')}", "--rw=randwrite", "--bs=16k", "--size=64m")
    verify = ("--verify=crc32c", "--verify_fatal=1", "--verify_backlog=256")
    fio = Fio(Command(workspace), *job, "--iodepth=8", "--rate_iops=400", *verify)
    finished, is_done = [], threading.Event()

    def wait_for_progress():
        count = len(finished)
        wait_until("two more images are removed", lambda: len(finished) > count + 1 or images.done())
        assert not images.done(), images.exception()
        assert fio.process.is_running

    with ThreadPoolExecutor() as executor:
        images = executor.submit(cycle_images, cluster.rbd, finished, is_done)
        try:
            for _ in range(pytestconfig.getoption("steps") or 12):
                name = leader(cluster)
                cluster.kill(f"mon.{name}")
                wait_for_progress()
                cluster.start_monitor(name)
                wait_for_full_quorum(cluster)
                wait_for_progress()
        finally:
            is_done.set()
        images.result()
    fio.finish()
    assert_monitors_agree(cluster)


def test_change_waits_for_a_new_leader(cluster):
    for verb in ("set", "unset") * 3:
        name = leader(cluster)
        cluster.kill(f"mon.{name}")
        cluster.nacre("osd", verb, "noout")
        assert ("noout" in cluster.nacre.json("osd", "dump")["flags"]) == (verb == "set")
        cluster.start_monitor(name)
        wait_for_full_quorum(cluster)
    assert_monitors_agree(cluster)


@pytest.mark.core
def test_second_monitor_with_the_name_of_a_voter_is_rejected(cluster, workspace):
    address = workspace.address()
    options = ("--name", "b", "--data", "other", "--listen", address, "--join", cluster.env["NACRE_MON"])
    other = cluster.start_daemon("mon.other", "mon", *options)

    def is_rejected():
        result = cluster.nacre.attempt("mon", "add", "b")
        return result.returncode != 0 and "a monitor 'b' decides already" in result.stderr

    wait_until("the second monitor is rejected", is_rejected)
    other.stop()
    wait_until("it is forgotten", lambda: address not in cluster.nacre("mon", "dump", "--format", "json"))


@pytest.mark.core
def test_monitor_with_a_new_disk_votes_again(cluster):
    cluster.kill("mon.b")
    shutil.rmtree(cluster.path / "mon.b")
    cluster.start_monitor("b", "--join", f"{cluster.monitors['a']},{cluster.monitors['c']}")
    wait_until("the monitor is added", lambda: cluster.nacre.succeeds("mon", "add", "b"))
    wait_for_full_quorum(cluster)
    assert_monitors_agree(cluster)


def test_monitor_of_another_cluster_cannot_join(cluster, workspace):
    command = ("mon", "--name", "d", "--data", "foreign", "--listen", workspace.address())
    cluster.start_daemon("mon.d", *command).stop()
    foreign = cluster.nacre.spawn("mon.d", *command, "--join", cluster.env["NACRE_MON"])
    foreign.wait_for_output(r"mon\.[abc] belongs to cluster \S+, mon\.d to cluster ")


@pytest.mark.timed
def test_minority_names_the_missing_monitors_at_once(cluster, within):
    cluster.kill("mon.a", "mon.b")
    message = "no quorum: mon.c does not reach"
    wait_until("mon.c has lost its quorum", lambda: message in cluster.nacre.attempt("osd", "stat").stderr)
    with within(1):
        error = cluster.nacre.refused("osd", "stat")
    assert message in error
    for name in "ab":
        assert f"{name} at {cluster.monitors[name]}" in error

    for name in "ab":
        cluster.start_monitor(name)
    wait_for_full_quorum(cluster)
    assert_monitors_agree(cluster)


@pytest.mark.timed
@pytest.mark.core
def test_open_image_is_served_while_all_monitors_are_down(own_cluster, workspace, check_times):
    cluster = own_cluster(monitors=3, encrypted=True)
    uri = cluster.create_image("rbd/disk")
    cluster.wait_until_healthy()
    # The job outlasts all leases. A request that needs a monitor would keep it from ending.
    job = ("--thread", "--name=load", "--ioengine=nbd", f"--uri={uri}", "--rw=randrw", "--bs=4k", "--iodepth=8")
    limits = ("--size=64M", "--time_based", "--runtime=20", *(["--max_latency=5s"] if check_times else []))
    fio = workspace.spawn("fio", "fio", *job, *limits, "--verify=crc32c", "--verify_backlog=64")
    cluster.daemons["nbd"].wait_for_output("uses rbd/disk")

    cluster.kill("mon.a", "mon.b", "mon.c")
    assert fio.is_running
    cluster.nacre.refused("status")
    assert fio.wait() == 0

    cluster.start_again()
    cluster.wait_until_healthy()
    qemu_io(workspace)("-c", "write -P 0x5a 0 64k", "-c", "read -P 0x5a 0 64k", uri)
