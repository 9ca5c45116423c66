"""The reading routes show what the commands have done, and say what they cannot read."""

import json

import pytest
from harness.cluster import Cluster
from harness.commands import Command
from harness.processes import wait_until

pytestmark = pytest.mark.soak("dashboard")


def known(client, path, **query):
    """The answer, once no part of it is unknown. An overloaded machine may need longer than a route waits."""

    def complete():
        answer = client.get(path, **query)
        return '"unknown":' not in json.dumps(answer) and not answer.get("problems") and answer

    return wait_until(f"{path} knows everything", complete)


def names(listing):
    return [row["image"] for row in listing["images"]]


@pytest.fixture(scope="module")
def cluster(dashboard):
    # The gateway has started without a key.
    dashboard.cluster.restart("nbd")
    return dashboard.cluster


@pytest.fixture(scope="module")
def reader(dashboard):
    return dashboard.add_user("reader", mon="allow r", osd="allow r class-read")


def test_graphs_of_a_new_cluster_are_not_empty(reader):
    wait_until("there is a sample", lambda: reader.get("/api/history")["samples"])
    for name, seconds in ("day", 86400), ("month", 30 * 86400):
        history = reader.get("/api/history", range=name)
        assert history["samples"] and history["seconds"] == seconds


def test_images_are_filtered_and_paged(cluster, reader):
    cluster.create_pool("list")
    cluster.rbd("namespace", "create", "list/team")
    for name in "b", "Ä <i>", "a", "team/c":
        cluster.rbd("create", "--size", "8M", f"list/{name}")
    assert names(known(reader, "/api/images", pool="list")) == ["list/a", "list/b", "list/Ä <i>", "list/team/c"]
    page = known(reader, "/api/images", pool="list", offset=1, limit=1)
    assert (page["total"], names(page), page["images"][0]["details"]["value"]["size"]) == (4, ["list/b"], 8 << 20)
    assert names(known(reader, "/api/images", filter="ä <")) == ["list/Ä <i>"]
    cluster.rbd("trash", "mv", "list/team/c")
    pool = known(reader, "/api/pool", name="list")
    assert [(row["pool"], row["name"]) for row in pool["trash"]["value"]] == [("list/team", "c")]
    assert pool["namespaces"]["value"] == ["team"]


def test_image_shows_its_user_and_only_visible_relatives(dashboard, cluster, reader):
    cluster.create_pool("clones")
    uri = cluster.create_image("rbd/gold")
    cluster.rbd("snap", "create", "rbd/gold@v1")
    cluster.rbd("clone", "rbd/gold@v1", "clones/vm")
    client = Command(cluster.workspace, "qemu-io").spawn("user", "-f", "raw", "-c", "sleep 600000", uri)
    users = wait_until("it has a user", lambda: known(reader, "/api/image", name="rbd/gold")["users"]["value"])
    assert users[0]["name"] == cluster.rbd.json("status", "rbd/gold")["watchers"][0]["name"]
    client.kill()
    gold, clone = (known(reader, "/api/image", name=name) for name in ("rbd/gold", "clones/vm"))
    assert gold["clones"]["value"] == [{"image": "clones/vm", "snapshot": "v1"}]
    assert clone["details"]["value"]["parent"] == {"image": "rbd/gold", "snapshot": "v1"}
    owner = dashboard.add_user("owner", mon="profile rbd", osd="profile rbd pool=rbd")
    assert known(owner, "/api/image", name="rbd/gold")["clones"]["value"] == [{"snapshot": "v1"}]
    tenant = dashboard.add_user("tenant", mon="profile rbd", osd="profile rbd pool=clones")
    assert known(tenant, "/api/image", name="clones/vm")["details"]["value"]["parent"] == {}
    cluster.rbd("trash", "mv", "clones/vm")
    assert known(reader, "/api/image", name="rbd/gold")["clones"]["value"][0]["is_trashed"]

    def loss():
        return " ".join(owner.get("/api/image/trash/preview", image="rbd/gold")["loss"])

    wait_until("the preview names what keeps the image", lambda: "while it has clones" in loss())


def test_unfinished_work_on_an_image_is_shown(cluster, reader):
    cluster.create_pool("work")
    cluster.create_image("work/vm")
    cluster.rbd("snap", "create", "work/vm@old")
    header = "rbd_header." + cluster.rbd.json("info", "work/vm")["id"]
    rados, value = cluster.nacre.extended("rados", "-p", "work"), cluster.path / "value"
    value.write_bytes(cluster.rbd.json("snap", "ls", "work/vm")[0]["id"].to_bytes(8, "little"))
    rados("setomapval", header, "nacre_rolling_back", "--input-file", value)
    assert "rolled back to 'old'" in known(reader, "/api/image", name="work/vm")["details"]["value"]["problem"]
    rados("rm", header)
    wait_until("the image is incomplete", lambda: reader.get("/api/image", name="work/vm")["is_incomplete"])
    cluster.rbd("rm", "work/vm")
    wait_until("the image is gone", lambda: reader.request("GET", "/api/image?name=work/vm").status == 404)


def test_last_backup_follows_the_target(dashboard, cluster, reader):
    def last():
        return [backup["name"] for backup in known(reader, "/api/image", name="rbd/db")["last_backups"]["value"]]

    backup = cluster.nacre.extended("backup")
    (cluster.path / "nas").mkdir()
    backup("target", "add", "nas", cluster.path / "nas")
    cluster.create_image("rbd/db")
    assert last() == []
    for _ in range(2):
        backup("create", "rbd/db", "--to", "nas")
    first, second = (row["name"] for row in backup.json("ls", "nas"))
    listed = known(dashboard.admin, "/api/backups", target="nas")["backups"]["value"]
    assert [row["name"] for row in listed["newest"]] == [second, first]
    older = known(dashboard.admin, "/api/backups", target="nas", offset=1, limit=1)["backups"]["value"]
    assert older == {"total": 2, "newest": listed["newest"][1:]}
    for name in second, first:
        assert last() == [name]
        backup("rm", "nas", "rbd/db", "--at", name)
    assert last() == []
    backup("schedule", "add", "52w", "--to", "nas", "--keep", 3, "--image", "rbd/db")
    cluster.rbd("snap", "schedule", "add", "52w", "--keep", 2, "--image", "rbd/db")
    schedules = known(reader, "/api/schedules")
    assert schedules["backups"]["value"] == backup.json("schedule", "status")
    assert schedules["snapshots"]["value"] == cluster.rbd.json("snap", "schedule", "status")


def test_s3_is_shown_without_secrets(dashboard, cluster, reader):
    assert known(dashboard.admin, "/api/s3")["users"]["value"] == []
    assert "s3" not in reader.get("/api/overview")["details"]["sections"]
    key = cluster.nacre.json("s3", "user", "create", "anna")
    s3 = known(reader, "/api/s3")
    assert s3["users"]["value"][0]["keys"] == [{"access_key": key["access_key"]}]
    assert key["secret_key"] not in json.dumps(s3)
    assert "s3" in reader.get("/api/overview")["details"]["sections"]


def test_file_system_without_a_server_has_no_figures(cluster, reader):
    def file_system():
        return reader.get("/api/files")["file_systems"][0]

    cluster.nacre("fs", "volume", "create", "home")
    assert file_system()["ranks"][0]["state"] == "failed" and "bytes" not in file_system()
    cluster.start_daemon("mds.a", "mds", "--name", "a")
    wait_until("the server is active", lambda: file_system()["ranks"][0]["state"] == "active")
    assert file_system()["clients"] == 0


def test_read_only_user_sees_the_lag_of_the_mirror(cluster, reader):
    peer = Cluster(cluster.workspace, monitors=1, is_encrypted=False)
    peer.start()
    for site, name in (cluster, "here"), (peer, "there"):
        site.create_pool("mirrored")
        site.rbd("mirror", "pool", "enable", "mirrored", "image", "--site-name", name)
    token = cluster.path / "token"
    token.write_text(cluster.rbd("mirror", "pool", "peer", "bootstrap", "create", "mirrored"))
    peer.rbd("mirror", "pool", "peer", "bootstrap", "import", "mirrored", token)
    cluster.create_image("mirrored/vm")
    cluster.rbd("mirror", "image", "enable", "mirrored/vm", "snapshot")

    def state():
        return known(reader, "/api/image", name="mirrored/vm")["mirror"]["value"]

    assert "lag_seconds" not in state()
    for site in cluster, peer:
        site.start_daemon("mirror", "mirror", "serve")
    wait_until("the copy is complete", lambda: "lag_seconds" in state() and state()["state"] == "up+replaying")
    assert names(known(reader, "/api/mirror")["pools"][0]["status"]["value"]) == ["mirrored/vm"]
    peer.stop()


def test_what_the_osds_do_not_answer_is_unknown(dashboard, cluster, reader):
    cluster.create_pool("away")
    cluster.create_image("away/vm")
    known(reader, "/api/images", pool="away")
    osds = [f"osd.{number}" for number in cluster.osds]
    cluster.stop(*osds)
    listing = reader.get("/api/images", pool="away")
    assert names(listing) == ["away/vm"] and "'away'" in listing["problems"][0]
    assert "unknown" in listing["images"][0]["details"]
    image = reader.get("/api/image", name="away/vm")
    assert all(list(image[part]) == ["unknown"] for part in ("details", "users", "clones", "last_backups", "mirror"))
    assert "unknown" in dashboard.admin.get("/api/image/trash/preview", image="away/vm")["loss"][0]
    wait_until("the OSD waits to be marked out", lambda: "out_in_seconds" in reader.get("/api/osd", id=0)["osd"])
    cluster.start_again(*osds)
    assert known(reader, "/api/image", name="away/vm")["users"] == {"value": []}
