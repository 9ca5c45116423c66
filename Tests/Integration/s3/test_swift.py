"""python-swiftclient as a client of the Swift API. What one API writes, the other reads."""

import io
import json
import sys
import time
from urllib.parse import urlsplit

import pytest
from boto3.s3.transfer import TransferConfig
from harness.commands import Command
from harness.disks import MIB, assert_same, random_bytes
from harness.processes import wait_until
from harness.s3 import FUTURE, all_keys, all_versions, error_code, read
from harness.web import request
from harness.workspace import Workspace

SWIFTCLIENT = "python-swiftclient==4.11.0"
NAME = "a folder/Grüße + 100%.txt"


@pytest.fixture(scope="session")
def swift_program():
    """It is in a virtual environment, because Debian's package would hide the compiler of the same name."""
    with Workspace() as workspace:
        Command(workspace, sys.executable)("-m", "venv", "--without-pip", "--system-site-packages", "python")
        Command(workspace, workspace / "python/bin/python")("-m", "pip", "install", "--ignore-installed", SWIFTCLIENT)
        yield workspace / "python/bin/swift"


@pytest.fixture
def swift_with(swift_program, gateway, workspace):
    """A function that returns the client for a key."""

    def log_in(key):
        login = ("--auth", f"{gateway.url}/auth/v1.0", "--user", f"{key['user']}:swift", f"--key={key['secret_key']}")
        return Command(workspace, swift_program, *login, "--retries", 0)

    return log_in


@pytest.fixture
def swift(swift_with, gateway):
    return swift_with(gateway.key)


@pytest.fixture
def send(swift):
    """A function that sends a request with a token, for what the program has no command for."""
    settings = dict(line.removeprefix("export ").split("=", 1) for line in swift.lines("auth"))

    def run(method, path, headers=None, body=None):
        headers = {"X-Auth-Token": settings["OS_AUTH_TOKEN"], **(headers or {})}
        return request(settings["OS_STORAGE_URL"] + path, method, headers, body)

    run.account = urlsplit(settings["OS_STORAGE_URL"]).path
    return run


def download(swift, container, name):
    """The client compares the content with the ETag."""
    swift("download", container, name, "--output", "downloaded")
    return (swift.workspace / "downloaded").read_bytes()


@pytest.mark.long
def test_each_api_reads_what_the_other_has_written(swift, s3, bucket, workspace):
    (workspace / "file").write_text("by Swift")
    swift("upload", bucket, "file", "--object-name", NAME, "--meta", "Color:blue", "-H", "Content-Type: text/x-note")
    stored = s3.get_object(Bucket=bucket, Key=NAME)
    assert (stored["Body"].read(), stored["ContentType"]) == (b"by Swift", "text/x-note")
    assert stored["Metadata"]["color"] == "blue"
    swift("post", bucket, NAME, "--meta", "Shape:round")
    swift("copy", bucket, NAME, "--destination", f"/{bucket}/copy")
    assert s3.head_object(Bucket=bucket, Key="copy")["Metadata"] == {"shape": "round"}

    data = random_bytes(9 * MIB)
    s3.put_object(Bucket=bucket, Key="small", Body=b"by S3", Metadata={"color": "red"})
    s3.upload_fileobj(io.BytesIO(data), bucket, "parts", Config=TransferConfig(multipart_chunksize=5 * MIB))
    assert download(swift, bucket, "small") == b"by S3" and "Meta Color: red" in swift("stat", bucket, "small")
    assert_same(download(swift, bucket, "parts"), data)
    assert swift.lines("list", bucket, "--delimiter", "/") == ["a folder/", "copy", "parts", "small"]
    assert "Objects: 4" in swift("stat", bucket) and bucket in swift.lines("list")
    swift("delete", bucket)
    assert error_code(s3.list_objects_v2, Bucket=bucket) == "NoSuchBucket"


@pytest.mark.parametrize("kind", ["--use-dlo", "--use-slo"])
def test_large_object_is_joined_for_both_apis(swift, s3, bucket, workspace, kind):
    data = random_bytes(3 * MIB + 5)
    (workspace / "large").write_bytes(data)
    swift("upload", kind, "--segment-size", MIB, bucket, "large")
    assert len(all_keys(s3, f"{bucket}_segments")) == 4
    assert_same(download(swift, bucket, "large"), data)
    assert_same(read(s3, bucket, "large"), data)
    assert_same(read(s3, bucket, "large", Range=f"bytes={MIB - 3}-{2 * MIB + 3}"), data[MIB - 3 : 2 * MIB + 4])
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/large")
    swift("delete", bucket, "large")
    assert all_keys(s3, f"{bucket}_segments") == []
    assert_same(read(s3, bucket, "copy"), data)


def test_static_large_object_with_a_changed_segment_is_not_downloaded(swift, s3, bucket, workspace):
    (workspace / "large").write_bytes(random_bytes(2 * MIB))
    swift("upload", "--use-slo", "--segment-size", MIB, bucket, "large")
    s3.put_object(Bucket=f"{bucket}_segments", Key=all_keys(s3, f"{bucket}_segments")[1], Body=bytes(MIB))
    swift.refused("download", bucket, "large", "--output", "downloaded")


@pytest.mark.long
def test_temporary_url_allows_one_method_on_one_object(swift, send, gateway, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"hello")
    s3.put_object(Bucket=bucket, Key="l", Body=b"other")
    swift("post", bucket, "--meta", "Temp-URL-Key:first")

    def url(method, *options, until=600):
        return gateway.url + swift("tempurl", *options, method, until, f"{send.account}/{bucket}/k", "first").strip()

    reading = url("GET")
    assert request(reading) == request(url("GET", "--digest", "sha1")) == (200, "hello")
    assert request(reading.replace("/k?", "/l?"))[0] == request(reading, "DELETE")[0] == 401
    assert request(url("GET", "--absolute", until=1_600_000_000))[0] == 401
    assert request(url("PUT"), "PUT", body=b"new")[0] == 201 and read(s3, bucket, "k") == b"new"
    swift("post", bucket, "--meta", "Temp-URL-Key:second")
    assert request(reading)[0] == 401


def test_bulk_delete_reports_each_name(swift, send, s3, bucket):
    # The client deletes so many objects in bulk.
    names = [f"many/ü {number}" for number in range(30)]
    for name in [*names, "a", "b"]:
        s3.put_object(Bucket=bucket, Key=name, Body=b"")
    assert "bulk-delete" in swift.attempt("--debug", "delete", bucket, *names).stderr
    headers = {"Accept": "application/json", "Content-Type": "text/plain"}
    _, text = send("POST", "?bulk-delete", headers, f"/{bucket}/a\n/{bucket}/missing\n/{bucket}\n".encode())
    report = json.loads(text)
    assert (report["Number Deleted"], report["Number Not Found"], len(report["Errors"])) == (1, 1, 1)
    assert all_keys(s3, bucket) == ["b"]


def test_expired_object_is_gone_in_both_apis(cluster, swift, send, s3, bucket, workspace):
    (workspace / "later").write_text("x")
    swift("upload", bucket, "later", "-H", f"X-Delete-At: {int(FUTURE.timestamp())}")
    assert f"X-Delete-At: {int(FUTURE.timestamp())}" in swift("stat", bucket, "later")
    assert send("PUT", f"/{bucket}/past", {"X-Delete-At": "1600000000"}, b"x")[0] == 400
    began = int(time.time())
    assert send("PUT", f"/{bucket}/soon", {"X-Delete-After": "2"}, b"x")[0] == 201
    wait_until("the object has expired", lambda: send("GET", f"/{bucket}/soon")[0] == 404)
    assert time.time() >= began + 2
    assert error_code(s3.get_object, Bucket=bucket, Key="soon") == "NoSuchKey"
    cluster.nacre("s3", "sweep")
    assert [entry["Key"] for entry in all_versions(s3, bucket)[0]] == ["later"]


def test_swift_cannot_remove_a_locked_version(send, s3, bucket):
    bucket += "-locked"
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    lock = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": FUTURE}
    version = s3.put_object(Bucket=bucket, Key="k", Body=b"kept", **lock)["VersionId"]
    assert send("POST", f"/{bucket}/k", {"X-Object-Meta-A": "b"})[0] == 202
    assert send("PUT", f"/{bucket}/k", body=b"other")[0] == 201
    assert send("DELETE", f"/{bucket}/k")[0] == 204
    assert send("DELETE", f"/{bucket}")[0] == 409
    assert read(s3, bucket, "k", VersionId=version) == b"kept"


def test_login_has_the_scope_of_its_key(swift_with, gateway, s3, bucket, workspace):
    assert "401" in swift_with(gateway.key | {"secret_key": "wrong"}).refused("list")
    swift = swift_with(gateway.restricted_key("--bucket", bucket, "--prefix", "mine/", "--allow", "read,list,write"))
    s3.put_object(Bucket=bucket, Key="secret", Body=b"hidden")
    (workspace / "file").write_text("x")
    upload = ("upload", "--leave-segments", bucket, "file", "--object-name")
    swift(*upload, "mine/k")
    assert download(swift, bucket, "mine/k") == b"x"
    swift_with(gateway.key)(*upload, "mine/joined", "-H", f"X-Object-Manifest: {bucket}/secret")
    for forbidden in (
        ("download", bucket, "secret"),
        ("download", bucket, "mine/joined"),
        ("delete", bucket, "mine/k"),
        (*upload, "mine/k", "-H", "X-Delete-After: 1"),
        ("post", bucket, "--meta", "Temp-URL-Key:mine"),
    ):
        assert "403" in swift.refused(*forbidden)
