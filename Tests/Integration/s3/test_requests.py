"""Ranges, conditions, copies and listings, and the errors for invalid requests."""

import pytest
from boto3.s3.transfer import TransferConfig
from harness.commands import Command
from harness.disks import MIB, assert_same, random_bytes
from harness.s3 import error_code, s3_client
from harness.web import request

KEY = "a/ü +%"
CONDITION = {"If-None-Match": "*"}


@pytest.fixture
def hello(s3, bucket):
    """The arguments that name a new object."""
    name = {"Bucket": bucket, "Key": KEY}
    s3.put_object(**name, Body=b"hello", Metadata={"note": "x"}, ContentType="text/plain", ChecksumAlgorithm="CRC32")
    return name


@pytest.fixture
def curl(workspace):
    """A function that returns the status and the text of a response."""

    def run(*arguments):
        options = ("--silent", "--noproxy", "*", "--output", "response", "--write-out", "%{http_code}")
        status = Command(workspace, "curl").attempt(*options, *arguments).stdout
        return int(status), (workspace / "response").read_text()

    return run


def signed(access_key, secret_key):
    """The options with which curl signs a request."""
    method = ("--aws-sigv4", "aws:amz:us-east-1:s3", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD")
    return "--user", f"{access_key}:{secret_key}", *method


def test_client_may_name_any_region(gateway):
    s3 = s3_client(gateway.url, gateway.key, region="eu-central-1")
    s3.create_bucket(Bucket="regional", CreateBucketConfiguration={"LocationConstraint": "eu-central-1"})
    s3.put_object(Bucket="regional", Key=KEY, Body=b"hello")
    assert s3.get_object(Bucket="regional", Key=KEY)["Body"].read() == b"hello"


def test_object_keeps_its_type_and_metadata(s3, hello):
    stored = s3.get_object(**hello, ChecksumMode="ENABLED")
    assert (stored["Body"].read(), stored["Metadata"], stored["ContentType"]) == (b"hello", {"note": "x"}, "text/plain")


def test_range_must_begin_within_the_object(s3, hello):
    assert s3.get_object(**hello, Range="bytes=1-3")["Body"].read() == b"ell"
    assert error_code(s3.get_object, **hello, Range="bytes=9-") == "InvalidRange"


def test_conditional_put_does_not_replace_an_object(gateway, hello):
    # Debian's boto3 has no argument for this header.
    s3 = gateway.client()
    s3.meta.events.register("before-call.s3.PutObject", lambda params, **_: params["headers"].update(CONDITION))
    assert error_code(s3.put_object, **hello, Body=b"y") == "PreconditionFailed"


def test_missing_key_and_long_prefix_are_refused(s3, bucket):
    assert error_code(s3.get_object, Bucket=bucket, Key="none") == "NoSuchKey"
    assert error_code(s3.list_objects_v2, Bucket=bucket, Prefix="x" * 5000) == "KeyTooLongError"


def test_multipart_object_is_downloaded_in_ranges_and_copied(s3, bucket, workspace):
    data = random_bytes(17 * MIB)
    (workspace / "large").write_bytes(data)
    s3.upload_file(str(workspace / "large"), bucket, "a/large", Config=TransferConfig(multipart_chunksize=5 * MIB))
    s3.download_file(bucket, "a/large", str(workspace / "back"))
    assert_same((workspace / "back").read_bytes(), data)
    s3.copy_object(Bucket=bucket, Key="copy", CopySource={"Bucket": bucket, "Key": "a/large"})
    assert_same(s3.get_object(Bucket=bucket, Key="copy")["Body"].read(), data)


def test_presigned_url_gives_an_object(s3, hello):
    assert request(s3.generate_presigned_url("get_object", Params=hello)) == (200, "hello")


def test_listings_are_sorted_and_paginated(s3, bucket):
    keys = [KEY, "a/large", "copy", *(f"many/{number:02}" for number in range(30))]
    for key in keys:
        s3.put_object(Bucket=bucket, Key=key, Body=b"")
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, Delimiter="/", PaginationConfig={"PageSize": 2})
    assert [prefix["Prefix"] for page in pages for prefix in page.get("CommonPrefixes", [])] == ["a/", "many/"]
    pages = s3.get_paginator("list_objects").paginate(Bucket=bucket)
    assert [entry["Key"] for page in pages for entry in page["Contents"]] == sorted(keys)


def test_bucket_is_deleted_only_without_objects(s3, bucket, hello):
    s3.put_object(Bucket=bucket, Key="other", Body=b"")
    upload = s3.create_multipart_upload(Bucket=bucket, Key="begun", ContentType="multipart/form-data")["UploadId"]
    assert error_code(s3.delete_bucket, Bucket=bucket) == "BucketNotEmpty"
    assert [entry["UploadId"] for entry in s3.list_multipart_uploads(Bucket=bucket)["Uploads"]] == [upload]
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": KEY}, {"Key": "other"}]})
    s3.delete_bucket(Bucket=bucket)
    assert error_code(s3.list_objects_v2, Bucket=bucket) == "NoSuchBucket"


def test_user_cannot_be_created_twice(cluster):
    cluster.nacre("s3", "user", "create", "twice")
    cluster.nacre.refused("s3", "user", "create", "twice")


def test_request_without_a_key_is_denied(gateway, bucket, curl):
    status, text = curl(f"{gateway.url}/{bucket}/x")
    assert status == 403 and "<Code>AccessDenied</Code>" in text


def test_wrong_secret_is_denied(gateway, curl):
    assert curl(*signed(gateway.key["access_key"], "wrong"), f"{gateway.url}/")[0] == 403


def test_form_without_a_signature_is_denied(gateway, s3, bucket, curl):
    status, text = curl("--form", "key=x", "--form", "file=text", f"{gateway.url}/{bucket}")
    assert status == 403 and "<Code>AccessDenied</Code>" in text
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0


def test_oversized_header_is_refused(gateway):
    assert request(f"{gateway.url}/", headers={"x-long": "x" * 40_000})[0] == 400


def test_negative_number_of_buckets_is_refused(gateway, curl):
    key = signed(gateway.key["access_key"], gateway.key["secret_key"])
    status, text = curl(*key, f"{gateway.url}/?max-buckets=-1")
    assert status == 400 and "<Code>InvalidArgument</Code>" in text
