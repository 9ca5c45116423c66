"""The API's changes run the commands, as jobs that the cluster's log records."""

import contextlib
import functools
import os
import shlex
from pathlib import Path

import pytest
from harness.dashboard import attempt, change, ended
from harness.processes import wait_until

soak = pytest.mark.soak("dashboard")


def outcomes(cluster, command):
    lines = cluster.nacre.json("log", "last", 500, "info", "audit")
    return [(line["user"], line["message"].split("': ", 1)[1]) for line in lines if command in line["message"]]


def processes(argument):
    """The directories in /proc of the processes with this argument."""
    found = []
    for path in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if argument.encode() in (path / "cmdline").read_bytes().split(b"\0"):
                found.append(path)
    return found


@pytest.fixture(scope="module")
def cluster(dashboard):
    dashboard.cluster.create_pool("vms")
    dashboard.add_user("anna", mon="profile rbd", osd="profile rbd pool=vms")
    return dashboard.cluster


@pytest.fixture
def anna(dashboard, cluster):
    return dashboard.login("anna")


@pytest.fixture
def admin(dashboard):
    return dashboard.login("admin")


@pytest.fixture
def blocked(cluster, anna):
    """An image, and the running job that creates it. The job waits until the OSDs are unpaused."""
    image = f"vms/{os.urandom(8).hex()}"
    cluster.nacre("osd", "pause")
    response = anna.request("POST", "/api/image/create", {"image": image, "size": "8M"})
    assert response.status == 202, response.body
    wait_until("the command runs", lambda: processes(image))
    yield image, response.json
    cluster.nacre("osd", "unpause")


def test_shown_command_does_the_same(cluster, anna):
    name = "-it's $(a) <b>é"
    fields = {"image": f"vms/{name}", "size": "8M"}
    assert anna.get("/api/image/create/preview")["command"] == "nacre rbd create IMAGE --size=SIZE"
    command = anna.get("/api/image/create/preview", **fields)["command"]
    assert change(anna, "image/create", **fields)["command"] == command
    assert outcomes(cluster, command) == [("anna", "started"), ("anna", "finished")]
    assert cluster.rbd.json("info", fields["image"])["size"] == 8 << 20
    refusal = cluster.nacre.error(*shlex.split(command)[1:])
    assert attempt(anna, "image/create", **fields)["error"] in refusal

    assert "confirm with" in attempt(anna, "image/trash", image=fields["image"], confirm="other")["error"]
    assert name in cluster.rbd.json("ls", "vms")


def test_command_has_only_the_rights_of_its_user(dashboard, cluster):
    """This key may write somewhere in the pool, so only the OSDs can refuse it."""
    ben = dashboard.add_user("ben", mon="profile rbd", osd="allow rwx pool=vms object_prefix notes")
    assert "error" in attempt(ben, "image/create", image="vms/denied", size="8M")
    assert [job["state"] for job in ben.get("/api/jobs")["jobs"]] == ["failed"]
    assert "denied" not in cluster.rbd.json("ls", "vms")


@pytest.mark.parametrize("kill", [True, pytest.param(False, marks=soak)])
def test_restart_reports_the_interrupted_job(dashboard, cluster, blocked, kill):
    image, job = blocked
    cluster.restart("mon.a", kill=kill)
    wait_until("the command ends", lambda: not processes(image))
    anna = dashboard.login("anna")
    assert "interrupted" in anna.get("/api/job", id=job["id"])["error"]
    wait_until("the failure is logged", lambda: "failed: interrupted" in outcomes(cluster, image)[-1][1])
    cluster.nacre("osd", "unpause")
    change(anna, "image/create", image=image, size="8M")


@soak
def test_job_hides_its_key_and_outlives_its_session(dashboard, cluster, anna, blocked):
    image, job = blocked
    (process,) = processes(image)
    visible = (process / "cmdline").read_text() + (process / "environ").read_text()
    assert cluster.nacre("auth", "get-key", "client.anna").strip() not in visible
    assert "NACRE_" not in visible
    assert anna.request("DELETE", "/api/session").status == 200
    cluster.nacre("osd", "unpause")
    assert ended(dashboard.login("anna"), job)["state"] == "done"


@soak
def test_cancelled_job_ends_its_process_and_is_logged(dashboard, cluster, admin, blocked):
    image, job = blocked
    other = dashboard.add_user("carl", mon="profile rbd", osd="profile rbd pool=vms")
    assert other.request("POST", "/api/job/cancel", {"id": job["id"]}).status == 404
    assert admin.request("POST", "/api/job/cancel", {"id": job["id"]}).status == 200
    assert "interrupted by user 'admin'" in ended(admin, job)["error"]
    assert "'admin'" in outcomes(cluster, image)[-1][1]
    assert not processes(image)
    assert admin.request("POST", "/api/job/cancel", {"id": job["id"]}).status == 409


@soak
def test_images_are_changed_in_a_namespace(cluster, anna):
    cluster.rbd("namespace", "create", "vms/team")
    at = {"image": "vms/team/help", "snapshot": "--help"}
    change(anna, "image/create", image=at["image"], size="8M")
    change(anna, "snapshot/create", **at)
    change(anna, "image/grow", image=at["image"], size="1G")
    assert "error" in attempt(anna, "image/grow", image=at["image"], size="4M")
    assert cluster.rbd.json("info", at["image"])["size"] == 1 << 30
    change(anna, "snapshot/rollback", **at, confirm="help")
    assert cluster.rbd.json("info", at["image"])["size"] == 8 << 20
    change(anna, "snapshot/clone", **at, destination="vms/clone")
    assert change(anna, "image/flatten", image="vms/clone")["output"] == ""
    assert "parent" not in cluster.rbd.json("info", "vms/clone")
    change(anna, "image/remove", image="vms/clone", confirm="clone")
    assert "clone" not in cluster.rbd.json("ls", "vms")
    change(anna, "snapshot/remove", **at, confirm="--help")
    cluster.rbd("snap", "create", "vms/team/help@last")
    assert (
        "Lost: snapshot 'vms/team/help@last'" in anna.get("/api/snapshot/purge/preview", image=at["image"])["loss"][0]
    )
    change(anna, "snapshot/purge", image=at["image"], confirm="help")
    change(anna, "image/trash", image=at["image"], confirm="help")
    (entry,) = cluster.rbd.json("trash", "ls", "vms/team")
    change(anna, "trash/restore", pool="vms/team", id=entry["id"], name="-back")
    change(anna, "image/trash", image="vms/team/-back", confirm="-back")
    change(anna, "trash/remove", pool="vms/team", id=entry["id"], confirm=entry["id"])
    cluster.rbd("namespace", "rm", "vms/team")


@soak
def test_backups_are_restored_and_schedules_edited(cluster, admin):
    cluster.nacre("backup", "target", "add", "help", cluster.path / "target")
    cluster.create_image("vms/saved", "8M")
    cluster.rbd("bench", "--io-type", "write", "--io-total", "64K", "vms/saved")
    change(admin, "backup/create", image="vms/saved", target="help")
    change(admin, "backup/restore", image="vms/saved", target="help", destination="vms/restored")
    assert cluster.content("vms/restored") == cluster.content("vms/saved")
    preview = functools.partial(admin.get, "/api/backup/restore/preview", target="help")
    cluster.create_image("vms/huge", "100T")
    assert "needs up to 100 TiB" in preview(image="vms/huge")["loss"][0]
    assert "can still store" in preview(image="vms/gone")["loss"][0]
    wait_until("the free space is known", lambda: preview(image="vms/saved")["loss"] == [])

    times, image = {"interval": "1d", "start": "02:00:00+00:00"}, {"pool": "vms", "image": "saved"}
    for kind, verb, command, subject, settings in [
        ("snapshot", "set", "rbd snap", image, times | {"keep": "7d,4w"}),
        ("backup", "set", "backup", image | {"target": "help"}, times | {"keep": "3", "verify": "4w"}),
        ("trash", "add", "rbd trash purge", times | {"pool": "vms"}, {}),
    ]:
        listing = (*command.split(), "schedule", "ls", "--pool", "vms")
        change(admin, f"schedule/{kind}/{verb}", **subject, **settings, confirm=subject.get("image", "vms"))
        (first,) = cluster.nacre.json(*listing)
        if settings:
            edited = subject | settings | {"keep": "2"}
            loss = admin.get(f"/api/schedule/{kind}/set/preview", **edited)["loss"]
            assert f"keeps {settings['keep']}." in " ".join(loss)
            change(admin, f"schedule/{kind}/set", **edited, confirm="saved")
            assert cluster.nacre.json(*listing) == [first | {"keep": "2"}]
            change(admin, f"schedule/{kind}/set", **edited | {"interval": "2d"}, confirm="saved")
            assert [each["interval"] for each in cluster.nacre.json(*listing)] == ["2d"]
        change(admin, f"schedule/{kind}/remove", **subject)
        assert not cluster.nacre.json(*listing)


@soak
def test_s3_secrets_are_not_kept(cluster, admin):
    first = change(admin, "s3/user/create", user="help", display_name="The help desk")["result"]
    second = change(admin, "s3/key/create", user="help", bucket="photos")["result"]
    assert cluster.nacre.json("s3", "user", "info", "help")["keys"] == [first, second]
    kept = (cluster.path / "mon.a/maps/jobs.json").read_text() + cluster.nacre("log", "last", 500, "info", "audit")
    assert first["secret_key"] not in kept + str(admin.get("/api/jobs"))
    change(admin, "s3/key/remove", user="help", access_key=first["access_key"], confirm="help")
    assert cluster.nacre.json("s3", "user", "info", "help")["keys"] == [second]
    change(admin, "s3/user/remove", user="help", confirm="help")
    assert cluster.nacre.json("s3", "user", "ls") == []


@soak
def test_pools_and_hosts_are_changed_after_a_preview(cluster, admin):
    assert "exists" in attempt(admin, "pool/create", pool="vms", copies=2)["error"]
    change(admin, "pool/create", pool="help", copies=2)
    change(admin, "pool/quota", pool="help", limit="max_bytes", value="1G")
    assert cluster.nacre.json("osd", "pool", "get-quota", "help")["quota_max_bytes"] == 1 << 30
    (host,) = [each["host"] for each in cluster.nacre.json("host", "ls") if each["osds"]]
    assert admin.get("/api/host/drain/preview", host=host)["refusal"] in cluster.nacre.error("host", "drain", host)
    cluster.create_image("vms/counted", "8M")
    quota = functools.partial(admin.get, "/api/pool/quota/preview", pool="vms", limit="max_objects")
    wait_until("the pool's objects are counted", lambda: quota(value="1")["loss"])
    assert quota(value="0")["loss"] == quota(value="9999")["loss"] == []
    assert "Do not stop" in admin.get("/api/maintenance/start/preview", host=host)["loss"][0]
    change(admin, "maintenance/start", host=host)
    change(admin, "health/mute", code="OSD_FLAGS", duration="1h")
    assert cluster.health_checks()["OSD_FLAGS"]["muted"]
    change(admin, "health/unmute", code="OSD_FLAGS")
    change(admin, "maintenance/end", host=host)
    assert "OSD_FLAGS" not in cluster.health_checks()
    assert attempt(admin, "host/drain", host=host, confirm=host)["error"] in cluster.nacre.error("host", "drain", host)
    for route, fields in [("osd/in", {"id": 0}), ("host/undrain", {"host": host})]:
        change(admin, "osd/out", id=0)
        assert cluster.nacre.json("osd", "stat")["num_in_osds"] == len(cluster.osds) - 1
        change(admin, route, **fields)
        assert cluster.nacre.json("osd", "stat")["num_in_osds"] == len(cluster.osds)
