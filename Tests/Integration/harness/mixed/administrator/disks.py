"""Steps of `nacre disk`, on the loop devices of containers. At most one disk is ejected."""

import json
from dataclasses import dataclass, field

from ...services import SMALL
from .drawing import Deck

# The last is never plugged in.
NAMES = ("sdb", "sdc", "sdd", "sdz")
WIPE = ("--wipe", "--yes-i-really-mean-it")

deck = Deck()


@dataclass(eq=False)
class Disk:
    """Its state is "empty", "serving", "ejected", or "removed" if it still has the data of former OSDs."""

    system: object
    name: str
    state: str = "empty"
    osds: set = field(default_factory=set)

    def __str__(self):
        return f"/dev/{self.name}"


def disks_here(a, *states):
    return [disk for disk in a.disks if disk.system is a.system and disk.state in states]


def some_disk(a, *states):
    """A device of this host that mostly has one of these states, and its disk or None."""
    name = a.mostly((disk.name for disk in disks_here(a, *states)), NAMES)
    return f"/dev/{name}", next((disk for disk in a.disks if (disk.system, disk.name) == (a.system, name)), None)


def word_for(a, device, disk):
    """An OSD that has a disk for itself also names that."""
    return a.pick(device, f"osd.{min(disk.osds)}") if disk and len(disk.osds) == 1 else device


def is_blank(disk, wipes):
    return bool(disk) and (disk.state == "empty" or (disk.state == "removed" and wipes))


def take_new_osds(a, disk, count):
    disk.osds = set(a.nacre.json("osd", "ls")) - a.osds
    disk.state = "serving"
    assert len(disk.osds) == count, f"{disk} has got the OSDs {disk.osds}"


def return_ejected_disk(a):
    """Commands that wait for complete data need it."""
    for disk in a.disks:
        if disk.state == "ejected":
            a.note(f"{disk.system.name}: disk add {disk}")
            disk.system.nacre("disk", "add", disk)
            disk.state = "serving"


@deck.add("disk add", weight=4)
def add(a):
    (device, disk), wipes, count = some_disk(a, "empty", "removed", "ejected"), a.chance(0.5), a.pick(1, 1, 2)
    if disk and disk.osds:
        succeeds = None if wipes and disk.state == "serving" else not wipes
        if a.run(device, *WIPE * wipes, succeeds=succeeds, is_repeatable=True):
            disk.state = "serving"
    elif a.run(
        device, *SMALL, *WIPE * wipes, "--osds-per-disk", count, succeeds=is_blank(disk, wipes), is_repeatable=True
    ):
        take_new_osds(a, disk, count)


@deck.add("disk rm", weight=3)
def remove(a):
    """Each host must keep a disk."""
    return_ejected_disk(a)
    (device, disk), wipes = some_disk(a, "serving"), a.chance(0.5)
    succeeds = len(disks_here(a, "serving")) > 1 if disk and disk.osds else None
    if a.run(word_for(a, device, disk), *["--wipe"] * wipes, succeeds=succeeds, is_repeatable=True) and disk:
        disk.state = "empty" if wipes or disk.state == "empty" else "removed"
        disk.osds = set()


@deck.add("disk replace", weight=3)
def replace(a):
    if not disks_here(a, "ejected"):
        return_ejected_disk(a)
    (old_device, old), wipes = some_disk(a, "ejected" if disks_here(a, "ejected") else "serving"), a.chance(0.7)
    new_device, new = some_disk(a, "empty", "removed")
    if not old or old.state != "ejected" or len(old.osds) > 1 or not is_blank(new, wipes):
        return_ejected_disk(a)
    # The new disk may be in use already, as after an interruption.
    continues = bool(old and old.osds and new and new.osds and new is not old)
    succeeds = None if continues else bool(old and old.osds) and is_blank(new, wipes)
    word = f"osd.{min(old.osds)}" if old and old.state == "ejected" else word_for(a, old_device, old)
    if a.run(word, new_device, *SMALL, *WIPE * wipes, succeeds=succeeds, is_repeatable=True):
        if not continues:
            take_new_osds(a, new, len(old.osds))
        old.state, old.osds = "removed", set()


@deck.add("disk eject", weight=2)
def eject(a):
    return_ejected_disk(a)
    a.wait_until_clean()
    device, disk = some_disk(a, "serving")
    if a.run(word_for(a, device, disk), succeeds=bool(disk and disk.osds), is_repeatable=True):
        disk.state = "ejected"
        if len(disks_here(a, "serving")) and a.chance(0.5):
            move(a, disk)


def move(a, disk):
    """Swaps the disk with one of another host that has no OSD."""
    if others := [other for other in a.disks if other.system is not disk.system and not other.osds]:
        other = a.pick(*others)
        a.note(f"swap {disk} of {disk.system.name} with {other} of {other.system.name}")
        ours, theirs = disk.system.plugged[disk.name], other.system.plugged[other.name]
        disk.system.plug(theirs, disk.name)
        other.system.plug(ours, other.name)
        disk.system, disk.name, other.system, other.name = other.system, other.name, disk.system, disk.name
        return_ejected_disk(a)


@deck.add("disk scan")
def scan(a):
    a.run("--format", "json", succeeds=True)
    available = {row["path"] for row in json.loads(a.output) if row["available"]}
    assert available == {str(disk) for disk in disks_here(a, "empty")}


@deck.add("disk check")
def check(a):
    a.run(succeeds=True, is_repeatable=True)


@deck.add("disk open")
def open_disk(a):
    """No disk is encrypted."""
    a.run(some_disk(a, "serving")[0])
