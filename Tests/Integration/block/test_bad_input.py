"""A mistake gets one line on standard error and the exit status of Ceph's `rbd`. The cluster is not affected."""

import errno
import re
import shlex

import pytest
from harness.commands import Command
from harness.disks import MIB, NBDClient, random_bytes
from harness.garbage import send_garbage
from harness.images import Images
from harness.workspace import NACRE

pytestmark = pytest.mark.soak("clients")

DATA = random_bytes(64 * MIB)
UNKNOWN_COMMAND = 1
BAD_SIZES = ["-1", "-1G", "1X", "", "99999999999999999999", "16E", str(2**63), f"{2**64}T", "nan"]


@pytest.fixture(scope="module")
def kept(module_images):
    """A pool with the image `kept`."""
    module_images.create("kept", "64M", DATA)
    return module_images


def assert_unharmed(images):
    assert [name for name, daemon in images.cluster.daemons.items() if not daemon.is_running] == []
    images.check("kept", DATA)


def assert_writable(images):
    images.io("kept", "write -P 0x5a 0 64k", "read -P 0x5a 0 64k")


@pytest.mark.parametrize(
    ("command", "status"),
    [
        ("info nothing", errno.ENOENT),
        ("rm nothing", errno.ENOENT),
        ("resize --size 2G nothing", errno.ENOENT),
        ("ls nothing", errno.ENOENT),
        ("--pool=nothing ls", errno.ENOENT),
        ("create --size 1G nothing/image", errno.ENOENT),
        ("create --size 1G POOL/no-namespace/image", errno.ENOENT),
        ("create --size 64M kept", errno.EEXIST),
        ("create --size 1G POOL/with/two/slashes", errno.EINVAL),
        ("create --size 1G POOL/with@at", errno.EINVAL),
        ("create --size 1G POOL/", errno.EINVAL),
        pytest.param("create --size 1G POOL/" + "x" * 256, errno.EINVAL, id="long name"),
        *((f"create --size={size} odd", errno.EINVAL) for size in BAD_SIZES),
        ("create odd", errno.EINVAL),
        ("create --size 1G", errno.EINVAL),
        ("resize --size=0 kept", errno.EINVAL),
        ("resize --size 32M kept", errno.EINVAL),
        ("info --no-such-option kept", errno.EINVAL),
        ("frobnicate kept", UNKNOWN_COMMAND),
        ("-p POOL frobnicate", UNKNOWN_COMMAND),
    ],
)
@pytest.mark.core
def test_bad_command_is_rejected(kept, command, status):
    kept.rbd.error(*shlex.split(command.replace("POOL", kept.pool)), status=status)
    assert kept.rbd.lines("ls") == ["kept"]
    assert_unharmed(kept)


@pytest.mark.parametrize("name", ["x" * 200, "with blank ü"], ids=["long", "blank and umlaut"])
def test_unusual_name_is_accepted(images, name):
    images.create(name, "1M")
    assert images.rbd.lines("ls") == [name]


@pytest.mark.parametrize("options", ["-p POOL", "--pool POOL", "--pool=POOL", "--format=plain --pool=POOL"])
def test_options_may_precede_the_command(kept, options):
    words = options.replace("POOL", kept.pool).split()
    assert kept.nacre.lines("rbd", *words, "ls") == ["kept"]
    assert "rbd_directory" in kept.nacre.lines("rados", *words, "ls")


def test_long_list_names_a_damaged_image_and_shows_the_others(own_images):
    # In the shared cluster, the damaged image would prevent the deletion of all pools.
    images = own_images
    images.create("broken", "1M")
    images.create("intact", "1M")
    images.rados("setomapval", f"rbd_header.{images.rbd.json('info', 'broken')['id']}", "size", "x")
    result = images.rbd.attempt("ls", "-l")
    assert result.returncode == errno.EIO
    assert f"'{images.pool}/broken'" in result.stderr and result.stderr.count("\n") == 1
    assert re.search("^intact ", result.stdout, re.MULTILINE)


def test_open_image_is_not_removed(kept, workspace):
    client = NBDClient(workspace, kept.uri("kept"))
    kept.rbd.error("rm", "kept", status=errno.EBUSY)
    client.kill()
    assert_unharmed(kept)


def test_unknown_export_is_rejected(kept):
    kept.nbdinfo.refused(kept.uri("nothing"))
    assert_unharmed(kept)


def test_daemons_reject_addresses_and_directories_of_others(own_images, workspace):
    images, cluster, nacre, free = own_images, own_images.cluster, own_images.nacre, workspace.address()
    monitor, osd = cluster.path / "mon.a", cluster.path / "osd.0"
    images.create("kept", "64M", DATA)
    (workspace / "file").touch()

    nacre.error("mon", "--data", "new-monitor", "--listen", cluster.monitors["a"])
    nacre.error("nbd", "--listen", cluster.gateways["nbd"])
    nacre.error("mon", "--data", monitor, "--listen", free)
    nacre.error("mon", "--data", osd, "--listen", free)
    nacre.error("osd", "--data", osd)
    nacre.error("osd", "--data", monitor)
    nacre.error("osd", "--data", "file/osd")
    nacre.error("up", "--data", "new-host", "--osds=-1", "--mon-listen", free, "--nbd-listen", workspace.address())

    assert_unharmed(images)
    assert_writable(images)


def test_osd_of_another_cluster_is_rejected(own_cluster, workspace):
    images, other = Images(own_cluster(), "rbd", workspace), own_cluster()
    images.create("kept", "64M", DATA)
    other.stop("osd.0")
    images.nacre.error("osd", "--data", other.path / "osd.0")
    assert_unharmed(images)
    assert_writable(images)


@pytest.mark.timed
@pytest.mark.parametrize("command", ["rbd ls", "status"])
def test_command_fails_without_a_monitor(workspace, within, command):
    with within(15):
        Command(workspace, NACRE).error(*command.split(), "-m", workspace.address())


@pytest.mark.timed
def test_command_fails_if_the_name_of_the_monitor_is_unknown(workspace, within):
    # In an empty network namespace, no name server is asked.
    isolated = Command(workspace, "unshare", "--map-root-user", "--net", NACRE)
    with within(15):
        assert "not-an-address" in isolated.error("rbd", "-m", "not-an-address", "ls")


@pytest.mark.core
def test_all_listeners_survive_garbage(own_images, workspace):
    images, cluster = own_images, own_images.cluster
    # Other clusters compete for the default ports of the metrics.
    cluster.stop()
    for name in cluster.monitors:
        cluster.start_monitor(name, "--metrics-listen", workspace.address())
    cluster.start_osds()
    cluster.start_gateway("nbd", "--metrics-listen", workspace.address())
    images.create("kept", "64M", DATA)

    sockets = Command(workspace, "ss").lines("-Hltnp")
    for daemon in cluster.daemons.values():
        addresses = [line.split()[3].rsplit(":", 1) for line in sockets if f"pid={daemon.child.pid}," in line]
        assert {host for host, _ in addresses} == {"127.0.0.1"}
        for _, port in addresses:
            send_garbage(int(port))

    assert_unharmed(images)
    assert_writable(images)
