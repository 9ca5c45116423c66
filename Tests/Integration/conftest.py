"""Fixtures for tests with real daemons and clients. docs/internals/testing.md has the rules for tests."""

import contextlib
import itertools
import os
import signal
import threading
import time

import pytest

pytest.register_assert_rewrite("harness")

from harness.ceph import CephClients, RealCeph, admit  # noqa: E402
from harness.cluster import Cluster  # noqa: E402
from harness.commands import delete_pool  # noqa: E402
from harness.debian import build_package  # noqa: E402
from harness.hosts import Hosts  # noqa: E402
from harness.mounts import isolate_mounts  # noqa: E402
from harness.workspace import NACRE, SEED, Workspace  # noqa: E402

pytest_plugins = ["harness.hard_timeout"]

FAILED = pytest.StashKey[bool]()
pool_numbers = itertools.count()


def pytest_addoption(parser):
    group = parser.getgroup("nacre")
    group.addoption("--check-times", action="store_true", help="check durations and rates; needs an idle machine")
    group.addoption("--monitors", type=int, default=1, help="voting monitors of clusters whose test names no number")
    group.addoption("--encrypted", action="store_true", help="clusters need keys and encrypt connections to OSDs")
    group.addoption("--seed", type=int, default=SEED, help="the seed of random tests")
    group.addoption("--steps", type=int, help="the number of steps of random tests")
    group.addoption("--seconds", type=int, help="the duration of tests that keep up a load")
    group.addoption("--leave-out", default="", help="steps and traits that random tests avoid, with commas")
    group.addoption("--soak", action="store_true", help="also run the tests that are marked `soak`")
    group.addoption("--group", help="run only the tests that are marked `soak` with this name")
    group.addoption("--real-ceph", help="the configuration file of a real Ceph; the suite against-ceph gives it")
    group.addoption("--openstack", help="the directory with OpenStack's packages; the suite openstack gives it")
    group.addoption("--proxmox", help="the directory with Proxmox's storage library; the suite proxmox gives it")
    group.addoption("--kubernetes", help="the directory with Kubernetes' programs; the suite kubernetes gives it")


def soak_group(item):
    """None for a test of the core."""
    mark = item.get_closest_marker("soak")
    return mark.args[0] if mark and not item.get_closest_marker("core") else None


def is_selected(config, item):
    # Tests with one of these marks run only with the option of the same name.
    marks = ("real_ceph", "openstack", "proxmox", "kubernetes")
    if any(item.get_closest_marker(mark) and not config.getoption(mark) for mark in marks):
        return False
    return config.getoption("soak") or soak_group(item) == config.getoption("group")


def other_long_tests(config, items):
    """The long tests that are not in LONG_PART. They are dealt out in turn, so each part has some of every topic."""
    part, parts = map(int, os.environ.get("LONG_PART", "1/1").split("/"))
    long = [item for item in items if item.get_closest_marker("long") and is_selected(config, item)]
    return [item for index, item in enumerate(long) if index % parts + 1 != part]


def pytest_collection_modifyitems(config, items):
    left_out = [item for item in items if not is_selected(config, item)] + other_long_tests(config, items)
    config.hook.pytest_deselected(items=left_out)
    items[:] = [item for item in items if item not in left_out]


def pytest_configure():
    if not NACRE.exists():
        raise pytest.UsageError(f"{NACRE} does not exist: run `swift build`, or set NACRE")
    # Fixtures clean up after SIGTERM as they do after Ctrl-C.
    if threading.current_thread() is threading.main_thread():
        signal.signal(signal.SIGTERM, signal.default_int_handler)


def takes_no_shortcuts(item):
    """Tests of durations and the soak tier get neither templates nor shorter timers."""
    is_soak = item.config.getoption("soak") or item.config.getoption("group") or "JOURNAL_SIZE" in os.environ
    return bool(is_soak or item.get_closest_marker("timed"))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    os.environ["NACRE_SHORT_PAUSES"] = "0" if takes_no_shortcuts(item) else "1"


def pytest_report_header(config):
    return f"program: {NACRE}, seed: {config.getoption('seed')}"


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    """Adds the logs of all processes to the report of a failure."""
    report = (yield).get_result()
    if report.failed:
        item.stash[FAILED] = True
        for workspace in Workspace.with_logs:
            workspace.keeps_logs = True
            report.sections.extend(workspace.log_tails())
    Workspace.release_logs()


def pytest_unconfigure():
    Workspace.release_logs()


@pytest.fixture(scope="session", autouse=True)
def _own_mounts():
    isolate_mounts()


@pytest.fixture
def workspace():
    """A directory for the test's files. Processes that are started through it end with the test."""
    with Workspace() as workspace:
        yield workspace


def new_cluster(workspace, config, monitors=None, encrypted=None, **options):
    encrypted = config.getoption("encrypted") if encrypted is None else encrypted
    return Cluster(workspace, monitors or config.getoption("monitors"), encrypted, **options)


@pytest.fixture(scope="session")
def template():
    """The stores of a cluster with one monitor, three OSDs and no keys."""
    with Workspace() as workspace:
        yield Cluster(workspace, monitors=1, is_encrypted=False).make_template()


@pytest.fixture(scope="session")
def cluster(pytestconfig):
    """A cluster that tests share. They work in their own `pool`, and change neither daemons nor settings."""
    with Workspace() as workspace:
        cluster = new_cluster(workspace, pytestconfig)
        cluster.start()
        admit(cluster, workspace)
        yield cluster
        cluster.stop()


@pytest.fixture
def pool(cluster):
    """The name of a new pool in the shared cluster."""
    name = f"pool{next(pool_numbers)}"
    cluster.create_pool(name)
    yield name
    delete_pool(cluster.nacre, name)


@pytest.fixture
def ceph(cluster, workspace):
    """Ceph's programs, as clients of the shared cluster."""
    return CephClients(cluster, workspace)


@pytest.fixture
def real_ceph(workspace, pytestconfig):
    """Ceph's programs, as clients of a real Ceph, with a new `pool`."""
    ceph = RealCeph(pytestconfig.getoption("real_ceph"), workspace)
    yield ceph
    ceph.ceph("osd", "pool", "delete", ceph.pool, ceph.pool, "--yes-i-really-really-mean-it")


@pytest.fixture
def own_cluster(workspace, request):
    """A function that starts a cluster for this test alone. The daemons that are left must stop cleanly.

    Its arguments are `monitors` and `osds` (counts), `osd_options` and `encrypted`.
    """
    clusters = []

    def start(monitors=None, **options):
        cluster = new_cluster(workspace, request.config, monitors, **options)
        is_default = (len(cluster.monitors), cluster.is_encrypted, len(cluster.osds)) == (1, False, 3)
        # A second cluster needs another id.
        if is_default and not (cluster.osd_options or clusters or takes_no_shortcuts(request.node)):
            cluster.start_from_template(request.getfixturevalue("template"))
        else:
            cluster.start()
        clusters.append(cluster)
        return cluster

    yield start
    if FAILED not in request.node.stash:
        for cluster in clusters:
            cluster.stop()


@pytest.fixture
def hosts(workspace, request):
    """Three hosts in network namespaces, where nothing runs yet. Those that are started must stop cleanly."""
    hosts = Hosts(workspace)
    yield hosts
    if FAILED not in request.node.stash:
        hosts.stop()


@pytest.fixture(scope="session")
def package():
    """The Debian package of the program."""
    with Workspace() as workspace:
        yield build_package(workspace)


@pytest.fixture
def check_times(request):
    """Whether durations and rates are checked. Only an idle machine can keep them."""
    assert request.node.get_closest_marker("timed"), "mark the test as `timed`, so that the soak tier finds it"
    return request.config.getoption("check_times")


@pytest.fixture
def within(check_times):
    """`with within(seconds):` limits the duration of a block, if times are checked."""

    @contextlib.contextmanager
    def limit(seconds):
        start = time.monotonic()
        yield
        took = time.monotonic() - start
        assert not check_times or took < seconds, f"took {took:.1f} s instead of {seconds} s"

    return limit
