"""Restricted keys, bucket policies and public buckets, and a browser as their client."""

import errno
import json
import re
import shlex
import sys

import pytest
from botocore.exceptions import ClientError
from harness.commands import Command
from harness.processes import wait_until
from harness.s3 import PAST, S3Gateway, all_keys, error_code, read, s3_client, set_rules, set_versioning
from harness.s3_access import is_allowed, set_policy, statement
from harness.web import browser, request

RIGHTS = ("read", "list", "write", "delete", "delete-versions")
PAGE = """<!doctype html><meta charset="utf-8"><pre id="result"></pre>
<script>
const input = %s;
async function outcome(url, options) {
  try {
    const response = await fetch(url, options);
    return [response.status, response.headers.get("ETag"), await response.text()];
  } catch {
    return "blocked";
  }
}
function form(text) {
  const body = new FormData();
  for (const [name, value] of Object.entries(input.form.fields)) body.append(name, value);
  body.append("file", new Blob([text]), "Grüße.txt");
  return outcome(input.form.url, {method: "POST", body});
}
(async () => {
  result.textContent = JSON.stringify({
    form: await form("from a form"),
    large: await form("x".repeat(2000)),
    put: await outcome(input.put, {method: "PUT", body: "from a script", headers: {"Content-Type": "text/x-note"}}),
    get: await outcome(input.get),
    delete: await outcome(input.delete, {method: "DELETE"}),
  }).replace(/[<>&]/g, " ");
})();
</script>
"""


@pytest.mark.parametrize("right", RIGHTS)
def test_restricted_key_has_only_its_right_under_its_prefix(gateway, s3, bucket, right):
    s3.create_bucket(Bucket=f"{bucket}-other")
    set_versioning(s3, bucket)
    client = s3_client(gateway.url, gateway.restricted_key("--bucket", bucket, "--prefix", "mine/", "--allow", right))

    def rights(name, key):
        target = {"Bucket": name, "Key": key}
        version = s3.put_object(**target, Body=b"x").get("VersionId", "null")
        allowed = (
            is_allowed(client.get_object, **target),
            is_allowed(client.list_objects_v2, Bucket=name, Prefix=key),
            is_allowed(client.put_object, **target, Body=b"y"),
            is_allowed(client.delete_object, **target),
            is_allowed(client.delete_object, **target, VersionId=version),
        )
        return [each for each, is_granted in zip(RIGHTS, allowed, strict=True) if is_granted]

    assert rights(bucket, "mine/k") == [right]
    assert rights(bucket, "mine") == rights(f"{bucket}-other", "mine/k") == []


def test_restricted_key_reaches_no_settings_and_copies_nothing_from_outside(gateway, s3, bucket):
    key = gateway.restricted_key("--bucket", bucket, "--prefix", "mine/", "--allow", ",".join(RIGHTS))
    client = s3_client(gateway.url, key)
    s3.put_object(Bucket=bucket, Key="secret", Body=b"x")
    assert not is_allowed(client.copy_object, Bucket=bucket, Key="mine/k", CopySource=f"{bucket}/secret")
    answer = client.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "secret"}, {"Key": "mine/k"}]})
    assert [(error["Key"], error["Code"]) for error in answer["Errors"]] == [("secret", "AccessDenied")]
    assert request(client.generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "secret"}))[0] == 403
    assert not is_allowed(set_versioning, client=client, bucket=bucket)
    assert not is_allowed(lambda: set_rules(client, bucket, {"Expiration": {"Date": PAST}}))
    assert not is_allowed(set_policy, s3=client, bucket=bucket, statements=[statement(bucket, key["user"], "s3:*")])
    for call in (client.get_bucket_policy, client.delete_bucket_cors, client.delete_bucket):
        assert not is_allowed(call, Bucket=bucket)
    assert not is_allowed(client.create_bucket, Bucket=f"{bucket}-new")
    assert all_keys(s3, bucket) == ["secret"]


@pytest.mark.parametrize(
    ("prefix", "rights", "examples"),
    [
        ("it's mine/", "read,list,write,delete", ["ls", "cp", "cp", "rm", "restic"]),
        ("mine", "read,list", ["ls", "cp"]),
        ("", "write", ["cp"]),
    ],
)
def test_restricted_key_may_run_its_examples(gateway, s3, bucket, workspace, prefix, rights, examples):
    s3.put_object(Bucket=bucket, Key=f"{prefix}FILE")
    options = ("--bucket", bucket, "--prefix", prefix, "--allow", rights, "--endpoint", gateway.url)
    text = gateway.cluster.nacre("s3", "key", "create", gateway.key["user"], *options)
    lines = [line.strip() for line in text.splitlines() if line.startswith("    ")]
    aws = [shlex.split(line)[4:] for line in lines if line.startswith("aws ")]
    assert [arguments[0] for arguments in aws] + ["restic" for line in lines if line.startswith("restic ")] == examples
    assert {argument for arguments in aws for argument in arguments[1:]} <= {
        "FILE",
        *(f"s3://{bucket}/{prefix}{end}" for end in ("", "FILE")),
    }
    env = {"RESTIC_PASSWORD": "secret", "RCLONE_CONFIG": workspace / "rclone.conf", "AWS_EC2_METADATA_DISABLED": "true"}
    Command(workspace, "sh", env=env)("-ec", "\n".join(line for line in lines if not line.startswith("aws ")))


def test_bucket_is_created_only_with_the_ownership_that_it_has(s3, bucket):
    new = {"Bucket": f"{bucket}-owned"}
    for ownership in ("BucketOwnerPreferred", "ObjectWriter"):
        assert error_code(s3.create_bucket, **new, ObjectOwnership=ownership) == "NotImplemented"
    assert error_code(s3.head_bucket, **new) == "404"
    s3.create_bucket(**new, ObjectOwnership="BucketOwnerEnforced")


def test_unknown_right_is_refused(cluster, gateway):
    create = ("s3", "key", "create", gateway.key["user"], "--allow", "read,admin")
    assert "delete-versions" in cluster.nacre.error(*create, status=errno.EINVAL)


def test_policy_shares_a_prefix_with_another_user(gateway, s3, bucket, other_user):
    client = s3_client(gateway.url, other_user)
    for key, tags in (("shared/a", ""), ("shared/draft", "state=draft"), ("private", "")):
        s3.put_object(Bucket=bucket, Key=key, Body=b"x", Tagging=tags)
    assert not is_allowed(client.get_object, Bucket=bucket, Key="shared/a")
    drafts = {"StringEquals": {"s3:ExistingObjectTag/state": "draft"}}
    statements = [
        statement(bucket, other_user["user"], ["s3:GetObject", "s3:PutObject"], "/shared/*"),
        statement(bucket, other_user["user"], "s3:ListBucket", "", Condition={"StringLike": {"s3:prefix": "shared/*"}}),
        statement(bucket, other_user["user"], "s3:GetObject", effect="Deny", Condition=drafts),
    ]
    set_policy(s3, bucket, statements)
    client.put_object(Bucket=bucket, Key="shared/b", Body=b"gift")
    assert (read(client, bucket, "shared/a"), read(s3, bucket, "shared/b")) == (b"x", b"gift")
    assert client.list_objects_v2(Bucket=bucket, Prefix="shared/")["KeyCount"] == 3
    assert not is_allowed(client.list_objects_v2, Bucket=bucket)
    assert not is_allowed(client.delete_object, Bucket=bucket, Key="shared/a")
    for key in ("private", "shared/draft", "missing"):
        assert not is_allowed(client.get_object, Bucket=bucket, Key=key)

    unknown = statement(bucket, other_user["user"], "s3:*", Condition={"Bool": {"aws:MultiFactorAuthPresent": "true"}})
    assert error_code(set_policy, s3=s3, bucket=bucket, statements=[unknown]) == "MalformedPolicy"
    assert json.loads(s3.get_bucket_policy(Bucket=bucket)["Policy"])["Statement"] == statements


def test_only_a_trusted_proxy_names_the_address_of_the_client(cluster, gateway, s3, bucket, other_user):
    proxied = S3Gateway(cluster, "proxied", other_user, ("--trusted-proxy", "127.0.0.0/8"))
    s3.put_object(Bucket=bucket, Key="k", Body=b"x")
    office = {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}
    set_policy(s3, bucket, [statement(bucket, other_user["user"], "s3:GetObject", Condition=office)])

    def status(url, forwarded):
        signed = s3_client(url, other_user).generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "k"})
        return request(signed, headers={"X-Forwarded-For": forwarded})[0]

    assert status(proxied.url, "192.0.2.7") == 200
    # The proxy appends the address that it has seen to what the client has sent.
    assert status(proxied.url, "192.0.2.7, 198.51.100.1") == 403
    assert status(gateway.url, "192.0.2.7") == 403
    proxied.stop()


def test_change_of_settings_holds_at_once_on_another_gateway(cluster, gateway, s3, bucket, other_user):
    other = S3Gateway(cluster, "other", gateway.key)
    owner, client = other.client(), other.client(key=other_user)
    target = {"Bucket": bucket, "Key": "k"}
    owner.put_object(**target, Body=b"x")
    for _ in range(5):
        set_policy(s3, bucket, [statement(bucket, other_user["user"], "s3:GetObject")])
        assert is_allowed(client.get_object, **target)
        s3.delete_bucket_policy(Bucket=bucket)
        assert not is_allowed(client.get_object, **target)
        for status in ("Enabled", "Suspended"):
            set_versioning(s3, bucket, status)
            assert (owner.put_object(**target, Body=b"x").get("VersionId", "null") == "null") == (status == "Suspended")
    other.stop()


@pytest.mark.long
def test_public_bucket_needs_the_consent_of_the_administrator(own_cluster):
    cluster = own_cluster()
    gateway = S3Gateway(cluster)
    s3, url = gateway.client(), f"{gateway.url}/site"
    s3.create_bucket(Bucket="site")
    s3.put_object(Bucket="site", Key="page", Body=b"hello")
    public = {"s3": s3, "bucket": "site", "statements": [statement("site", "*", "s3:GetObject")]}
    with pytest.raises(ClientError, match="s3_anonymous_access"):
        set_policy(**public)

    cluster.nacre("config", "set", "global", "s3_anonymous_access", "true")
    wait_until("the gateway accepts the policy", lambda: is_allowed(set_policy, **public))
    assert request(f"{url}/page") == (200, "hello")
    assert request(url)[0] == request(f"{url}/page", "PUT", body=b"x")[0] == request(f"{url}/page", "DELETE")[0] == 403
    assert request(f"{url}/page?response-content-type=text/html")[0] == 400
    cluster.nacre("config", "set", "global", "s3_anonymous_access", "false")
    wait_until("the bucket is closed again", lambda: request(f"{url}/page")[0] == 403)
    gateway.stop()


def test_browser_uploads_from_the_origin_that_the_bucket_allows(s3, bucket, workspace):
    def presigned(method, **parameters):
        return s3.generate_presigned_url(method, Params={"Bucket": bucket, "Key": "note", **parameters})

    conditions = [["content-length-range", 1, 1000]]
    parameters = {
        "form": s3.generate_presigned_post(bucket, "forms/${filename}", Conditions=conditions),
        "put": presigned("put_object", ContentType="text/x-note"),
        "get": presigned("get_object"),
        "delete": presigned("delete_object"),
    }
    (workspace / "index.html").write_text(PAGE % json.dumps(parameters))

    def serve_page():
        address = workspace.address()
        workspace.spawn("web", sys.executable, "-m", "http.server", "--bind", *address.split(":"))
        wait_until("the page is served", lambda: request(f"http://{address}/")[0] == 200)
        return f"http://{address}"

    def visit(origin):
        return json.loads(re.search(r'id="result">(.*?)</pre>', browser(workspace)("--dump-dom", origin))[1])

    origin = serve_page()
    rule = {"AllowedOrigins": [origin], "AllowedMethods": ["GET", "PUT", "POST"], "AllowedHeaders": ["content-type"]}
    s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [rule | {"ExposeHeaders": ["ETag"]}]})
    seen = visit(origin)
    tag = s3.head_object(Bucket=bucket, Key="note")["ETag"]
    assert (seen["put"], seen["get"], seen["delete"]) == ([200, tag, ""], [200, tag, "from a script"], "blocked")
    assert seen["form"][0] == 204 and read(s3, bucket, "forms/Grüße.txt") == b"from a form"
    assert seen["large"][0] == 400 and "EntityTooLarge" in seen["large"][2]

    s3.delete_object(Bucket=bucket, Key="note")
    assert set(visit(serve_page()).values()) == {"blocked"}
    assert "note" not in all_keys(s3, bucket)
