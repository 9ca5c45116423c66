"""A policy tests what the gateway does, and a statement that can never apply is refused."""

import errno
import json
import re
from datetime import UTC, datetime, timedelta

import pytest
from harness.s3 import FUTURE, PAST, S3Gateway, all_keys, error_code, make_certificate, read, s3_client, set_versioning
from harness.s3_access import denial, is_allowed, post_form, set_policy, signed_request, statement
from harness.workspace import TOP

ENCRYPTION = "x-amz-server-side-encryption"
# The action, the end of the resource, and the conditions.
INEFFECTIVE_DENIALS = {
    "objects-without-slash": ("s3:DeleteObject", "", {}),
    "bucket-with-slash": ("s3:DeleteBucket", "/*", {}),
    "one-of-two-actions": (["s3:DeleteBucket", "s3:DeleteObject"], "", {}),
    "tag-without-name": ("s3:GetObject", "/*", {"StringEquals": {"s3:ExistingObjectTag/": "x"}}),
    "null-if-exists": ("s3:GetObject", "/*", {"NullIfExists": {"aws:Referer": "true"}}),
    "prefix-of-a-read": ("s3:GetObject", "/*", {"StringLike": {"s3:prefix": "secret/*"}}),
    "new-tag-of-a-read": ("s3:GetObject", "/*", {"StringEquals": {"s3:RequestObjectTag/class": "secret"}}),
    "version-of-a-plain-delete": ("s3:DeleteObject", "/*", {"StringEquals": {"s3:VersionId": "null"}}),
}


def test_empty_header_does_not_pass_for_encryption(s3, account, bucket):
    s3.put_object(Bucket=bucket, Key="old")
    set_policy(s3, bucket, [denial(bucket, "s3:PutObject", Null={f"s3:{ENCRYPTION}": "true"})])
    new = {"Bucket": bucket, "Key": "new", "ServerSideEncryption": ""}
    assert not is_allowed(s3.put_object, **new)
    assert not is_allowed(s3.copy_object, **new, CopySource=f"{bucket}/old")
    assert not is_allowed(s3.create_multipart_upload, **new)
    assert post_form(s3, bucket, "new", {ENCRYPTION: ""}) == account("PUT", f"/{bucket}/new", {ENCRYPTION: ""}) == 403
    assert all_keys(s3, bucket) == ["old"]


@pytest.mark.parametrize("start", ["", "/"])
def test_source_of_a_copy_is_denied_in_each_spelling(gateway, s3, account, bucket, start):
    for key in "secret", "open":
        s3.put_object(Bucket=bucket, Key=key)
    secret = f"{bucket}/secret"
    set_policy(s3, bucket, [denial(bucket, "s3:PutObject", StringEquals={"s3:x-amz-copy-source": start + secret})])
    for source in secret, f"/{secret}", f"{secret}?", f"{secret}?versionId=null", f"{bucket}%2F%73ecret":
        assert signed_request(gateway, "PUT", f"/{bucket}/new", headers={"x-amz-copy-source": source})[0] == 403, source
    assert account("PUT", f"/{bucket}/new", {"X-Copy-From": f"/{secret}"}) == 403
    assert account("COPY", f"/{secret}", {"Destination": f"{bucket}/new"}) == 403
    s3.copy_object(Bucket=bucket, Key="new", CopySource=f"{bucket}/open")


def test_names_of_tags_ignore_case(s3, account, bucket):
    tags = {"lower": "class=secret", "both": "Class=open&class=secret", "other": "class=Secret"}
    for key, text in tags.items():
        s3.put_object(Bucket=bucket, Key=key, Tagging=text)
    set_policy(s3, bucket, [denial(bucket, "s3:GetObject", StringEquals={"s3:ExistingObjectTag/Class": "secret"})])
    assert [is_allowed(s3.get_object, Bucket=bucket, Key=key) for key in tags] == [False, False, True]
    assert [account("GET", f"/{bucket}/{key}") for key in tags] == [403, 403, 200]


def test_tags_that_a_copy_inherits_are_tested(s3, account, bucket):
    s3.put_object(Bucket=bucket, Key="old", Tagging="class=secret")
    set_policy(s3, bucket, [denial(bucket, "s3:PutObject", StringEquals={"s3:RequestObjectTag/class": "secret"})])
    copy = {"Bucket": bucket, "Key": "new", "CopySource": f"{bucket}/old"}
    assert not is_allowed(s3.copy_object, **copy)
    assert account("COPY", f"/{bucket}/old", {"Destination": f"{bucket}/new"}) == 403
    s3.copy_object(**copy, TaggingDirective="REPLACE")


@pytest.mark.parametrize(
    ("condition", "query"),
    [({"Null": {"s3:prefix": "true"}}, "prefix=a"), ({"StringNotEquals": {"s3:delimiter": "/"}}, "delimiter=%2F")],
)
def test_listings_of_both_apis_are_tested(gateway, s3, account, bucket, condition, query):
    s3.put_object(Bucket=bucket, Key="a")
    set_policy(s3, bucket, [denial(bucket, "s3:ListBucket", "", **condition)])
    for end, status in (f"?{query}", 200), ("", 403), ("?delimiter=&prefix=", 403):
        assert signed_request(gateway, "GET", f"/{bucket}{end}")[0] == account("GET", f"/{bucket}{end}") == status


@pytest.mark.parametrize("case", INEFFECTIVE_DENIALS)
def test_denial_that_can_never_apply_is_refused(s3, bucket, case):
    action, resource, conditions = INEFFECTIVE_DENIALS[case]
    assert (
        error_code(lambda: set_policy(s3, bucket, [denial(bucket, action, resource, **conditions)]))
        == "MalformedPolicy"
    )
    assert error_code(s3.get_bucket_policy, Bucket=bucket) == "NoSuchBucketPolicy"


def test_principal_must_exist(gateway, s3, bucket):
    user = gateway.key["user"]
    for name in user.capitalize(), f"{user[:-1]}?", "x" * 5000:
        statements = [statement(bucket, name, "s3:GetObject", effect="Deny")]
        assert error_code(set_policy, s3=s3, bucket=bucket, statements=statements) == "MalformedPolicy"


@pytest.mark.parametrize("version", [{"Version": "2008-10-17"}, {}])
def test_variables_need_the_newer_language(s3, bucket, version):
    statements = [denial(bucket, "s3:GetObject", "/${aws:username}/*")]
    policy = json.dumps(version | {"Statement": statements})
    assert error_code(s3.put_bucket_policy, Bucket=bucket, Policy=policy) == "MalformedPolicy"
    set_policy(s3, bucket, statements)


def test_new_user_inherits_rights_only_on_request(cluster, gateway, s3, bucket, other_user):
    s3.put_object(Bucket=bucket, Key="k", Body=b"x")
    set_policy(s3, bucket, [statement(bucket, other_user["user"], "s3:GetObject")])
    cluster.nacre("s3", "user", "rm", other_user["user"])
    create = cluster.nacre.extended("s3", "user", "create", other_user["user"])
    message = create.error(status=errno.EEXIST)
    assert f"'{bucket}'" in message and "--inherit-policies" in message
    assert read(s3_client(gateway.url, create.json("--inherit-policies")), bucket, "k") == b"x"


def test_policy_of_the_manual_bounds_retention(gateway, s3, bucket):
    set_versioning(s3, bucket)
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 30}}}
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=lock)
    example = re.search("--policy '([^']*)'", (TOP / "docs/objects/s3-protection.md").read_text())[1]
    s3.put_bucket_policy(Bucket=bucket, Policy=example.replace("vault", bucket))
    client, target = s3_client(gateway.url, gateway.restricted_key("--bucket", bucket)), {"Bucket": bucket, "Key": "k"}
    client.put_object(**target)

    def outcomes(mode, days):
        until = datetime.now(UTC) + timedelta(days=days)
        new = target | {"ObjectLockMode": mode, "ObjectLockRetainUntilDate": until}
        fields = {"x-amz-object-lock-mode": mode, "x-amz-object-lock-retain-until-date": f"{until:%FT%TZ}"}
        return {
            is_allowed(client.put_object_retention, **target, Retention={"Mode": mode, "RetainUntilDate": until}),
            is_allowed(client.put_object, **new),
            is_allowed(client.copy_object, **new | {"Key": "copy"}, CopySource=f"{bucket}/k"),
            is_allowed(client.create_multipart_upload, **new),
            {204: True, 403: False}[post_form(client, bucket, "k", fields)],
        }

    assert outcomes("COMPLIANCE", 90.5) == outcomes("COMPLIANCE", 1) == outcomes("GOVERNANCE", 60) == {False}
    assert outcomes("COMPLIANCE", 30) == outcomes("COMPLIANCE", 90) == {True}


def test_policy_demands_that_nothing_is_replaced(gateway, s3, account, bucket):
    set_policy(s3, bucket, [denial(bucket, "s3:PutObject", Null={"s3:if-none-match": "true"})])
    path, new = f"/{bucket}/k", {"If-None-Match": "*"}
    for headers in {}, {"If-None-Match": ""}, {"If-None-Match": '"other"'}:
        assert signed_request(gateway, "PUT", path, "x", headers)[0] == account("PUT", path, headers) == 403
    assert [signed_request(gateway, "PUT", path, "x", new)[0], account("PUT", path, new)] == [200, 412]


def test_policy_can_exempt_parts_from_if_none_match(gateway, s3, bucket):
    conditions = {"Null": {"s3:if-none-match": "true"}, "Bool": {"s3:ObjectCreationOperation": "true"}}
    set_policy(s3, bucket, [denial(bucket, "s3:PutObject", **conditions)])
    target = {"Bucket": bucket, "Key": "k"}
    assert not is_allowed(s3.put_object, **target)
    upload = s3.create_multipart_upload(**target)["UploadId"]
    tag = s3.upload_part(**target, UploadId=upload, PartNumber=1, Body=b"x")["ETag"]
    body = (
        f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{tag}</ETag></Part></CompleteMultipartUpload>"
    )
    for headers, status in ({}, 403), ({"If-None-Match": "*"}, 200):
        assert signed_request(gateway, "POST", f"/{bucket}/k?uploadId={upload}", body, headers)[0] == status


def test_policy_accepts_dates_in_seconds_and_names_of_principals(gateway, s3, bucket):
    past, future, own = int(PAST.timestamp()), int(FUTURE.timestamp()), f"arn:aws:iam:::user/{gateway.key['user']}"
    for operator, key, denying, allowing in (
        ("DateGreaterThan", "aws:CurrentTime", past, future),
        ("NumericLessThan", "aws:EpochTime", str(future), str(past)),
        ("ArnNotEquals", "aws:PrincipalArn", f"{own}2", own),
    ):
        for value in denying, allowing:
            set_policy(s3, bucket, [denial(bucket, "s3:PutObject", **{operator: {key: value}})])
            assert is_allowed(s3.put_object, Bucket=bucket, Key="k") == (value == allowing)


@pytest.mark.soak("clients")
def test_policy_demands_a_version_of_tls(cluster, gateway, s3, bucket, workspace):
    certificate = make_certificate(workspace)
    secure = S3Gateway(cluster, "secure", gateway.key, ("--tls-certificates", workspace.path))
    client = s3_client(f"https://{secure.address}", gateway.key, certificate=certificate)
    for least in 1.3, 1.4:
        set_policy(s3, bucket, [denial(bucket, "s3:PutObject", NumericLessThan={"s3:TlsVersion": least})])
        assert is_allowed(client.put_object, Bucket=bucket, Key="k") == (least == 1.3)
    client.close()
    secure.stop()
