"""The buckets and the gateways of earlier releases. FORMER names the program of one before 0.9."""

import errno
import json
import os
import re
import sys
from urllib.request import Request

import pytest
from botocore.exceptions import ClientError
from harness.archives import extract_cluster
from harness.cluster import OSDS, Cluster
from harness.commands import Command
from harness.disks import MIB, assert_same, random_bytes
from harness.processes import wait_until
from harness.s3 import PAST, S3Gateway, all_keys, all_versions, error_code, read, s3_client, set_rules, set_versioning
from harness.single_host import SingleHost
from harness.web import direct, request
from harness.workspace import NACRE, TOP

RELEASES = TOP / "tools/releases"


def raise_level(nacre):
    nacre("config", "set", "mon", "mon_level_delay", 0)
    wait_until("the level is 9", lambda: nacre.succeeds("config", "set", "global", "s3_anonymous_access", "false"))


# Each level takes the monitors five seconds.
@pytest.mark.parametrize("rises", [False, pytest.param(True, marks=pytest.mark.soak("clients"))])
def test_new_features_wait_for_level_9(workspace, rises):
    cluster = Cluster(workspace, 1, False)
    cluster.start_from(TOP / "Tests/Integration/ceph/earlier_release.tar.zst")
    (workspace / "keys").write_text(f"1 {'A' * 43}=\n")
    gateway = S3Gateway(cluster, options=("--master-keys", "keys"))
    nacre, s3, bucket = cluster.nacre, gateway.client(), {"Bucket": "mail"}
    s3.create_bucket(**bucket)
    s3.put_object(**bucket, Key="old")
    new = bucket | {"Key": "new"}
    tags = {"TagSet": [{"Key": "a", "Value": "b"}]}
    grant = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::mail/new"}
    cors = {"CORSRules": [{"AllowedOrigins": ["*"], "AllowedMethods": ["GET"]}]}
    login = {"X-Auth-User": f"{gateway.key['user']}:swift", "X-Auth-Key": gateway.key["secret_key"]}
    account = direct.open(Request(f"{gateway.url}/auth/v1.0", headers=login)).headers

    def swift(path, headers):
        return request(account["X-Storage-Url"] + path, "PUT", headers | {"X-Auth-Token": account["X-Auth-Token"]})[0]

    by_swift = (
        ("/with_underscore", {}),
        ("/mail", {"X-Container-Meta-A": "b"}),
        ("/mail/expiring", {"X-Delete-After": "1000"}),
        ("/mail/joined", {"X-Object-Manifest": "mail/old"}),
    )
    features = (
        lambda: set_versioning(s3, "mail"),
        lambda: set_rules(s3, "mail", {"Expiration": {"Date": PAST}}),
        lambda: s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True),
        lambda: s3.put_bucket_policy(**bucket, Policy=json.dumps({"Statement": [grant]})),
        lambda: s3.put_bucket_cors(**bucket, CORSConfiguration=cors),
        lambda: s3.put_object(**new, Tagging="a=b"),
        lambda: s3.put_object_tagging(**bucket, Key="old", Tagging=tags),
        lambda: s3.put_object(**new, ServerSideEncryption="AES256"),
        lambda: s3.create_multipart_upload(**new, ServerSideEncryption="AES256"),
        lambda: s3.create_multipart_upload(**new, Tagging="a=b"),
    )
    assert {error_code(feature) for feature in features} == {"NotImplemented"}
    assert {swift(*each) for each in by_swift} == {501}
    nacre.error("s3", "key", "create", gateway.key["user"], "--allow", "read", status=errno.EOPNOTSUPP)
    nacre.error("config", "set", "global", "s3_anonymous_access", "true", status=errno.EOPNOTSUPP)
    nacre("osd", "pool", "create", "further", 8)
    nacre("osd", "pool", "application", "enable", "further", "s3")
    nacre.error("s3", "bucket", "set", "mail", "--data-pool", "further", status=errno.EOPNOTSUPP)
    assert nacre("osd", "pool", "get", "further", "nodelete").split() == ["nodelete:", "false"]
    assert [entry["Name"] for entry in s3.list_buckets()["Buckets"]] == ["mail"] and all_keys(s3, "mail") == ["old"]

    if rises:
        raise_level(nacre)
        wait_until("the gateway knows the level", lambda: swift(*by_swift[0]) == 201)
        assert all(swift(*each) in (201, 202) for each in by_swift)
        for feature in features:
            feature()
    gateway.stop()
    cluster.stop()


@pytest.mark.soak("clients")
def test_bucket_of_an_earlier_release_gets_versions(workspace):
    extract_cluster(workspace, RELEASES / "c514d25.tar.zst", "-s", "/^cluster/data/")
    key, address = json.loads((workspace / "objects.json").read_text()), workspace.address()
    host = SingleHost(workspace, "--s3-listen", address)
    host.up()
    nacre, s3, bucket = host.nacre, s3_client(f"http://{address}", key), {"Bucket": "mail"}
    raise_level(nacre)
    wait_until("keys can be restricted", lambda: nacre("s3", "key", "create", "mail", "--allow", "read"))
    set_versioning(s3, "mail")
    # These are in different index shards. Each comes back when what covers it is removed.
    covers = []
    for name in ("many/00000", "many/10400", "größe 70000+&", "parts"):
        target, data = bucket | {"Key": name}, read(s3, "mail", name)
        covers += [target | {"VersionId": call(**target)["VersionId"]} for call in (s3.put_object, s3.delete_object)]
        assert_same(read(s3, "mail", name, VersionId="null"), data)
    nacre("s3", "sweep", "--include-all")
    for cover in covers:
        s3.delete_object(**cover)
    objects = Command(workspace, sys.executable, TOP / "Tests/System/releases/objects.py")
    assert objects("compare", address, "objects.json") == ""
    s3.close()
    host.process.stop()


@pytest.mark.soak("from-0.2")
@pytest.mark.skipif("FORMER" not in os.environ, reason="FORMER names no program")
def test_gateway_of_an_earlier_release_leaves_a_bucket_with_versions_alone(workspace):
    cluster = Cluster(workspace, 1, False)
    former, nacre = (
        Command(workspace, os.environ["FORMER"], env=cluster.env),
        Command(workspace, NACRE, env=cluster.env),
    )
    cluster.nacre = former
    cluster.start_monitor()
    for number in OSDS:
        # Without the option for a small journal, which release 0.2 lacks.
        cluster.start_daemon(f"osd.{number}", "osd", "--data", cluster.path / f"osd.{number}")
    old = S3Gateway(cluster, "old")
    old_s3, contents = old.client(), [random_bytes(2 * MIB, number) for number in range(3)]
    old_s3.create_bucket(Bucket="history")
    old_s3.put_object(Bucket="history", Key="k", Body=contents[0])

    cluster.nacre = nacre
    for name in ("mon.a", *(f"osd.{number}" for number in OSDS)):
        cluster.restart(name)
    new = S3Gateway(cluster, "new", old.key)
    s3 = new.client()
    # Both releases serve the bucket, and the old gateway holds the level back.
    nacre("config", "set", "mon", "mon_level_delay", 0)
    s3.put_object(Bucket="history", Key="by the new one", Body=contents[1])
    assert_same(read(old_s3, "history", "by the new one"), contents[1])
    s3.delete_object(Bucket="history", Key="by the new one")
    assert error_code(set_versioning, client=s3, bucket="history") == "NotImplemented"

    # The monitors forget a gateway that hangs.
    old.process.suspend()
    raise_level(nacre)
    restricted = wait_until("keys can be restricted", lambda: new.restricted_key("--allow", "read"))
    set_versioning(s3, "history")
    for data in contents[1:]:
        s3.put_object(Bucket="history", Key="k", Body=data)
    before = all_versions(s3, "history")
    old.process.resume()
    target = {"Bucket": "history", "Key": "k"}
    for change in (
        lambda: old_s3.put_object(**target, Body=b"overwritten"),
        lambda: old_s3.delete_object(**target),
        lambda: old_s3.delete_bucket(Bucket="history"),
        lambda: old.client(key=restricted).create_bucket(Bucket="forbidden"),
    ):
        with pytest.raises(ClientError, match="needs version 2"):
            change()

    # Its sweep cleans up after a killed gateway, and would take the old versions for orphans.
    new.process.kill()

    def has_swept():
        nacre.attempt("rados", "-p", "s3.index", "rm", "sweep")
        return re.search("unused data is incomplete|were not all found", old.process.output[printed:])

    runs = [name for name in nacre.lines("rados", "-p", "s3.index", "ls") if name.startswith("run.")]
    watchers = nacre.extended("rados", "-p", "s3.index", "listwatchers")
    wait_until("the killed gateway counts as dead", lambda: sum(bool(watchers(name)) for name in runs) <= 1)
    printed = len(old.process.output)
    wait_until("the old gateway gives up its sweep", has_swept, timeout=400)
    old.process.kill()
    new.start()

    assert "0.11" in former.refused("s3", "serve", "--listen", workspace.address())
    assert "0.11" in former.refused("s3", "sweep")
    assert all_versions(s3, "history") == before
    for entry, data in zip(before[0], reversed(contents), strict=True):
        assert_same(read(s3, "history", "k", VersionId=entry["VersionId"]), data)
    new.stop()
    cluster.stop()
