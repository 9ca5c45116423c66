"""Steps that pass maps, keys and addresses through files."""

import uuid

from ...processes import wait_until
from .drawing import Deck
from .files import is_of

CLIENTS = ("client.ann", "client.bob")

deck = Deck()


def shown(a, *command):
    return lambda: a.nacre(*command)


@deck.add("osd getmap")
def get_map(a):
    path = a.files.destination()
    a.run("-o", path, succeeds=True, is_repeatable=True)
    a.files.adopt(path, "OSD map")
    a.nacre("osd", "balance", "--dry-run", "--map", path)


@deck.add("osd getcrushmap")
def get_crush_map(a):
    path = a.files.destination()
    a.run("-o", path, succeeds=True, is_repeatable=True)
    a.files.adopt(path, "CRUSH map")


@deck.add("crushtool", weight=3)
def edit_crush_map(a):
    """The cluster can use each result, as text or compiled."""
    source, file = a.files.source("CRUSH map", "osd getcrushmap")
    path = a.files.destination(source)
    edit = a.pick(
        ("-d", source),
        ("-i", source, "--reweight-item", f"osd.{a.pick(*a.cluster.osds)}", a.pick(0.5, 1, 2)),
        ("-i", source, "--set-choose-total-tries", a.pick(100, 200)),
    )
    if a.run(*edit, "-o", path, succeeds=is_of(file, "CRUSH map"), is_repeatable=True):
        a.files.adopt(path, "CRUSH map")


@deck.add("osd setcrushmap", weight=2)
def set_crush_map(a):
    def current():
        a.nacre("osd", "getcrushmap", "-o", "current.map")
        return a.nacre("crushtool", "-d", "current.map")

    path, file = a.files.source("CRUSH map", "osd getcrushmap")
    if a.run("-i", path, succeeds=is_of(file, "CRUSH map"), is_repeatable=True, state=current):
        assert current() == a.nacre("crushtool", "-d", path)


@deck.add("(new keyring)")
def new_keyring(a):
    client = a.pick(*CLIENTS)
    a.nacre.attempt("auth", "rm", client)
    a.nacre("auth", "get-or-create", client, "mon", a.pick("allow r", "profile rbd"))
    keyring = a.nacre("auth", "get", client, text=False)
    a.files.write(a.files.destination(), "keyring", keyring, client)


@deck.add("auth import", weight=2)
def import_keys(a):
    path, file = a.files.source("keyring", "(new keyring)")
    if a.run("-i", path, succeeds=is_of(file, "keyring"), is_repeatable=True, state=shown(a, "auth", "ls")):
        assert a.nacre("auth", "get", file.meaning, text=False) == file.data


@deck.add("auth enable")
def enable_keys(a):
    """The cluster needs keys already."""
    before = a.nacre("auth", "ls")
    a.run("--keyring", a.cluster.keyring)
    assert a.nacre("auth", "ls") == before


@deck.add("(new disk key)")
def new_disk_key(a):
    line = f"{uuid.UUID(int=a.random.getrandbits(128), version=4)} {a.random.randbytes(32).hex()}"
    a.files.write(a.files.destination(), "disk keys", f"{line} disk\n".encode(), line)


@deck.add("disk key import")
def import_disk_keys(a):
    path, file = a.files.source("disk keys", "(new disk key)")
    keys = shown(a, "disk", "key", "export")
    if a.run("-i", path, succeeds=is_of(file, "disk keys"), is_repeatable=True, state=keys):
        assert file.meaning in keys()


@deck.add("(new URL)")
def new_url(a):
    a.files.write(a.files.destination(), "URL", a.receiver.file.read_bytes())


@deck.add("webhook set")
def set_webhook(a):
    path, file = a.files.source("URL", "(new URL)")
    if a.run("-i", path, *a.pick((), ("--type", "ntfy")), succeeds=is_of(file, "URL"), is_repeatable=True):
        before = len(a.receiver.calls)
        a.nacre("webhook", "test")
        wait_until("the webhook is called", lambda: len(a.receiver.calls) > before)


@deck.add("webhook rm", "webhook status", "webhook test")
def use_webhook(a):
    """There may be no receiver."""
    a.run()


@deck.add("csi manifest")
def print_manifest(a):
    """Pods cannot reach a cluster on loopback."""
    a.run("--pool", a.pick("vms", "none"), succeeds=False, state=shown(a, "auth", "ls"))


@deck.add("watch", "top", "rbd perf image iotop")
def watch(a):
    a.run_until_stopped()
