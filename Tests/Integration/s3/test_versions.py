"""Versions, locks, tags and lifecycle rules, with boto3."""

import errno
from datetime import UTC, datetime, timedelta

import pytest
from harness.disks import MIB, assert_same, random_bytes
from harness.processes import wait_until
from harness.s3 import (
    FUTURE,
    PAST,
    S3Gateway,
    all_keys,
    all_versions,
    error_code,
    read,
    s3_client,
    set_rules,
    set_versioning,
)


def ids(entries):
    return [entry["VersionId"] for entry in entries]


@pytest.fixture
def locked(s3, bucket):
    """The name of a new bucket with object lock."""
    s3.create_bucket(Bucket=f"{bucket}-locked", ObjectLockEnabledForBucket=True)
    return f"{bucket}-locked"


def put_version(s3, bucket, key="k", body=b"data", **options):
    """Returns the arguments that name the new version."""
    target = {"Bucket": bucket, "Key": key}
    return target | {"VersionId": s3.put_object(**target, Body=body, **options)["VersionId"]}


def test_deleted_object_comes_back_with_all_its_versions(cluster, s3, bucket):
    contents = [random_bytes(size, size) for size in (2 * MIB, 100, 70_000)]
    assert "VersionId" not in s3.put_object(Bucket=bucket, Key="k", Body=contents[0])
    set_versioning(s3, bucket)
    numbers = ["null", *(put_version(s3, bucket, body=body)["VersionId"] for body in contents[1:])]
    marker = s3.delete_object(Bucket=bucket, Key="k")["VersionId"]
    assert all_keys(s3, bucket) == [] and error_code(s3.get_object, Bucket=bucket, Key="k") == "NoSuchKey"
    assert error_code(s3.delete_bucket, Bucket=bucket) == "BucketNotEmpty"
    assert [ids(entries) for entries in all_versions(s3, bucket, page_size=1)] == [numbers[::-1], [marker]]
    info = cluster.nacre.json("s3", "bucket", "info", bucket)
    assert (info["versioning"], info["usage"]["objects"], info["usage"]["versions"]) == ("enabled", 0, 4)

    for removed, content in zip([marker, *numbers[:0:-1]], contents[::-1], strict=True):
        s3.delete_object(Bucket=bucket, Key="k", VersionId=removed)
        assert_same(read(s3, bucket, "k"), content)
    s3.delete_object(Bucket=bucket, Key="k", VersionId="null")
    s3.delete_bucket(Bucket=bucket)


@pytest.mark.parametrize("lock", ["COMPLIANCE", "hold"])
def test_nothing_removes_a_locked_version(cluster, s3, locked, lock):
    retention = {"ObjectLockMode": lock, "ObjectLockRetainUntilDate": FUTURE}
    data = random_bytes(2 * MIB)
    version = put_version(s3, locked, body=data, **{"ObjectLockLegalHoldStatus": "ON"} if lock == "hold" else retention)
    free = put_version(s3, locked)
    assert error_code(s3.delete_object, **version, BypassGovernanceRetention=True) == "AccessDenied"
    objects = [{"Key": "k", "VersionId": each["VersionId"]} for each in (version, free)]
    answer = s3.delete_objects(Bucket=locked, Delete={"Objects": objects}, BypassGovernanceRetention=True)
    assert (ids(answer["Errors"]), ids(answer["Deleted"])) == ([version["VersionId"]], [free["VersionId"]])
    assert error_code(set_versioning, client=s3, bucket=locked, status="Suspended") == "InvalidBucketState"
    set_rules(s3, locked, {"Expiration": {"Date": PAST}})
    cluster.nacre("s3", "sweep", "--include-all")
    assert all_keys(s3, locked) == []
    assert error_code(s3.delete_bucket, Bucket=locked) == "BucketNotEmpty"
    assert_same(s3.get_object(**version)["Body"].read(), data)


@pytest.mark.parametrize("has_versions", [False, True])
def test_empty_version_id_deletes_nothing(s3, bucket, has_versions):
    if has_versions:
        set_versioning(s3, bucket)
    for key in ("kept", "gone"):
        s3.put_object(Bucket=bucket, Key=key)
    answer = s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "kept", "VersionId": ""}, {"Key": "gone"}]})
    assert [(error["Key"], error["Code"]) for error in answer["Errors"]] == [("kept", "InvalidArgument")]
    assert error_code(s3.delete_object, Bucket=bucket, Key="kept", VersionId="") == "InvalidArgument"
    assert all_keys(s3, bucket) == ["kept"]


def test_legal_hold_can_be_off_from_the_start(s3, locked):
    s3.delete_object(**put_version(s3, locked, ObjectLockLegalHoldStatus="OFF"))


def test_governance_retention_is_bypassed_only_with_permission(gateway, s3, locked):
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}
    configuration = {"ObjectLockEnabled": "Enabled", "Rule": rule}
    s3.put_object_lock_configuration(Bucket=locked, ObjectLockConfiguration=configuration)
    version = put_version(s3, locked)
    head = s3.head_object(**version)
    assert abs(head["ObjectLockRetainUntilDate"] - head["LastModified"] - timedelta(1)) < timedelta(minutes=5)
    restricted = s3_client(gateway.url, gateway.restricted_key("--allow", "read,write,delete,delete-versions"))
    assert error_code(restricted.delete_object, **version, BypassGovernanceRetention=True) == "AccessDenied"
    assert error_code(s3.delete_object, **version) == "AccessDenied"
    s3.delete_object(**version, BypassGovernanceRetention=True)


def test_retention_ends_at_its_date(s3, locked):
    until = datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=3)
    version = put_version(s3, locked, ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=until)
    request = {"Bucket": locked, "Delete": {"Objects": [{"Key": "k", "VersionId": version["VersionId"]}]}}
    wait_until("the version can be removed", lambda: s3.delete_objects(**request).get("Deleted"))
    assert datetime.now(UTC) >= until


def test_sweep_expires_what_the_filters_select(cluster, s3, bucket):
    objects = {"logs/a": (1, ""), "logs-b": (1, ""), "big": (5000, ""), "temp": (1, "a=1&b=2"), "half": (1, "a=1")}
    for key, (size, tags) in (objects | {"new/a": (1, "")}).items():
        s3.put_object(Bucket=bucket, Key=key, Body=bytes(size), Tagging=tags)
    tags = [{"Key": "a", "Value": "1"}, {"Key": "b", "Value": "2"}]
    assert s3.get_object_tagging(Bucket=bucket, Key="temp")["TagSet"] == tags
    filters = ({"Prefix": "logs/"}, {"ObjectSizeGreaterThan": 4999}, {"And": {"Tags": tags}})
    set_rules(
        s3,
        bucket,
        *({"Filter": each, "Expiration": {"Date": PAST}} for each in filters),
        {"Status": "Disabled", "Expiration": {"Date": PAST}},
        {"ID": "month", "Filter": {"Prefix": "new/"}, "Expiration": {"Days": 30}},
    )
    cluster.nacre("s3", "sweep")
    assert all_keys(s3, bucket) == ["half", "logs-b", "new/a"]
    assert 'rule-id="month"' in s3.head_object(Bucket=bucket, Key="new/a")["Expiration"]


@pytest.mark.long
def test_sweep_says_that_it_cannot_read_the_length_of_the_day(own_cluster, workspace):
    cluster = own_cluster()
    cluster.nacre("s3", "sweep")
    cluster.enable_auth()
    caps = ("mon", 'allow command "df"', "osd", "allow *")
    cluster.nacre("auth", "get-or-create", "client.narrow", *caps, "-o", workspace / "narrow.keyring")
    sweep = ("s3", "sweep", "--id", "narrow", "--keyring", workspace / "narrow.keyring")
    assert "s3_lifecycle_day_seconds cannot be read" in cluster.nacre.error(*sweep, status=errno.EACCES)


@pytest.mark.long
def test_gateway_applies_rules_by_itself_and_a_short_day_spares_locks(own_cluster):
    cluster = own_cluster()
    s3, bucket = S3Gateway(cluster).client(), "rules"
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    cluster.nacre("config", "set", "global", "s3_lifecycle_day_seconds", 1)
    wait_until("health warns of the short day", lambda: "S3_SHORT_DAY" in cluster.health_checks())
    kept = [put_version(s3, bucket, "history")["VersionId"] for _ in range(4)][:1:-1]
    put_version(s3, bucket, "gone")
    upload = {"Bucket": bucket, "Key": "abandoned"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    s3.upload_part(**upload, PartNumber=1, Body=bytes(100_000))
    default = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}}
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=default)
    kept.insert(0, put_version(s3, bucket, "gone, but locked")["VersionId"])

    old = {"NoncurrentDays": 1}
    set_rules(
        s3,
        bucket,
        {"Filter": {"Prefix": "history"}, "NoncurrentVersionExpiration": old | {"NewerNoncurrentVersions": 1}},
        {"Filter": {"Prefix": "gone"}, "Expiration": {"Days": 1}, "NoncurrentVersionExpiration": old},
        {"AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 1}},
    )

    def is_done():
        versions, markers = all_versions(s3, bucket)
        return ids(versions) == kept and [marker["Key"] for marker in markers] == ["gone, but locked"]

    wait_until("only the kept and the locked versions are left", is_done)
    wait_until("the upload is gone", lambda: "Uploads" not in s3.list_multipart_uploads(Bucket=bucket))
    cluster.nacre("s3", "sweep", "--include-all")
    assert is_done() and not cluster.nacre("rados", "-p", "s3.data", "ls")
    cluster.nacre("config", "rm", "global", "s3_lifecycle_day_seconds")
    cluster.wait_until_healthy()
    s3.close()
