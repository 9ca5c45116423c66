"""Steps with backups. Two names of targets stand for either of two directories, of which one is encrypted."""

import json
from dataclasses import dataclass

from ..model import Image, assert_equal
from . import images
from .drawing import Deck
from .files import File
from .images import POOL, QUIET

TARGETS = ("near", "far")
PLACES = ("share", "vault")
NAMES = ("mon", "tue")
KEY = ("--key-file", "backup.key")

deck = Deck()


@dataclass(eq=False)
class Backup:
    place: str
    spec: str
    name: str
    image: Image
    data: bytes
    id: str
    # Its target has been removed. If the place returns under another name, the image's later backups get another id.
    is_detached: bool = False


class Backups(list):
    """All backups of the pool, oldest first. `targets` has the place of each target."""

    def __init__(self, administrator):
        self.a, self.targets = administrator, dict(zip(TARGETS, PLACES, strict=True))
        for target, place in self.targets.items():
            (self.a.workspace / place).mkdir()
            self.a.nacre("backup", "target", "add", target, *self.location(place), *["--encrypt"] * (place == "vault"))

    def location(self, place):
        return self.a.workspace / place, *KEY * (place == "vault")

    def listed(self, place):
        return keys(self.a.nacre.json("backup", "ls", *self.location(place)))

    def expected(self, place):
        return {(each.spec, each.name, each.id) for each in self if each.place == place}

    def check(self, *places):
        for place in filter(None, places):
            assert self.listed(place) == self.expected(place)

    def check_data(self):
        for each in self:
            choice = (each.spec, "--at", each.name, "--image-id", each.id)
            data = self.a.nacre("backup", "export", QUIET, *self.location(each.place), *choice, "-", text=False)
            assert_equal(f"the backup {each.name} of {each.spec} in {each.place}", data, each.data)


def keys(rows):
    return {(row["image"], row["name"], row["id"]) for row in rows if row["image"].startswith(f"{POOL}/")}


def some_target(a):
    """A name, and its place or None."""
    if not a.backups.targets:
        a.perform("backup target add")
    target = a.mostly(a.backups.targets, TARGETS)
    return target, a.backups.targets.get(target)


def some_backup(a):
    """A target, the words that choose a backup there, and all backups that they fit."""
    target, place = some_target(a)
    if not any(each.place == place for each in a.backups):
        a.perform("backup create")
        place = a.backups.targets.get(target)
    here = [each for each in a.backups if each.place == place]
    anything = [(f"{POOL}/{image}", name, None) for image in images.NAMES for name in NAMES]
    spec, name, image_id = a.mostly(((each.spec, each.name, a.pick(each.id, None)) for each in here), anything)
    fitting = [each for each in here if (each.spec, each.name) == (spec, name) and image_id in (None, each.id)]
    return target, (spec, "--at", name, *("--image-id", image_id) * bool(image_id)), fitting


def outcome(fitting, is_possible=True):
    """A choice that fits several images may be refused, unless one succeeds the other."""
    return None if is_possible and len(fitting) > 1 else is_possible and bool(fitting)


@deck.add("backup create", weight=5)
def create(a):
    (target, place), (spec, view), name = some_target(a), images.some_view(a), a.pick(*NAMES)
    image = view.image if view else None
    namesakes = [each for each in a.backups if (each.place, each.name) == (place, name) and each.image is image]
    if not (place and view) or any(not each.is_detached for each in namesakes):
        succeeds = False
    else:
        succeeds = None if namesakes else True
    options = ("--to", target, "--as", name, *["--full"] * a.chance(0.2))
    if a.run(QUIET, spec, *options, succeeds=succeeds, is_repeatable=True):
        (new,) = a.backups.listed(place) - a.backups.expected(place)
        assert new[:2] == (f"{POOL}/{view.image}", name)
        a.backups.append(Backup(place, new[0], name, view.image, bytes(view.data), new[2]))
    a.backups.check(place)


@deck.add("backup restore", weight=3)
def restore(a):
    (target, choice, fitting), name = some_backup(a), images.new_name(a)
    succeeds = outcome(fitting, not images.find(a, name))
    if a.run(QUIET, target, *choice, "--as", f"{POOL}/{name}", succeeds=succeeds, is_repeatable=True):
        images.add_image(a, name, fitting[-1].data)


@deck.add("(abandoned backup)")
def abandon_backup(a):
    """What an interrupted backup leaves must disturb neither later backups nor the removal of the image."""
    (target, place), (spec, _) = some_target(a), images.some_view(a)
    a.command = "backup create"
    a.interrupt(QUIET, spec, "--to", target, "--as", "abandoned")
    a.command = "backup rm"
    a.run(QUIET, target, spec.partition("@")[0], "--at", "abandoned")
    a.backups.check(place)


@deck.add("(abandoned restore)")
def abandon_restore(a):
    (target, choice, _), name = some_backup(a), images.new_name(a)
    if not images.find(a, name):
        a.command = "backup restore"
        a.interrupt(QUIET, target, *choice, "--as", f"{POOL}/{name}")
        a.command = "rbd rm"
        a.run(QUIET, f"{POOL}/{name}")


@deck.add("backup export", weight=2)
def export(a):
    (target, choice, fitting), path = some_backup(a), a.files.destination()
    if a.run(QUIET, target, *choice, path, succeeds=outcome(fitting, path not in a.files), is_repeatable=True):
        a.files[path] = File("raw", fitting[-1].data)


@deck.add("backup rm", weight=3)
def remove(a):
    target, choice, fitting = some_backup(a)
    if a.run(QUIET, target, *choice, succeeds=outcome(fitting), is_repeatable=True):
        a.backups.remove(fitting[-1])
    a.backups.check(a.backups.targets.get(target))


@deck.add("backup verify")
def verify(a):
    target, place = some_target(a)
    a.run(QUIET, target, succeeds=bool(place) and (bool(a.backups.expected(place)) or None))


@deck.add("backup ls")
def list_backups(a):
    target, place = some_target(a)
    if a.run(target, "--format", "json", succeeds=bool(place)):
        assert keys(json.loads(a.output)) == a.backups.expected(place)


@deck.add("backup target add", weight=2)
def add_target(a):
    targets = a.backups.targets
    target, place = a.mostly((name for name in TARGETS if name not in targets), TARGETS), a.pick(*PLACES)
    is_encrypted = (place == "vault") == a.chance(0.9)
    succeeds = is_encrypted == (place == "vault") and targets.get(target, place) == place
    # The same target again, or a second name for a directory.
    succeeds = None if succeeds and place in targets.values() else succeeds
    if a.run(target, a.workspace / place, *("--encrypt", *KEY) * is_encrypted, succeeds=succeeds):
        targets[target] = place


@deck.add("backup target rm")
def remove_target(a):
    """A schedule may keep the target."""
    target, place = some_target(a)
    if a.run(target, "--yes-i-really-mean-it", succeeds=None if place else False):
        del a.backups.targets[target]
        for each in a.backups:
            each.is_detached |= each.place == place


@deck.add("backup target ls")
def list_targets(a):
    a.run("--format", "json", succeeds=True)
    assert {row["name"] for row in json.loads(a.output)} == set(a.backups.targets)


@deck.add("backup target key")
def show_key(a):
    target, place = some_target(a)
    if a.run(target, succeeds=place == "vault"):
        assert a.output == (a.workspace / KEY[1]).read_bytes()


@deck.add("backup target set")
def set_target(a):
    target, place = some_target(a)
    a.run(target, "--rate-limit", a.pick("500M", "1G"), succeeds=bool(place))


# Schedules run when they like. So they are for the pool of the busy image, which the model leaves out.


def some_schedule(a):
    return "--to", some_target(a)[0], "--pool", "rbd", *a.pick((), ("--image", "busy"))


def schedules(a):
    return lambda: a.nacre("backup", "schedule", "ls")


@deck.add("backup schedule add")
def add_schedule(a):
    options = ("--keep", a.pick(1, 2), *["--replace"] * a.chance(0.5))
    a.run(a.pick("1m", "1d"), *some_schedule(a), *options, state=schedules(a))


@deck.add("backup schedule rm", weight=2)
@deck.add("backup schedule ls", "backup schedule status")
def use_schedule(a):
    a.run(*some_schedule(a), state=schedules(a))
