"""The first screen during outages. KEEP=1 keeps the pictures."""

import contextlib
import shutil

import nbd
import pytest
from harness.browser import Browser, Tab
from harness.dashboard import Dashboard
from harness.disks import MIB, random_bytes
from harness.processes import wait_until

pytestmark = pytest.mark.soak("dashboard")


class Scene:
    """Three hosts with an OSD each, two images in use, a routine warning, and the page."""

    def __init__(self, cluster, workspace):
        self.cluster, self.workspace, self.dashboard = cluster, workspace, Dashboard(cluster)
        cluster.restart("nbd")
        cluster.nacre("osd", "set", "noout")
        self.disks = [nbd.NBD(), nbd.NBD()]
        for name, disk in zip(("shop", "mail"), self.disks, strict=True):
            disk.connect_uri(cluster.create_image(f"rbd/{name}", "16M"))
            disk.pwrite(random_bytes(4 * MIB, name), 0)
        browser = workspace.enter_context(contextlib.closing(Browser(workspace)))
        self.tab = Tab(browser, self.dashboard.url)
        self.tab.emulate(1200, 1300)
        self.tab.visit()
        self.tab.log_in("admin")
        self.tab.shows("Needs attention", within="h1")
        gateways = cluster.nacre.extended("gateway", "ls")
        wait_until("the images are reported", lambda: any(each.get("num_images") == 2 for each in gateways.json()))

    def leads_with(self, name, *texts, state="Clients are stopped"):
        self.tab.shows(*texts, within=".problem")
        self.tab.shows(state, within="h1")
        assert self.tab.evaluate("document.querySelector('.problem').matches('.outage.bad')")
        assert self.tab.evaluate("document.querySelector('h1 .dot').matches('.bad')")
        assert texts[0] in self.cluster.nacre("status").splitlines()[1]
        self.tab.screenshot(self.workspace / f"{name}.png")


@pytest.fixture
def scene(own_cluster, workspace):
    return Scene(own_cluster(1), workspace)


def test_outages_are_red_and_come_first(scene):
    cluster, nacre = scene.cluster, scene.cluster.nacre
    for osd in range(3):
        nacre("osd", "crush", "move", f"osd.{osd}", f"host=store{osd}", "root=default")
    cluster.kill("osd.1", "osd.2")
    scene.leads_with("osds", "2 images hang", "osd.1 and osd.2 on store1 and store2 are down", "rbd/shop", "since")
    scene.tab.shows("down", within="section[aria-label='Hosts and disks']")
    cluster.start_again()

    nacre("osd", "pause")
    scene.leads_with("pause", "2 images hang", "The OSDs are paused", "nacre osd unpause")
    nacre("osd", "unpause")

    nacre("osd", "pool", "set-quota", "rbd", "max_bytes", "1M")
    scene.leads_with("quota", "2 images cannot write new data", "nacre osd pool set-quota rbd max_bytes")
    nacre("osd", "pool", "set-quota", "rbd", "max_bytes", 0)

    cluster.kill("nbd")
    scene.leads_with("gateway", "2 images have lost their gateway", "rbd/mail")
    scene.tab.shows("down since", within="section[aria-label='Monitors and gateways']")


def test_lost_objects_come_before_all_else(scene):
    cluster, nacre = scene.cluster, scene.cluster.nacre
    nacre("osd", "pool", "create", "thin", 1, "--size", 2)
    (scene.workspace / "data").write_bytes(random_bytes(4096))
    first, second = nacre.json("osd", "map", "thin", "x")["acting"]
    nacre("osd", "set", "norecover")
    cluster.stop(f"osd.{second}")
    nacre("rados", "-p", "thin", "put", "x", "data")
    cluster.start_again()
    wait_until("the copy is known to be missing", lambda: "recover" in nacre("pg", "ls-by-pool", "thin"))
    cluster.stop(f"osd.{first}")
    shutil.rmtree(cluster.path / f"osd.{first}")
    nacre("osd", "unset", "norecover")
    scene.leads_with("unfound", "Requests for 1 object of pool 'thin' hang", f"Start osd.{first}")
    nacre("osd", "purge", first, "--yes-i-really-mean-it")
    scene.leads_with("loss", "1 object of pool 'thin' may be lost", "list-unfound", state="Data may be lost")
