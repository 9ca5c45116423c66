"""`nacre backup` with a bucket as the target."""

import concurrent.futures
import errno
import secrets
import ssl

import pytest
from harness.backups import RadosGateway, Relay, Target, s3_options, without_cluster
from harness.cluster import Cluster
from harness.commands import Command
from harness.disks import MIB, assert_same, random_bytes
from harness.s3 import S3Gateway, all_keys
from harness.workspace import Workspace


@pytest.fixture(scope="module")
def gateway():
    """The S3 gateway of a second cluster."""
    with Workspace() as workspace:
        cluster = Cluster(workspace, 1, False)
        cluster.start()
        yield S3Gateway(cluster)
        cluster.stop()


@pytest.fixture(scope="module")
def radosgw():
    with Workspace() as workspace:
        yield RadosGateway(workspace)


def new_bucket(server, **options):
    name = f"backups-{secrets.token_hex(4)}"
    server.client().create_bucket(Bucket=name, **options)
    return name


def make_history(images, target):
    """Returns what each backup must restore."""
    images.create("db", "16M", random_bytes(9 * MIB))
    contents = {}
    for byte, name in enumerate(["first", "second", "third"], 1):
        images.io("db", f"write -P {byte} 1M 4k")
        contents[name] = images.read("db")
        target.create("db", name)
    return contents


def check_in_new_cluster(own_images, target, options, contents):
    new = Target(own_images, target.location, *options, "--read-only")
    assert [row["name"] for row in new.backup.json("ls", new.name)] == list(contents)
    for name, expected in contents.items():
        new.backup("restore", new.name, target.spec("db"), "--at", name, "--as", f"rbd/{name}")
        assert_same(own_images.cluster.content(name), expected)


@pytest.mark.long
@pytest.mark.parametrize("kind", ["gateway", pytest.param("radosgw", marks=pytest.mark.soak("backups"))])
def test_new_cluster_restores_from_a_bucket(request, images, add_target, own_images, workspace, kind):
    server = request.getfixturevalue(kind)
    (workspace / "key").write_text(secrets.token_hex(32))
    bucket, options = new_bucket(server), (*s3_options(workspace, server.url, server.key), "--key-file", "key")
    target = add_target(f"s3://{bucket}/site a/é+&=", *options)
    contents = make_history(images, target)
    target.remove("db", "second")
    del contents["second"]
    assert sum("/blocks/" in key for key in all_keys(server.client(), bucket)) == 6
    check_in_new_cluster(own_images, target, options, contents)
    export = ("export", target.location, target.spec("db"), "-", *options)
    assert_same(without_cluster(workspace)(*export, text=False), contents["third"])


@pytest.mark.soak("backups")
def test_listings_have_pages(gateway, images, add_target, workspace):
    bucket, client = new_bucket(gateway), gateway.client()
    with concurrent.futures.ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda number: client.put_object(Bucket=bucket, Key=f"!{number}"), range(1001)))
    target = add_target(f"s3://{bucket}", *s3_options(workspace, gateway.url, gateway.key))
    images.create("db", "1M")
    target.create("db", "first")
    assert target.names("db") == ["first"]


@pytest.mark.waits
def test_slow_downs_and_lost_answers_are_repeated(gateway, images, add_target, workspace):
    relay = Relay(workspace, gateway.address)
    target = add_target(f"s3://{new_bucket(gateway)}", *s3_options(workspace, relay.url, gateway.key))
    images.create("db", "8M", random_bytes(5 * MIB))
    tries = {}

    def fault(request):
        count = tries[request.command, request.path] = tries.get((request.command, request.path), 0) + 1
        if request.command == "PUT":
            assert request.headers["Content-MD5"]
            return {1: (503, "SlowDown"), 2: (200, "InternalError"), 3: (400, "BadDigest"), 4: "lose"}.get(count)
        return (500, "InternalError") if count == 1 else None

    relay.fault = fault
    assert target.create("db", "first")["number"] == 1
    assert [count for (method, _), count in tries.items() if method == "PUT"] == [5] * 5
    assert_same(target.content("db", "first"), images.read("db"))


@pytest.mark.waits
def test_bad_servers_and_credentials(gateway, images, add_target, workspace):
    relay, bucket, backup = Relay(workspace, gateway.address), new_bucket(gateway), images.nacre.extended("backup")
    good, add = s3_options(workspace, relay.url, gateway.key), ("target", "add", "refused", f"s3://{bucket}")
    for field in ("access_key", "secret_key"):
        wrong = s3_options(workspace, relay.url, gateway.key | {field: "WRONG"})
        line = backup.error(*add, *wrong, status=errno.EACCES)
        assert "credentials" in line and gateway.key["secret_key"] not in line
    assert "does not exist" in backup.error("ls", "s3://no-such-bucket", *good, status=errno.ENOENT)
    nobody = s3_options(workspace, f"http://{workspace.address()}", gateway.key)
    assert "not available" in backup.error(*add, *nobody, status=errno.EHOSTUNREACH)
    relay.fault = lambda _: (403, "PathStyleDomainForbidden")
    assert "by path" in backup.error(*add, *good, status=errno.EOPNOTSUPP)
    relay.fault = lambda request: b"" if "If-None-Match" in request.headers else None
    assert "If-None-Match" in backup.error(*add, *good, status=errno.EOPNOTSUPP)
    relay.fault = lambda _: None
    target = add_target(f"s3://{bucket}", *good)
    images.create("db", "8M", random_bytes(MIB))
    relay.fault = lambda request: (
        (403, "QuotaExceeded") if "/manifests/" in request.path and request.command == "PUT" else None
    )
    line = backup.error("create", target.spec("db"), "--to", target.name, status=errno.EDQUOT)
    assert target.spec("db") in line and "is full" in line
    assert all_keys(gateway.client(), bucket) == ["nacre-backups"]


@pytest.mark.soak("backups")
def test_incomplete_listing_and_archived_blocks(gateway, images, add_target, workspace):
    relay = Relay(workspace, gateway.address)
    target = add_target(f"s3://{new_bucket(gateway)}", *s3_options(workspace, relay.url, gateway.key))
    contents, spec = make_history(images, target), target.spec("db")
    target.remove("db", "third")
    empty = b"<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"
    relay.fault = lambda request: empty if "manifests%2F" in request.path else None
    assert "incomplete" in target.backup.error("rm", target.name, spec, "--at", "first", status=errno.EBUSY)
    relay.fault = lambda request: (403, "InvalidObjectState") if "/blocks/" in request.path else None
    assert "archive" in target.backup.error("export", target.name, spec, "disk", status=errno.ENODATA)
    relay.fault = lambda _: None
    for name in ("first", "second"):
        assert_same(target.content("db", name), contents[name])


@pytest.mark.long
def test_refused_object_costs_only_what_needs_it(gateway, images, add_target, workspace):
    relay = Relay(workspace, gateway.address)
    target = add_target(f"s3://{new_bucket(gateway)}", *s3_options(workspace, relay.url, gateway.key))
    for name in "db", "other":
        images.create(name, "1M", random_bytes(MIB, name))
    chain = [target.create(name, "first") for name in ("db", "other")][1]["chain"]
    for answer in (403, "AccessDenied"), (400, "KMS.DisabledException"), (403, "InvalidObjectState"):
        relay.fault = lambda request, answer=answer: answer if f"{chain}/manifests/" in request.path else None
        assert_same(target.content("db", "first"), random_bytes(MIB, "db"))
        relay.fault = lambda request, answer=answer: answer if f"{chain}/blocks/" in request.path else None
        assert "1 of 2" in target.backup.refused("verify", target.name)
        export = ("export", target.name, target.spec("other"), answer[1], "--skip-damaged")
        assert f"{MIB} zeros at offset 0" in target.backup.error(*export)


@pytest.mark.long
def test_certificate_is_checked(gateway, images, add_target, workspace):
    subject = ("-subj", "/CN=backups", "-addext", "subjectAltName=IP:127.0.0.1")
    key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "key.pem")
    Command(workspace, "openssl")("req", "-x509", *key, *subject, "-out", "ca.pem")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(workspace / "ca.pem", workspace / "key.pem")
    location = f"s3://{new_bucket(gateway)}"
    options = s3_options(workspace, Relay(workspace, gateway.address, tls).url, gateway.key)
    assert "certificate" in without_cluster(workspace).error("ls", location, *options, status=errno.EPROTO)
    target = add_target(location, *options, "--ca-file", "ca.pem")
    images.create("db", "2M", random_bytes(MIB))
    target.create("db", "first")
    assert_same(target.content("db", "first"), images.read("db"))


def versions(client, bucket, kind="Versions"):
    pages = client.get_paginator("list_object_versions").paginate(Bucket=bucket)
    return [entry for page in pages for entry in page.get(kind, [])]


def overwrite_and_delete(client, bucket):
    for key in all_keys(client, bucket):
        client.put_object(Bucket=bucket, Key=key, Body=b"ransom")
        client.delete_object(Bucket=bucket, Key=key)
    assert all_keys(client, bucket) == []


@pytest.mark.long
def test_backups_work_in_a_versioned_bucket_without_conditions_or_rights(gateway, images, add_target, workspace):
    relay, bucket = Relay(workspace, gateway.address), new_bucket(gateway)
    gateway.client().put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    options = s3_options(workspace, relay.url, gateway.key)
    relay.fault = lambda request: (501, "NotImplemented") if "If-None-Match" in request.headers else None
    target = add_target(f"s3://{bucket}/first", *options)
    contents = make_history(images, target)
    assert_same(target.content("db", "second"), contents["second"])

    relay.fault = lambda request: (403, "AccessDenied") if "versioning" in request.path else None
    blind = add_target(f"s3://{bucket}/second", *options)
    for name in "old", "new":
        blind.create("db", name)
    assert "frees no space" in blind.backup.error(
        "rm", blind.name, blind.spec("db"), "--at", "old", status=errno.EACCES
    )


@pytest.mark.soak("backups")
def test_versions_survive_overwrites_and_are_collected(radosgw, images, add_target, own_images, workspace):
    bucket, client, options = new_bucket(radosgw), radosgw.client(), s3_options(workspace, radosgw.url, radosgw.key)
    client.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    target = add_target(f"s3://{bucket}/site", *options)
    contents = make_history(images, target)
    overwrite_and_delete(client, bucket)
    target.remove("db", "second")
    del contents["second"]
    for kind in ("Versions", "DeleteMarkers"):
        assert len({entry["Key"] for entry in versions(client, bucket, kind) if "/blocks/" in entry["Key"]}) == 6
    images.io("db", "write -P 9 0 4k")
    contents["fourth"] = images.read("db")
    assert target.create("db", "fourth")["number"] == 4
    check_in_new_cluster(own_images, target, options, contents)


@pytest.mark.soak("backups")
def test_locked_backups_survive_the_clusters_own_credentials(radosgw, images, add_target, own_images, workspace):
    bucket, client = new_bucket(radosgw, ObjectLockEnabledForBucket=True), radosgw.client()
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 2}}}
    client.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=lock)
    options = s3_options(workspace, radosgw.url, radosgw.key)
    target = add_target(f"s3://{bucket}", *options)
    contents = make_history(images, target)
    assert "LOCKED UNTIL" in target.backup("ls", target.name)
    assert len({row["locked_until"] for row in target.backup.json("ls", target.name)}) == 1
    assert "locked" in target.backup.error("rm", target.name, target.spec("db"), "--at", "first", status=errno.EPERM)
    overwrite_and_delete(client, bucket)
    for version in versions(client, bucket):
        with pytest.raises(client.exceptions.ClientError, match="AccessDenied"):
            client.delete_object(Bucket=bucket, Key=version["Key"], VersionId=version["VersionId"])
    check_in_new_cluster(own_images, target, options, contents)
