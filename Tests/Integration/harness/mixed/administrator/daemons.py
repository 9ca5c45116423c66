"""Steps that restart daemons, and that work on the store of an OSD. At most one OSD is stopped."""

import re
import signal

from ...processes import wait_until
from .drawing import Deck
from .files import is_of

deck = Deck()


def restart(a, name):
    kills = a.chance(0.5)
    a.record("done", name, "after SIGKILL" if kills else "after SIGTERM")
    a.cluster.restart(name, kill=kills)


def start_stopped_osd(a):
    if a.stopped:
        a.note(f"start {a.stopped}")
        a.cluster.start_again(a.stopped)
        a.stopped = None


def wait_until_clean(a):
    """Another OSD may stop only when all copies are complete."""

    def is_clean():
        return [state["state_name"] for state in a.nacre.json("status")["pgmap"]["pgs_by_state"]] == ["active+clean"]

    wait_until("all PGs are clean", is_clean)


def stop_osd(a):
    wait_until_clean(a)
    a.stopped = f"osd.{a.pick(*a.cluster.osds)}"
    end = a.pick(a.cluster.stop, a.cluster.kill)
    a.note(f"{end.__name__} {a.stopped}")
    end(a.stopped)
    # By itself, librados asks for the new map only after many seconds.
    wait_until("the OSD is down", lambda: a.cluster.osds_up() < len(a.cluster.osds))
    a.session.rados.wait_for_latest_osdmap()


def some_store(a):
    """A directory, and whether its OSD is stopped."""
    if not a.stopped:
        stop_osd(a)
    name = a.mostly([a.stopped], [f"osd.{number}" for number in a.cluster.osds])
    return a.cluster.path / name, name == a.stopped


@deck.add("osd run")
def run_osd(a):
    if not a.stopped:
        stop_osd(a)
    a.record("done", a.stopped)
    start_stopped_osd(a)


@deck.add("mon run")
def run_monitor(a):
    restart(a, "mon.a")


@deck.add("backup serve")
def run_backup_service(a):
    restart(a, "backup")


@deck.add("nbd")
def run_gateway(a):
    """The busy client keeps its connection."""
    gateway = a.cluster.daemons["nbd"]
    before = gateway.output.count("\nready")
    a.record("done", "after SIGUSR2")
    gateway.child.send_signal(signal.SIGUSR2)
    wait_until("the gateway has restarted", lambda: gateway.output.count("\nready") > before)


@deck.add("osd store fsck", "osd store repair-report", "osd store stat")
def inspect_store(a):
    store, is_stopped = some_store(a)
    a.run(store, succeeds=is_stopped, is_repeatable=True)


@deck.add("osd store export")
def export_groups(a):
    """Whether the store has the PG depends on the CRUSH map."""
    (store, is_stopped), path = some_store(a), a.files.destination()
    group = a.pick(None, "2.0", "2.1", "2.2", "3.0")
    succeeds = is_stopped and path not in a.files and (not group or None)
    if a.run(store, "--file", path, *("--pgid", group) * bool(group), succeeds=succeeds, is_repeatable=True):
        a.files.adopt(path, "groups")


@deck.add("osd store import")
def import_groups(a):
    """A store takes a PG that it lacks, however old the file is. That copy must never replace newer data."""
    path, file = a.files.source("groups", "osd store export")
    if a.chance(0.5):
        start_stopped_osd(a)
    store, is_stopped = some_store(a)
    state = (lambda: re.findall(r"\d+ objects.*", a.nacre("osd", "store", "stat", store))) if is_stopped else None
    succeeds = None if is_stopped and is_of(file, "groups") else False
    if a.run(store, "--file", path, succeeds=succeeds, state=state):
        a.nacre("osd", "store", "fsck", store)
