"""The commands of docs/operate/disaster-recovery.md."""

import json
import time

import pytest
from harness.commands import Command
from harness.disks import MIB, assert_same, random_bytes
from harness.manual import Page, Shells
from harness.processes import wait_until
from harness.qemu import BootSectorMachine
from harness.s3 import S3Gateway
from harness.sites import Sites, wait_for_copy

BACKUPS = ["Make backups", "Restore in an empty cluster"]
MIRROR = ["Set up a mirror", "Add a witness", "Fail over", "Fail back"]


def blocks_of(titles, values):
    """The code blocks of these sections. A test takes them in turn, and the two tests cover the page."""
    page = Page("operate/disaster-recovery.md", values)
    assert list(page.sections) == ["", *BACKUPS, *MIRROR] and not page.blocks("")
    return page.blocks(*titles)


@pytest.mark.long
def test_backups_are_restored_in_an_empty_cluster(own_cluster, workspace):
    offsite, old = own_cluster(encrypted=False), own_cluster(encrypted=False)
    gateway = S3Gateway(offsite)
    gateway.client().create_bucket(Bucket="backups")
    (workspace / "s3.keys").write_text(json.dumps(gateway.key))
    old.create_pool("vms")
    (workspace / "disk").write_bytes(data := random_bytes(3 * MIB))
    old.rbd("import", "--no-progress", "disk", "vms/db")
    shells, blocks = Shells(), blocks_of(BACKUPS, {"https://s3.example.org": gateway.url})
    shells.add("old", Command(workspace), old.env)
    shells.run(blocks.pop(0))

    old.kill()
    new = own_cluster(encrypted=False)
    shells.add("new", Command(workspace), new.env)
    shells.run(blocks.pop(0))
    assert_same(new.content("vms/db"), data)
    new.stop()
    shells.add("any", Command(workspace), old.env)
    shells.run(blocks.pop(0))
    assert_same((workspace / "db.raw").read_bytes(), data)
    assert not blocks


def boot(site, workspace):
    """Runs a machine on `vms/db` for a while."""
    socket = workspace / f"{site.name}.vhost"
    listeners = ("--listen", "127.0.0.1:10810", "--metrics-listen", "none", "--vhost-user", f"{socket}=vms/db")
    gateway = site.nacre.spawn(f"{site.name}-vhost", "nbd", *listeners)
    gateway.wait_for_output("^ready")
    (workspace / "debug-console").unlink(missing_ok=True)
    machine = BootSectorMachine(workspace, socket, processors=1)
    machine.wait_for_progress()
    return machine, gateway


@pytest.mark.soak("backups")
def test_machine_boots_at_the_second_site_and_returns(workspace, hosts):
    sites = Sites(workspace, hosts)
    a, b, witness, image = sites.a, sites.b, sites.witness, "vms/db"
    shells, blocks = Shells(), blocks_of(MIRROR, {"192.0.2.3": witness.address})
    shells.add("w", witness.run)
    for prompt, site in ("a", a), ("b", b):
        site.up()
        site.create_pool("vms")
        shells.add(prompt, site.host.run, site.nacre.env)
    a.rbd("create", "--size", "4M", image)
    BootSectorMachine.install(workspace, a.uri(image))

    setup = blocks.pop(0)
    shells.run(setup[:2])
    wait_until("the image is mirrored", lambda: a.status(image)["snapshots"])
    shells.run(blocks.pop(0))
    shells.run(setup[2:])
    start, *enrolment = blocks.pop(0)
    witness.process = shells.spawn("witness", start)
    witness.wait_until_ready()
    shells.run(enrolment)
    shells.run(blocks.pop(0))
    wait_until("site a asks for votes again", lambda: not a.mirror.json("pool", "info", "vms")["resumed"])

    machine, gateway = boot(a, workspace)
    booted = time.time()
    wait_until(
        "the schedule has sent a later state", lambda: b.progress(image).get("local_snapshot_timestamp", 0) > booted
    )
    a.host.process.kill()
    gateway.kill()
    machine.process.kill()
    shells.run(blocks.pop(0))
    assert any(b.content(image)[3 * 512 : 4 * 512]), "the machine's writes are missing"
    machine, gateway = boot(b, workspace)
    machine.finish()
    gateway.stop()

    a.up()
    wait_until("health reports the split", lambda: a.health("MIRROR_SPLIT", image))
    shells.run(blocks.pop(0))
    wait_for_copy(b, image)
    b.write(image, MIB, b"the last write")
    last = b.content(image)
    shells.run(blocks.pop(0))
    a.check(image, last)
    assert a.is_primary(image)

    a.host.process.kill()
    shells.run(blocks.pop(0))
    assert b.mirror.json("pool", "info", "vms")["peers"] == []
    assert not blocks
