"""The RBD drivers of Cinder, Nova and Glance, with the keys that Ceph's guide gives them."""

import sys
from pathlib import Path

import pytest
from harness.ceph import admit_to_hosts
from harness.commands import Command

pytestmark = pytest.mark.openstack

DRIVERS = Path(__file__).parents[1] / "harness/openstack_drivers.py"
# Nova writes to `images` when it makes an image of a machine.
KEYS = {
    "glance": ("mon", "profile rbd", "osd", "profile rbd pool=images"),
    "cinder": (
        *("mon", "profile rbd"),
        *("osd", "profile rbd pool=volumes, profile rbd pool=vms, profile rbd-read-only pool=images"),
    ),
    "nova": ("mon", "profile rbd", "osd", "profile rbd pool=vms, profile rbd pool=images"),
}


@pytest.mark.parametrize("scenario", ["volumes", "multiattach", "machines"])
def test_drivers(hosts, workspace, pytestconfig, scenario):
    hosts.start()
    conf = admit_to_hosts(hosts[0], workspace, ("images", "volumes", "vms"), KEYS)
    python = Command(
        workspace, *hosts[0].run.words, sys.executable, env={"PYTHONPATH": pytestconfig.getoption("openstack")}
    )
    # -P keeps the modules of the harness from hiding those of OpenStack.
    drivers = python.spawn("drivers", "-P", DRIVERS, conf, scenario)
    assert drivers.child.wait(500) == 0, drivers.output[-4000:]
