"""The owner can bound every key, and the bounds leave programs what they need."""

import pytest
from harness.error_advice import follow, printed
from harness.processes import wait_until
from harness.s3 import (
    PAST,
    S3Gateway,
    all_keys,
    all_versions,
    error_code,
    health_lines,
    s3_client,
    set_rules,
    set_versioning,
)
from harness.s3_access import SwiftAccount, is_allowed, set_policy, statement
from harness.web import request


@pytest.fixture
def limited(cluster, gateway, bucket, other_user):
    """The client and the bucket of a user who may store three objects."""
    cluster.nacre("s3", "user", "quota", other_user["user"], "--max-objects", 3)
    client = s3_client(gateway.url, other_user)
    client.create_bucket(Bucket=f"{bucket}-limited")
    yield client, f"{bucket}-limited"
    client.close()


@pytest.mark.parametrize("versioning", ["Enabled", "Suspended"])
def test_delete_markers_stay_within_the_quota(limited, versioning):
    client, bucket = limited
    set_versioning(client, bucket, versioning)
    client.put_object(Bucket=bucket, Key="k")
    answer = client.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": f"missing{n}"} for n in range(20)]})
    assert [error["Code"] for error in answer["Errors"]] == ["QuotaExceeded"] * 18
    assert error_code(client.delete_object, Bucket=bucket, Key="missing") == "QuotaExceeded"
    assert len(all_versions(client, bucket)[1]) == 2
    client.delete_object(Bucket=bucket, Key="k")
    assert all_keys(client, bucket) == []


def test_uploads_stay_within_the_quota_and_can_be_completed(limited):
    client, bucket = limited
    target = {"Bucket": bucket, "Key": "k"}
    uploads = [target | {"UploadId": client.create_multipart_upload(**target)["UploadId"]} for _ in range(3)]
    assert error_code(client.create_multipart_upload, **target) == "QuotaExceeded"
    part = {"PartNumber": 1, "ETag": client.upload_part(**uploads[0], PartNumber=1, Body=b"x")["ETag"]}
    client.complete_multipart_upload(**uploads[0], MultipartUpload={"Parts": [part]})
    client.abort_multipart_upload(**uploads[1])
    client.put_object(Bucket=bucket, Key="other")


@pytest.mark.soak("clients")
def test_removal_of_a_key_names_the_other_ways_in(cluster, other_user):
    gateway, nacre = S3Gateway(cluster, "leaked"), cluster.nacre
    user, account = gateway.key["user"], SwiftAccount(gateway)
    assert account("POST", "", {"X-Account-Meta-Temp-URL-Key": "for-all", "X-Account-Meta-Color": "blue"}) == 204
    assert account("PUT", "/leaked", {"X-Container-Meta-Temp-URL-Key-2": "for-one"}) == 201
    assert account("PUT", "/leaked/k") == 201
    set_policy(gateway.client(), "leaked", [statement("leaked", other_user["user"], "s3:GetObject")])
    urls = [account.temporary_url("/leaked/k", secret) for secret in ("for-all", "for-one")]

    nacre("s3", "key", "create", user)
    message = printed(nacre, "s3", "key", "rm", user, gateway.key["access_key"])
    assert [request(url)[0] for url in urls] == [200, 200]
    shown = follow(nacre, message, "s3 user info")
    assert all(text in shown for text in ("for-all for all buckets", "for-one for bucket leaked", "or ACL leaked"))
    assert other_user["user"] in nacre("s3", "bucket", "info", "leaked")
    for _ in range(2):
        follow(nacre, message, "s3 key rm-temp-url")
        assert [request(url)[0] for url in urls] == [401, 401]
    assert nacre.json("s3", "user", "info", user)["temp_url_keys"] == []
    gateway.stop()


def test_restricted_key_may_read_the_settings_that_backup_programs_need(gateway, s3, bucket):
    vault = {"Bucket": f"{bucket}-vault"}
    s3.create_bucket(**vault, ObjectLockEnabledForBucket=True)
    s3.put_object(**vault, Key="host1", Body=b"outside")
    client = s3_client(gateway.url, gateway.restricted_key("--bucket", vault["Bucket"], "--prefix", "host1/"))
    assert client.get_bucket_versioning(**vault)["Status"] == "Enabled"
    assert client.get_object_lock_configuration(**vault)["ObjectLockConfiguration"]["ObjectLockEnabled"] == "Enabled"
    assert not is_allowed(client.get_bucket_versioning, Bucket=bucket)
    # rclone asks whether its directory is an object.
    assert [error_code(client.head_object, **vault, Key=key) for key in ("host1", "host2")] == ["404", "403"]
    assert not is_allowed(client.get_object, **vault, Key="host1")


def test_key_whose_scope_matches_nothing_gets_a_warning(cluster, gateway):
    create = ("s3", "key", "create", gateway.key["user"], "--bucket", "misspelt", "--prefix", "host1/*")
    message = printed(cluster.nacre, *create)
    assert "'misspelt' does not exist" in message and "no pattern" in message


@pytest.mark.soak("clients")
def test_name_with_the_most_versions_can_be_deleted(cluster, s3, account, bucket):
    set_versioning(s3, bucket)
    target = {"Bucket": bucket, "Key": "lock"}
    # Markers are the quickest versions to make.
    for count in [1000] * 9 + [999]:
        assert "Errors" not in s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "lock"}] * count})
    s3.put_object(**target)
    refusal = error_code(s3.put_object, **target)

    def expire():
        set_rules(s3, bucket, {"Expiration": {"Date": PAST}})
        cluster.nacre("s3", "sweep")
        s3.delete_bucket_lifecycle(Bucket=bucket)

    for delete in lambda: s3.delete_object(**target), lambda: account("DELETE", f"/{bucket}/lock"), expire:
        assert all_keys(s3, bucket) == ["lock"]
        delete()
        assert all_keys(s3, bucket) == []
        assert error_code(s3.delete_object, **target) == refusal
        (marker,) = s3.list_object_versions(Bucket=bucket, MaxKeys=1)["DeleteMarkers"]
        s3.delete_object(**target, VersionId=marker["VersionId"])


@pytest.mark.soak("clients")
def test_keys_can_be_removed_from_a_full_pool(s3_cluster):
    gateway, nacre = S3Gateway(s3_cluster), s3_cluster.nacre
    user, account = gateway.key["user"], SwiftAccount(gateway)
    account("POST", "", {"X-Account-Meta-Temp-URL-Key": "for-all", "X-Account-Meta-Color": "blue"})
    account("PUT", "/box", {"X-Container-Meta-Temp-URL-Key": "for-one"})
    key = gateway.restricted_key()
    nacre("s3", "user", "create", "other")
    nacre("osd", "pool", "set-quota", "s3.index", "max_objects", 1)
    wait_until("the pool is full", lambda: health_lines(s3_cluster, "POOL_FULL"))
    nacre("s3", "key", "rm", user, key["access_key"])
    nacre("s3", "user", "rm", "other")
    assert len(nacre.json("s3", "user", "info", user)["temp_url_keys"]) == 2
    nacre("s3", "key", "rm-temp-url", user)
    assert nacre.json("s3", "user", "info", user)["temp_url_keys"] == []
