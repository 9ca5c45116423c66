"""Steps that restart the services of a container, and that map images there."""

import json

from ...processes import wait_until
from ...services import SMALL
from .disks import return_ejected_disk
from .drawing import Deck

IMAGES = ("a", "b")
# A container has no nbd driver.
KIND = ("--device-type", "vhost-user")

deck = Deck()


def prepare_for_restart(a):
    return_ejected_disk(a)
    a.wait_until_clean()
    # systemd limits how often a service starts.
    a.system.systemctl("reset-failed")


@deck.add("up", weight=2)
def up(a):
    """The services have the data directory. Setting the host up again changes nothing."""
    prepare_for_restart(a)
    if a.chance(0.3):
        a.run(succeeds=False, state=a.system.processes)
        return
    a.system.systemctl("stop", "nacre")
    a.run("--setup", *SMALL, succeeds=True, is_repeatable=True)
    a.system.systemctl("start", "nacre")


@deck.add("(power cut)")
def cut_power(a):
    """The client's host stays on."""
    system = a.pick(*a.systems[:-1])
    prepare_for_restart(a)
    a.note(f"power cut of {system.name}")
    system.cut_power()
    system.boot()
    wait_until("the host has started", lambda: system.systemctl.succeeds("is-active", "nacre", "nacre-nbd"))
    system.systemctl.attempt("is-system-running", "--wait")


@deck.add("upgrade", weight=2)
def upgrade(a):
    prepare_for_restart(a)
    if a.chance(0.7):
        a.note("a new program is installed")
        a.system.sh("cd /usr/bin; cp nacre new; echo >>new; mv new nacre")
    a.run(succeeds=True, is_repeatable=True)
    for name, pid in a.system.processes().items():
        assert a.system.run("readlink", f"/proc/{pid}/exe") == "/usr/bin/nacre\n", f"{name} runs the old program"


@deck.add("cluster stop")
def stop_cluster(a):
    """It is refused while an image is mapped."""
    prepare_for_restart(a)
    if a.run():
        a.perform("cluster start")


@deck.add("cluster start", "cluster leave")
def start_or_leave(a):
    """A host that is not shutting down does not leave."""
    a.run(succeeds=True, is_repeatable=True)


@deck.add("turn run")
def take_turn(a):
    prepare_for_restart(a)
    a.run("--", *a.pick(("true",), ("systemctl", "restart", "nacre")), succeeds=True)


@deck.add("reset")
def reset(a):
    """The cluster needs the disks of each host."""
    return_ejected_disk(a)
    a.run(*a.pick((), ("--yes-i-really-mean-it",)), succeeds=False)


@deck.add("rbd map", "rbd device map")
def map_image(a):
    name = a.mostly(IMAGES, ("none",))
    mapped = a.mapped[a.system]
    if a.run(*KIND, name, succeeds=None if name in mapped else name in IMAGES, is_repeatable=True):
        mapped.add(name)


@deck.add("rbd unmap", "rbd device unmap")
def unmap_image(a):
    mapped = a.mapped[a.system]
    name = a.mostly(sorted(mapped), IMAGES)

    def knows_names():
        return all(row["state"] != "unknown" for row in a.nacre.json("rbd", "device", "list", *KIND))

    # The command waits only 3 s for the names, and PGs may still be peering.
    wait_until("the gateway can look up its images", knows_names)
    if a.run(*KIND, name, succeeds=name in mapped, is_repeatable=True):
        mapped.remove(name)


@deck.add("rbd showmapped", "rbd device list")
def list_devices(a):
    a.run(*KIND, "--format", "json", succeeds=True)
    assert sorted(row["image"] for row in json.loads(a.output)) == sorted(a.mapped[a.system])


@deck.add("rbd device resize")
def resize_device(a):
    name = a.mostly(sorted(a.mapped[a.system]), IMAGES)
    a.run(*KIND, name, "--size", a.pick("1M", "2M", "3M"), state=lambda: a.nacre.json("rbd", "info", name)["size"])


@deck.add("rbd device detach")
def detach_device(a):
    a.run(a.pick(*IMAGES), succeeds=False)
