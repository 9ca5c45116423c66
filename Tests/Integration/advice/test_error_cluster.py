"""The advice in errors about pools, placement, keys and file systems leads out."""

import itertools
import json
import re
import string
import uuid

import pytest
from harness.ceph import CephClients, admit
from harness.cluster import Cluster
from harness.commands import Command
from harness.error_advice import Case, follow, printed, recommended
from harness.files import FileSystem
from harness.s3 import S3Gateway
from harness.workspace import NACRE, Workspace

pytestmark = pytest.mark.soak("advice")

CREATE = "osd pool create {name} 1"
DELETE = "osd pool delete {name} {name} --yes-i-really-really-mean-it"
RULE = "osd crush rule create-replicated {name} default osd"
PROFILE = "osd erasure-code-profile set {name} k=2 m=1 crush-failure-domain=osd"
ERASURE_POOL = "osd pool create {name} 1 1 erasure {name}"
KEY = "auth get-or-create client.{name} mon 'allow r'"

CASES = {
    "missing-pool": Case("", "rbd create --size 1M {name}/disk", "pool create"),
    "forbidden-deletion": Case(CREATE + "; config set mon mon_allow_pool_delete false", DELETE, "config set"),
    "forbidden-size": Case(
        CREATE + "; config set mon mon_allow_pool_size_one false",
        "osd pool set {name} size 1 --yes-i-really-mean-it",
        "config set",
    ),
    "protected-pool": Case(CREATE + "; osd pool set {name} nodelete true", DELETE, "osd pool set"),
    "protected-size": Case(
        CREATE + "; osd pool set {name} nosizechange true", "osd pool set {name} size 2", "osd pool set"
    ),
    "used-rule": Case(
        f"{RULE}; {CREATE}; osd pool set {{name}} crush_rule {{name}}",
        "osd crush rule rm {name}",
        "pool set: replicated_rule",
    ),
    "rule-in-the-way": Case(f"{RULE}; {PROFILE}", ERASURE_POOL, "osd crush rule rm"),
    "other-rule": Case(
        f"{RULE}; {PROFILE}", ERASURE_POOL, "osd crush rule create-erasure: other {name}", "{refused} other"
    ),
    "device-class": Case(
        "osd crush rm-device-class osd.0; osd crush set-device-class slow osd.0",
        "osd crush set-device-class fast osd.0",
        "osd crush rm-device-class",
    ),
    "other-capabilities": Case(KEY, "auth get-or-create client.{name} mon 'allow rw'", "auth caps: \"mon 'allow rw'\""),
    "no-ceph-clients": Case(
        "config set osd ceph_clients false",
        "fs volume create {name}",
        "config rm",
    ),
    "pool-of-a-file-system": Case(
        "fs volume create {name}",
        DELETE.format(name="cephfs.{name}.data"),
        "fs volume rm: {name} --yes-i-really-mean-it",
    ),
}

# Here the advice replaces the refused command. A query then shows a text that it has not shown before.
REPLACEMENTS = {
    "scrubs-of-a-pool": (Case("", "osd pool set rbd noscrub true", "osd set", ""), "osd dump", "noscrub"),
    "flag-of-one-osd": (Case("", "osd set-group noin osd.0", "osd set: noin", ""), "osd dump", "noin"),
    "placed-osd": (
        Case("", "osd crush add osd.0 0.125 host={host}", "osd crush set: osd.0 0.125 host={host}", ""),
        "osd tree",
        "0.125",
    ),
    "default-profile": (
        Case("", "osd erasure-code-profile rm default", "osd erasure-code-profile set: 'k=7 m=2'", ""),
        "osd erasure-code-profile get default",
        "k=7",
    ),
}


@pytest.fixture(scope="module")
def cluster():
    """These tests change settings, so they do not use the cluster that all files share."""
    with Workspace() as workspace:
        cluster = Cluster(workspace, monitors=1, is_encrypted=False)
        cluster.start()
        admit(cluster, workspace)
        yield cluster
        cluster.stop()


@pytest.fixture
def nacre(cluster, workspace):
    """The pools that the test creates end with it."""
    nacre = Command(workspace, NACRE, env=cluster.env)
    yield nacre
    for system in nacre.json("fs", "ls"):
        nacre("fs", "volume", "rm", system["name"], "--yes-i-really-mean-it")
    for name in set(nacre.lines("osd", "pool", "ls")) - {"rbd"}:
        nacre("osd", "pool", "set", name, "nodelete", "false")
        nacre(*DELETE.format(name=name).split())


@pytest.mark.parametrize("case", CASES)
def test_advice_leads_out(nacre, case):
    CASES[case].run(nacre, name=case)


@pytest.mark.parametrize("name", REPLACEMENTS)
def test_advice_does_what_was_meant(nacre, name):
    case, query, text = REPLACEMENTS[name]
    assert text not in nacre(*query.split())
    case.run(nacre, host=nacre.json("host", "ls")[0]["host"])
    assert text in nacre(*query.split())


def test_advice_works_for_blocklisted_range(nacre):
    addresses = "192.0.2.0/24"
    for verb in "add", "rm":
        follow(nacre, nacre.refused("osd", "blocklist", verb, addresses), f"osd blocklist range {verb}", addresses)
        assert ("192.0.2.0" in nacre("osd", "blocklist", "ls")) == (verb == "add")


def test_advice_works_for_forgotten_flag(cluster, nacre):
    nacre("osd", "add-noout", "osd.0")
    follow(nacre, cluster.health_checks()["OSD_FLAGS"]["detail"][0]["message"], "osd unset-group")
    assert "OSD_FLAGS" not in cluster.health_checks()


def test_advice_works_for_option_for_a_warning(nacre):
    nacre("config", "set", "mon", "mon_allow_pool_size_one", "true")
    nacre("osd", "pool", "create", "single", 1)
    nacre("osd", "pool", "set", "single", "size", 1, "--yes-i-really-mean-it")
    assert "no replicas" in nacre("health")
    message = printed(nacre, "config", "set", "mon", "mon_warn_on_pool_no_redundancy", "false")
    follow(nacre, message, "health mute", "POOL_NO_REDUNDANCY")
    assert "no replicas" not in nacre("health")
    nacre("health", "unmute", "POOL_NO_REDUNDANCY")


def test_advice_works_for_too_many_mutes(cluster, nacre, workspace):
    with CephClients(cluster, workspace).connect() as connection:
        for letters in itertools.product(string.ascii_uppercase[:16], repeat=2):
            command = {"prefix": "health mute", "code": "".join(letters), "sticky": True}
            assert connection.mon_command(json.dumps(command), b"")[0] == 0
    mute = nacre.extended("health", "mute", "OSD_DOWN", "--sticky")
    follow(nacre, mute.refused(), "health unmute", "AA")
    mute()


def test_advice_works_for_wrong_file_of_disk_keys(nacre, workspace):
    (workspace / "keys").write_text(f"{uuid.uuid4()} {'ab' * 32} disk\n")
    load = nacre.extended("disk", "key", "import", "-i")
    load("keys")
    (workspace / "wrong").write_text(nacre("disk", "key", "ls"))
    follow(nacre, load.refused("wrong"), "disk key export", "-o", "right")
    load("right")


def test_advice_works_for_balancer_as_a_module(nacre):
    nacre("balancer", "on")
    follow(nacre, printed(nacre, "mgr", "module", "disable", "balancer"), "balancer off")
    assert not nacre.json("balancer", "status")["active"]


def test_advice_works_for_setting_told_to_a_daemon(cluster, nacre, workspace):
    clients, setting = CephClients(cluster, workspace), ("mon_osd_down_out_interval", 700)
    with clients.connect() as connection:
        *_, message = connection.mon_command(json.dumps({"prefix": "injectargs"}), b"", target="a")
    follow(clients.run, message, "ceph config set", "mon", *setting)
    assert nacre("config", "get", "mon", setting[0]) == "700\n"


@pytest.mark.parametrize(
    ("refused", "advice", "arguments"),
    [("osd balance --dry-run --map", "osd getmap", "-o"), ("rados -p rbd import", "rados export", "-p rbd")],
)
def test_advice_works_for_wrong_kind_of_file(nacre, workspace, refused, advice, arguments):
    (workspace / "wrong").write_text("something else entirely\n")
    follow(nacre, nacre.refused(*refused.split(), "wrong"), advice, *arguments.split(), "right")
    nacre(*refused.split(), "right")


def test_advice_works_for_pools_and_users_of_s3(cluster, nacre):
    create = nacre.extended("s3", "user", "create", "alice")
    for name in "s3.index", "s3.data", "cold":
        nacre("osd", "pool", "create", name, 1)
    for _ in "index", "data":
        follow(nacre, create.refused(), "pool application enable")
    create()
    key = json.loads(follow(nacre, create.refused(), "s3 key create", "alice", "--format", "json"))
    gateway = S3Gateway(cluster, key=key)
    gateway.client().create_bucket(Bucket="photos")
    gateway.stop()
    move = nacre.extended("s3", "bucket", "set", "photos", "--data-pool", "cold")
    follow(nacre, move.refused(), "osd pool application enable")
    move()


def test_advice_works_for_wrong_master_keys(nacre, workspace):
    (workspace / "keys").touch(0o600)
    (workspace / "keys").write_text("secret\n")
    serve = nacre.extended("s3", "serve", "--listen", workspace.address(), "--master-keys", "keys")
    Command(workspace)("sh", "-c", " ".join(recommended(serve.refused(), "echo")) + " >keys")
    gateway = serve.spawn("s3")
    gateway.wait_for_output("^ready")
    gateway.stop()


@pytest.fixture
def files(cluster, nacre, workspace):
    yield FileSystem(cluster, workspace)
    cluster.stop("mds.a")


def test_advice_works_for_other_rights_to_files(nacre, files):
    Case(KEY, "fs authorize files client.{name} / rw", "auth rm: client.{name}").run(nacre, name="web")


def test_advice_works_for_object_without_a_file(nacre, files):
    pool = ("-p", "cephfs.files.data")
    nacre("rados", *pool, "create", "stray")
    message = files.fs.refused("check", "files", "--data-objects")
    follow(nacre, message, "rados rm", *pool, re.search("the object '(.*)' has no file", message)[1])
    files.check()


def test_advice_works_for_quota_outside_a_subvolume(cluster, nacre, files):
    import cephfs  # The smoke tests run without it.

    quota = ("ceph.quota.max_bytes", b"1048576", 0)
    with files.library() as client:
        client.mkdir("/plain", 0o755)
        with pytest.raises(cephfs.Error):
            client.setxattr("/plain", *quota)
        message = cluster.daemons["mds.a"].wait_for_output("has tried to set a quota.*")[0]
        follow(nacre, message, "fs subvolume create", "files", "home")
        client.setxattr(files.fs("subvolume", "getpath", "files", "home").strip(), *quota)
