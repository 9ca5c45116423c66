"""`nacre mon rebuild` and `nacre mon backup`, with separate daemons. drills/test_lost_monitors.py has several hosts."""

import errno
import shutil

import pytest
from harness.disks import MIB, assert_same, random_bytes
from harness.processes import wait_until

SURE = "--yes-i-really-mean-it"
SIZE = 6 * MIB


def rebuild_monitor(cluster, *options):
    osds = [word for number in cluster.osds for word in ("--osd", cluster.path / f"osd.{number}")]
    location = ("--data", cluster.path / "mon.a", "--listen", cluster.monitors["a"])
    return cluster.nacre("mon", "rebuild", *location, *osds, *options, SURE)


@pytest.mark.long
def test_monitor_that_was_only_cut_off_is_refused_and_its_clients_are_fenced(own_cluster, workspace):
    cluster = own_cluster(monitors=1, encrypted=False)
    data = random_bytes(SIZE, "kept")
    cluster.create_image("rbd/kept", f"{SIZE // MIB}M")
    cluster.write_image("rbd/kept", data)
    elsewhere = ("--data", workspace / "new", "--listen", cluster.monitors["a"], "--osd", cluster.path / "osd.0")
    assert "still answer" in cluster.nacre.error("mon", "rebuild", *elsewhere, SURE, status=errno.EBUSY)

    # The OSDs and the gateway outlive the monitor.
    cluster.kill("mon.a")
    shutil.move(cluster.path / "mon.a", workspace / "old")
    rebuild_monitor(cluster)
    cluster.start_monitor()
    for number in cluster.osds:
        osd = cluster.daemons[f"osd.{number}"]
        assert osd.wait() != 0 and "the monitors were rebuilt" in osd.output
    cluster.start_osds()
    wait_until("the gateway is refused", lambda: "is fenced" in cluster.daemons["mon.a"].output)
    cluster.restart("nbd", kill=True)
    assert_same(cluster.read_image("rbd/kept"), data)

    # The old monitor is a quorum by itself, and the only one that the OSDs can reach.
    cluster.kill()
    shutil.move(cluster.path / "mon.a", workspace / "rebuilt")
    shutil.move(workspace / "old", cluster.path / "mon.a")
    cluster.start_monitor()
    cluster.start_osd(0, wait=False).wait_for_output("it is refused, because the monitors were rebuilt")
    wait_until("the old monitor stops serving", lambda: not cluster.nacre.succeeds("health"))
    cluster.kill()
    shutil.rmtree(cluster.path / "mon.a")
    shutil.move(workspace / "rebuilt", cluster.path / "mon.a")
    cluster.start_again()
    assert_same(cluster.read_image("rbd/kept"), data)
    cluster.wait_until_healthy()


@pytest.mark.long
def test_rebuild_from_old_maps_loses_no_pool_and_can_be_repeated(own_cluster, workspace):
    cluster = own_cluster(monitors=1, encrypted=False)
    cluster.stop("osd.2")
    cluster.create_pool("late")
    data = random_bytes(SIZE, "late")
    cluster.create_image("late/disk", f"{SIZE // MIB}M")
    cluster.write_image("late/disk", data)
    cluster.kill()
    shutil.rmtree(cluster.path / "mon.a")
    location = ("--data", cluster.path / "mon.a", "--listen", cluster.monitors["a"])
    assert "Pools: rbd." in cluster.nacre("mon", "rebuild", *location, "--osd", cluster.path / "osd.2", SURE)
    cluster.start_monitor()
    cluster.start_osd(2)
    osd = cluster.start_osd(0, wait=False)
    assert osd.wait() != 0 and "Its data is kept" in osd.output

    cluster.kill()
    shutil.rmtree(cluster.path / "mon.a")
    cluster.nacre("mon", "rebuild", *location, "--osd", cluster.path / "osd.0", SURE)
    cluster.start_again()
    assert_same(cluster.read_image("late/disk"), data)
    cluster.wait_until_healthy()


@pytest.mark.long
def test_older_copy_with_new_epochs_does_not_replace_the_maps_of_osds(own_cluster, workspace):
    cluster = own_cluster(monitors=1, encrypted=False)
    cluster.stop("mon.a")
    shutil.copytree(cluster.path / "mon.a", workspace / "copy")
    cluster.start_monitor()
    cluster.create_pool("late")
    data = random_bytes(SIZE, "late")
    cluster.create_image("late/disk", f"{SIZE // MIB}M")
    cluster.write_image("late/disk", data)
    cluster.stop("nbd", *(f"osd.{number}" for number in cluster.osds))
    newest = cluster.nacre.json("osd", "stat")["epoch"]
    cluster.kill()

    shutil.rmtree(cluster.path / "mon.a")
    shutil.move(workspace / "copy", cluster.path / "mon.a")
    cluster.start_monitor()
    while cluster.nacre.json("osd", "stat")["epoch"] <= newest:
        cluster.nacre("osd", "set", "noscrub")
        cluster.nacre("osd", "unset", "noscrub")
    cluster.start_osds(wait=False)
    assert all(cluster.daemons[f"osd.{number}"].wait() != 0 for number in cluster.osds)

    cluster.kill()
    shutil.rmtree(cluster.path / "mon.a")
    assert "Pools: rbd, late." in rebuild_monitor(cluster)
    cluster.start_again()
    assert_same(cluster.read_image("late/disk"), data)


@pytest.mark.long
def test_scheduled_backup_restores_the_keys(own_cluster, workspace):
    cluster = own_cluster(monitors=1, encrypted=False)
    cluster.enable_auth()
    key = cluster.nacre("auth", "get-or-create-key", "client.vms", "mon", "profile rbd")
    cluster.nacre("backup", "target", "add", "nas", workspace / "nas")
    folder = workspace / "nas" / "monitors" / cluster.nacre("fsid").strip()
    folder.mkdir(parents=True)
    for day in 1, 2, 3:
        (folder / f"2020010{day}T000000Z.backup").write_text("old")
    backup = cluster.nacre.extended("mon", "backup")
    assert "--keep" in backup.error("schedule", "nas", "1d", "--keep", 0, "--key-file", "key", status=errno.EINVAL)
    backup("schedule", "nas", "1d", "--keep", 2, "--key-file", "key")
    assert "is not a backup" in backup.error("-o", "key", "--key-file", "key", status=errno.EEXIST)
    assert [(each["target"], each.get("key")) for each in backup.json("schedules")] == [("nas", None)]

    keyring = workspace / "service.keyring"
    cluster.nacre("auth", "get-or-create", "client.b", "mon", "profile backup", "osd", "profile rbd", "-o", keyring)
    as_service = ("--id", "b", "--keyring", keyring)
    backup.error("-o", "stolen", "--key-file", "key", *as_service, status=errno.EACCES)
    cluster.start_daemon("backup", "backup", "serve", *as_service)
    wait_until("the oldest files are replaced", lambda: len(list(folder.iterdir())) == 2)
    assert "mon backup unschedule" in cluster.nacre.error("backup", "target", "rm", "nas", status=errno.EBUSY)
    backup("unschedule", "nas")
    cluster.nacre("backup", "target", "rm", "nas")

    cluster.kill()
    shutil.rmtree(cluster.path / "mon.a")
    newest = max(folder.iterdir())
    (workspace / "wrong").write_text("0" * 64)
    error = cluster.nacre.error("mon", "rebuild", "--data", "new", "--backup", newest, "--key-file", "wrong")
    assert "another key" in error
    cluster.keyring.unlink()
    rebuild_monitor(cluster, "--backup", newest, "--key-file", "key", "--keyring", cluster.keyring)
    cluster.start_monitor()
    cluster.start_osds()
    assert cluster.nacre("auth", "print-key", "client.vms").strip() == key.strip()
