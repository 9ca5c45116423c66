"""A request is done as it was asked for, or refused."""

import base64
import hashlib

import pytest
from harness.s3 import all_keys, error_code, read, set_versioning
from harness.s3_access import signed_request

RULE = (
    "<LifecycleConfiguration><Rule>{}<Status>Enabled</Status>"
    "<Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>"
)


def content_md5(data):
    return {"Content-MD5": base64.b64encode(hashlib.md5(data).digest()).decode()}


def test_empty_version_is_not_the_current_one(s3, bucket):
    set_versioning(s3, bucket)
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"})
    target = {"Bucket": bucket, "Key": "k"}
    s3.put_object(**target, ObjectLockLegalHoldStatus="ON")
    empty = target | {"VersionId": ""}
    for call in s3.get_object, s3.delete_object, s3.delete_object_tagging, s3.get_object_retention:
        assert error_code(call, **empty) == "InvalidArgument"
    assert error_code(s3.head_object, **empty) == "400"
    assert error_code(s3.copy_object, Bucket=bucket, Key="copy", CopySource=empty) == "InvalidArgument"
    assert error_code(s3.put_object_legal_hold, **empty, LegalHold={"Status": "OFF"}) == "InvalidArgument"
    assert s3.get_object_legal_hold(**target)["LegalHold"]["Status"] == "ON"


def test_swift_refuses_what_it_would_ignore(s3, account, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"old")
    path = f"/{bucket}/k"
    assert account("PUT", f"{path}?append&position=3", body=b"new") == 501
    assert account("DELETE", f"{path}?versionId=abc") == account("GET", f"{path}?versionId=abc") == 501
    assert account("DELETE", f"{path}?multipart-manifest=delete") == 400
    assert account("PUT", path, content_md5(b"other"), b"new") == 422
    assert read(s3, bucket, "k") == b"old"
    assert account("GET", f"{path}?cache=7") == 200
    assert account("PUT", path, content_md5(b"new") | {"ETag": hashlib.md5(b"new").hexdigest()}, b"new") == 201


@pytest.mark.parametrize(
    "selection",
    [
        "<Prefix><Value>tmp/</Value></Prefix>",
        "<Filter><Prefix><Value>tmp/</Value></Prefix></Filter>",
        "<Filter>tmp/</Filter>",
        "<Filter><And>tmp/</And></Filter>",
        "tmp/<Filter/>",
    ],
)
def test_rule_with_a_misplaced_prefix_is_refused(gateway, bucket, selection):
    status, text = signed_request(gateway, "PUT", f"/{bucket}?lifecycle", RULE.format(selection))
    assert status == 400 and "MalformedXML" in text
    assert signed_request(gateway, "PUT", f"/{bucket}?lifecycle", RULE.format("\n <Prefix>tmp/</Prefix>\n"))[0] == 200


def test_malformed_list_deletes_nothing(gateway, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k")
    for content in (
        "<Object><Key>k</Key></Object><DryRun>true</DryRun>",
        "<Object><Key>k</Key></Object><VersionId>abc</VersionId>",
        "<Object><Key>k</Key><Key>other</Key></Object>",
        "<Object><Key>k<End>2</End></Key></Object>",
    ):
        status, text = signed_request(gateway, "POST", f"/{bucket}?delete", f"<Delete>{content}</Delete>")
        assert status == 400 and "MalformedXML" in text
    assert all_keys(s3, bucket) == ["k"]


def test_bucket_is_created_with_tags(gateway, s3, bucket):
    """This is how Terraform sends them."""
    name = f"{bucket}-tagged"

    def create(*values):
        tags = "".join(f"<Tag><Key>team</Key><Value>{value}</Value></Tag>" for value in values)
        body = f"<CreateBucketConfiguration><Tags>{tags}</Tags></CreateBucketConfiguration>"
        return signed_request(gateway, "PUT", f"/{name}", body)[0]

    assert create("one", "two") == 400
    assert error_code(s3.head_bucket, Bucket=name) == "404"
    assert [create("one"), create("one"), create("two")] == [200, 200, 409]
    assert s3.get_bucket_tagging(Bucket=name)["TagSet"] == [{"Key": "team", "Value": "one"}]


def test_bucket_is_not_created_with_an_unknown_element(gateway, bucket):
    body = "<CreateBucketConfiguration><ObjectLockEnabled>true</ObjectLockEnabled></CreateBucketConfiguration>"
    assert signed_request(gateway, "PUT", f"/{bucket}-locked", body)[0] == 400


def test_swift_refuses_heartbeats_and_asynchronous_deletes(s3, account, bucket):
    s3.put_object(Bucket=bucket, Key="segment", Body=b"x")
    path, manifest = f"/{bucket}/joined?multipart-manifest", f'[{{"path": "/{bucket}/segment"}}]'
    assert account("PUT", f"{path}=put&heartbeat=on", body=manifest.encode()) == 501
    assert account("PUT", f"{path}=put&heartbeat=off", body=manifest.encode()) == 201
    assert account("DELETE", f"{path}=delete&async=true") == 501
    assert all_keys(s3, bucket) == ["joined", "segment"]
    assert account("DELETE", f"{path}=delete&async=false") == 200
    assert all_keys(s3, bucket) == []
