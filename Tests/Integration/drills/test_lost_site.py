"""The primary site of a mirror is lost, and returns."""

import copy
import time

import pytest
from harness.health import RECOVERY_TIMEOUT, REPORT_INTERVAL, wait_for_check, wait_for_health_ok
from harness.manual import Page, Shells
from harness.processes import wait_until
from harness.sites import Sites
from harness.workload import assert_pool_is_whole, fill_pool

pytestmark = [pytest.mark.soak("drills"), pytest.mark.timeout(1800)]


class Drill:
    """Two sites and a witness, set up as the manual says. The workloads begin at site a."""

    def __init__(self, sites):
        self.a, self.b, witness = sites.a, sites.b, sites.witness
        self.page, self.shells = Page("operate/disaster-recovery.md", {"192.0.2.3": witness.address}), Shells()
        self.resync, self.handover, _ = self.page.blocks("Fail back")
        (start, *self.enrolment), _ = self.page.blocks("Add a witness")
        self.shells.add("w", witness.run)
        witness.process = self.shells.spawn("witness", start)
        witness.wait_until_ready()
        for prompt, site in ("a", self.a), ("b", self.b):
            self.shells.add(prompt, site.host.run, site.nacre.env)
            create_cluster(site)
        self.workloads = fill_pool(self.a)
        self.images = [image for workload in self.workloads for image in workload.images]
        # The names of images that no workload uses.
        self.others = []
        self.set_up_mirror()

    def set_up_mirror(self):
        setup, _ = self.page.blocks("Set up a mirror")
        self.shells.run(setup)
        for site in self.a, self.b:
            site.mirror("pool", "enable", "vms/tenant", "pool")
        self.shells.run(self.enrolment)

    def wait_for_copies(self, site):
        """Waits until the schedule has brought the present state of all images to this site."""
        images, now = [*self.images, *(f"vms/{name}" for name in self.others)], time.time()

        def are_copied():
            return all(site.progress(image).get("local_snapshot_timestamp", 0) > now for image in images)

        wait_until(f"{site.name} has new copies", are_copied, RECOVERY_TIMEOUT, REPORT_INTERVAL)

    def lose_site_a(self):
        """Returns the number of each workload's writes that site b must have."""
        copied = [workload.acknowledged for workload in self.workloads]
        self.wait_for_copies(self.b)
        for workload in self.workloads:
            workload.wait_for_progress()
        self.a.host.disconnect()
        self.a.host.process.kill()
        for workload in self.workloads:
            workload.wait_for_crash()
        wait_for_check(self.b.nacre, "MIRROR_PEER_AWAY", "site-a")
        return copied

    def fail_over(self, copied):
        self.shells.run(*self.page.blocks("Fail over"))
        for workload, count in zip(self.workloads, copied, strict=True):
            workload.start(self.b, at_least=count)
        assert_pool_is_whole(self.b, *self.others)

    def hand_back(self):
        self.wait_for_copies(self.a)
        self.stop()
        self.shells.run(self.handover)
        for workload in self.workloads:
            workload.start(self.a)
        for site in self.a, self.b:
            wait_for_health_ok(site.nacre)
            assert_pool_is_whole(site, *self.others)

    def replace_other_image(self, site, name):
        for old in self.others:
            site.rbd("rm", "--no-progress", f"vms/{old}")
        site.rbd("create", "--size", "1M", f"vms/{name}")
        self.others = [name]

    def stop(self):
        for workload in self.workloads:
            workload.stop()


def create_cluster(site):
    site.up()
    site.create_pool("vms")
    site.rbd("namespace", "create", "vms/tenant")


@pytest.fixture
def drill(workspace, hosts):
    return Drill(Sites(workspace, hosts))


def test_pool_fails_over_and_back(drill):
    a, b = drill.a, drill.b
    drill.replace_other_image(a, "idle0")
    for number in 1, 2:
        copied = drill.lose_site_a()
        at_the_loss = [copy.copy(workload) for workload in drill.workloads]
        drill.fail_over(copied)
        drill.replace_other_image(b, f"idle{number}")

        a.host.reconnect()
        a.up()
        wait_for_check(a.nacre, "MIRROR_SPLIT", *drill.images)
        assert not any(a.try_write(image) for image in drill.images)
        drill.shells.run(drill.resync)
        drill.hand_back()
        for workload in at_the_loss:
            workload.check([a.content(f"{image}@{a.snapshots(image)[-1]}") for image in workload.images])
        assert len(a.rbd.json("trash", "ls", "vms")) == number
    drill.stop()
