"""The periodic jobs on images. They wait for the clock or end silently, so only the benchmark runs them."""

import time

from ..cluster import Cluster
from ..csi import Driver
from ..processes import wait_until
from ..volumes import Volumes
from .scene import IMAGE, OBJECT, Scene, prepare_cluster


def scheduled_snapshots(scene: Scene) -> list[str]:
    return [each["name"] for each in scene.rbd.json("snap", "ls", "disk") if each["name"].startswith("auto-")]


def run_gateway(scene: Scene) -> None:
    """A gateway runs the schedules, and looks for interrupted rollbacks, at each full minute."""
    if time.time() % 60 > 50:
        time.sleep(60 - time.time() % 60)
    scene.cluster.start_gateway()
    time.sleep(60 - time.time() % 60)
    scene.meter.wait_until_quiet()
    scene.cluster.stop("nbd")


def check_gateway(scene: Scene) -> None:
    """Each run must have replaced the snapshot of the one before."""
    (name,) = scheduled_snapshots(scene)
    assert name != scene.values.get("scheduled") and not scene.rbd.json("trash", "ls")
    scene.values["scheduled"] = name


def run_backup_service(scene: Scene) -> None:
    service = scene.cluster.start_daemon("backup", "backup", "serve")
    service.wait_for_output("backed up rbd/disk", 600)
    scene.meter.wait_until_quiet()
    service.stop()


def check_backup_service(scene: Scene) -> None:
    assert "removed the backup" in scene.cluster.daemons["backup"].output


def add_second_site(scene: Scene) -> None:
    second = scene.values["site"] = Cluster(scene.workspace, monitors=1, is_encrypted=False)
    second.start()
    prepare_cluster(second)
    second.rbd("mirror", "pool", "enable", "rbd", "image", "--site-name", "second")
    scene.values["second"] = second.env["NACRE_MON"]
    scene.meter.clusters.append(second)


def pair_sites(scene: Scene) -> None:
    (scene.workspace / "token").write_text(scene.rbd("mirror", "pool", "peer", "bootstrap", "create", "rbd"))
    scene.values["site"].rbd("mirror", "pool", "peer", "bootstrap", "import", "rbd", "token")


def run_mirror(scene: Scene) -> None:
    """Runs the services of both sites until the newest round is copied, and the one before it is removed."""

    def is_copied() -> bool:
        time.sleep(2)
        return len(scene.rbd.json("mirror", "image", "status", "disk")["snapshots"]) == 1

    services = [site.start_daemon("mirror", "mirror", "serve") for site in scene.meter.clusters]
    wait_until("the round is copied", is_copied, 600)
    for service in services:
        service.stop()


def start_controller(scene: Scene) -> None:
    """A controller sweeps when it starts."""
    scene.values["volumes"] = Volumes(Driver(scene.workspace, scene.cluster, "controller", "--pool", "rbd"), "rbd")
    scene.meter.wait_until_quiet()


def stop_controller(scene: Scene) -> None:
    scene.values["volumes"].controller.stop()


def find_volume(scene: Scene) -> None:
    scene.rbd("attachment", "require", "disk")
    scene.values["volume"] = scene.nacre("csi", "volume-id", "disk").strip()


def clone_volume(scene: Scene) -> None:
    size = scene.sizes[IMAGE] * OBJECT
    scene.values["copy"] = scene.values["volumes"].create("copy", size, source=scene.values["volume"])


def delete_clone(scene: Scene) -> None:
    scene.values["volumes"].delete(scene.values["copy"])


def delete_volume(scene: Scene) -> None:
    scene.values["volumes"].delete(scene.values["volume"])
