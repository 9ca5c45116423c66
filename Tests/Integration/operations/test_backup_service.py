"""Backup targets and schedules, and the service that runs them."""

import errno
import json
import os
import re
import tarfile
import time

import pytest
from harness.processes import wait_until
from harness.s3 import S3Gateway
from harness.single_host import SingleHost
from harness.web import request

MIB = 1 << 20


def in_a_moment():
    """The arguments of a daily schedule whose first run is due in 15 seconds. It must be added before that."""
    return "1d", time.strftime("%H:%M:%S", time.gmtime(time.time() + 15))


def add_directory(nacre, workspace, name, *options):
    (workspace / name).mkdir()
    return nacre("backup", "target", "add", name, workspace / name, *options)


def import_image(nacre, workspace, name, size=MIB):
    data = os.urandom(size)
    (workspace / "source").write_bytes(data)
    nacre("rbd", "import", "--no-progress", "source", name)
    return data


def exported(nacre, workspace, target, image):
    (workspace / "export").unlink(missing_ok=True)
    nacre("backup", "export", target, image, "export")
    return (workspace / "export").read_bytes()


def scheduled(nacre, target, image):
    return sorted(set(re.findall(r"auto-[\w-]+", nacre("backup", "ls", target, image))))


def status(nacre, *options):
    return nacre.json("backup", "schedule", "status", *options)[0]


def details(nacre, check):
    found = nacre.json("health", "detail")["checks"].get(check, {"detail": []})
    return [detail["message"] for detail in found["detail"]]


@pytest.mark.long
def test_up_runs_a_schedule_with_its_own_key_despite_a_missing_and_a_hung_share(workspace):
    host = SingleHost(workspace)
    host.up()
    nacre = host.nacre
    host.env["NACRE_KEYRING"] = workspace / "data/keyring"
    nacre("auth", "enable", "--keyring", host.env["NACRE_KEYRING"])
    host.process.stop()
    host.up()
    data = {name: import_image(nacre, workspace, name) for name in ("alone", "db", "log")}
    nacre("rbd", "group", "create", "both")
    for name in "db", "log":
        nacre("rbd", "group", "image", "add", "both", name)
    add_directory(nacre, workspace, "nas", "--encrypt")
    add_directory(nacre, workspace, "gone")
    (workspace / "gone").rename(workspace / "unmounted")
    (workspace / "gone").mkdir()
    add_directory(nacre, workspace, "hung")
    # Reading a pipe without a writer blocks, as a dead NFS server does.
    (workspace / "hung/nacre-backups").unlink()
    os.mkfifo(workspace / "hung/nacre-backups")
    assert "client.backup" not in nacre("auth", "ls")

    times = in_a_moment()
    nacre("backup", "schedule", "add", *times, "--keep", 1, "--image", "db", "--to", "hung")
    for subject in ("--pool", "rbd", "--to", "nas"), ("--group", "both", "--to", "nas"):
        nacre("backup", "schedule", "add", *times, "--keep", "7d", *subject)
    nacre("backup", "schedule", "add", *times, "--keep", 1, "--image", "alone", "--to", "gone")
    wait_until(
        "both schedules have run",
        lambda: [row["done"] for row in nacre.json("backup", "schedule", "status", "--to", "nas")] == [1, 1],
    )
    for name, content in data.items():
        assert [each.endswith("-group") for each in scheduled(nacre, "nas", name)] == [name != "alone"]
        assert exported(nacre, workspace, "nas", name) == content
    assert "caps: [mon] profile backup" in nacre("auth", "ls") and "client.mirror" not in nacre("auth", "ls")

    assert wait_until("the share is missed", lambda: details(nacre, "BACKUP_TARGET_AWAY"))[0].startswith("gone from ")
    assert list((workspace / "gone").iterdir()) == []
    assert status(nacre, "--to", "gone")["waiting"] == 1

    def metrics():
        return request(f"http://{host.metrics}/metrics")[1]

    wait_until("all ages are exported", lambda: metrics().count("nacre_backup_age_seconds{image=") == 3)
    assert re.search(r'^nacre_backup_age_seconds{image="rbd/db",target="nas"} \d\d?$', metrics(), re.MULTILINE)
    assert int(re.findall(r'nacre_backup_sent_bytes_total{target="nas",.*} (\d+)', metrics())[0]) >= 3 * MIB

    assert "schedule" in nacre.error("backup", "target", "rm", "gone", status=errno.EBUSY)
    nacre("backup", "schedule", "rm", "--image", "alone")
    nacre("backup", "schedule", "rm", "--image", "db", "--to", "hung")
    nacre("rbd", "group", "rm", "both")
    assert "no longer exists" in status(nacre, "--group", "both")["problems"][0]
    nacre("backup", "schedule", "rm", "--group", "both")
    nacre("backup", "target", "rm", "gone")
    wait_until("the cluster is healthy", lambda: nacre.json("health")["status"] == "HEALTH_OK")
    host.process.stop()


@pytest.mark.long
def test_secrets_of_a_target_reach_only_administrators_and_the_service(own_cluster, workspace):
    cluster = own_cluster()
    cluster.enable_auth()
    nacre, target = cluster.nacre, cluster.nacre.extended("backup", "target")
    gateway = S3Gateway(cluster)
    gateway.client().create_bucket(Bucket="backups")
    (workspace / "keys.json").write_text(json.dumps(gateway.key))
    access, secret = gateway.key["access_key"], gateway.key["secret_key"]
    (workspace / "keys.ini").write_text(f"\ufeff[default]\r\naccess_key = {access}\r\nsecret_key = {secret}\r\n")
    (workspace / "wrong").write_text(f"{access}:{secret[::-1]}")
    place = ("s3://backups/site", "--endpoint", gateway.url, "--credentials")

    target.error("add", "offsite", *place, "wrong")
    assert "not a name" in target.error("add", "off/site", *place, "keys.json", status=errno.EINVAL)
    assert target.json("ls") == []
    (workspace / "key").write_text(target("add", "offsite", *place, "keys.json", "--encrypt"))
    [key] = re.findall("[0-9a-f]{64}", (workspace / "key").read_text())
    assert "exists" in target.error("add", "offsite", *place, "keys.json", "--encrypt", status=errno.EEXIST)
    target.error("set", "offsite", "--credentials", "wrong")
    target("set", "offsite", "--credentials", "keys.ini", "--rate-limit", "50M")
    assert target.json("ls")[0].items() >= {"name": "offsite", "encrypted": True, "rate_limit": 50 * MIB}.items()
    data = import_image(nacre, workspace, "disk")

    def identity(name, profile):
        nacre("auth", "get-or-create", f"client.{name}", "mon", profile, "osd", "profile rbd", "-o", name)
        return "--id", name, "--keyring", name

    vms, service = identity("vms", "profile rbd"), identity("service", "profile backup")
    nacre.error("backup", "ls", "offsite", *vms, status=errno.EACCES)
    nacre.error("backup", "serve", *vms, status=errno.EACCES)
    schedule = ("backup", "schedule", "add", "--image", "disk", "--to", "offsite", "--keep", 1)
    for other in vms, service:
        target.error("set", "offsite", "--rate-limit", "none", *other, status=errno.EACCES)
        target.error("rm", "offsite", "--yes-i-really-mean-it", *other, status=errno.EACCES)
        nacre.error(*schedule, "1d", *other, status=errno.EACCES)
    nacre(*schedule, *in_a_moment())
    cluster.start_daemon("backup", "backup", "serve", *service)
    wait_until("the backup is made", lambda: status(nacre)["done"])

    nacre("report", "--bundle", "bundle.tar.gz")
    with tarfile.open(workspace / "bundle.tar.gz") as archive:
        texts = [archive.extractfile(each).read().decode() for each in archive if each.isfile()]
    assert [text for text in texts if text.startswith("$ nacre backup schedule status") and "offsite" in text]
    texts += [nacre("report"), nacre("log", "last", 500, "debug", "*"), target("ls"), str(target.json("ls"))]
    texts += [daemon.output for daemon in cluster.daemons.values()]
    assert sum("offsite" in text for text in texts) > 4
    assert not [each for each in (secret, key) for text in texts if each in text]

    nacre("backup", "schedule", "rm", "--image", "disk")
    assert "key" in target.error("rm", "offsite", status=errno.EPERM)
    target("rm", "offsite", "--yes-i-really-mean-it")
    target.error("add", "again", *place, "keys.ini", "--encrypt")
    target("add", "again", *place, "keys.ini", "--key-file", "key", "--read-only")
    assert exported(nacre, workspace, "again", "disk") == data


@pytest.mark.soak("backups")
@pytest.mark.timeout(900)
def test_second_service_takes_over_from_a_killed_one_and_keeps_the_newest(own_cluster, workspace):
    cluster = own_cluster()
    nacre = cluster.nacre
    data = import_image(nacre, workspace, "disk", 32 * MIB)
    add_directory(nacre, workspace, "nas")
    import_image(nacre, workspace, "other")
    nacre("backup", "create", "other", "--to", "nas")
    nacre("backup", "target", "set", "nas", "--rate-limit", "512K")
    nacre("backup", "schedule", "add", "1m", "--pool", "rbd", "--to", "nas", "--keep", 2)
    cluster.start_daemon("first", "backup", "serve", "--instance", "first")
    wait_until("the first service works", lambda: status(nacre)["running"], 90)
    cluster.kill("first")
    nacre("backup", "target", "set", "nas", "--rate-limit", "none")
    second = cluster.start_daemon("second", "backup", "serve", "--instance", "second")

    wait_until("the second service takes over", lambda: "backed up rbd/disk" in second.output, 200)
    assert exported(nacre, workspace, "nas", "disk") == data
    [oldest] = scheduled(nacre, "nas", "disk")
    wait_until("the oldest backup is removed", lambda: f"{oldest} of rbd/disk" in second.output, 200)
    assert len(scheduled(nacre, "nas", "disk")) == 2 and oldest not in scheduled(nacre, "nas", "disk")
    assert exported(nacre, workspace, "nas", "disk") == data
    cluster.stop("second")
    assert len(nacre.json("backup", "ls", "nas", "other")) == len(scheduled(nacre, "nas", "other")) + 1
    nacre("backup", "verify", "nas")
