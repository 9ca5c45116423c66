"""The metrics and the access log of a gateway."""

import json
import signal

from harness.commands import Command
from harness.processes import wait_until
from harness.s3 import S3Gateway, error_code, read
from harness.web import request


def samples(text):
    return {name: float(value) for name, value in (line.rsplit(" ", 1) for line in text.splitlines() if line[0] != "#")}


def test_metrics_count_requests_and_name_no_objects(cluster, gateway, bucket, workspace):
    address = workspace.address()
    measured = S3Gateway(cluster, "measured", gateway.key, ("--metrics-listen", address))
    s3 = measured.client()
    s3.put_object(Bucket=bucket, Key="private-name", Body=bytes(5000))
    for _ in range(2):
        read(s3, bucket, "private-name")
    error_code(s3.get_object, Bucket=bucket, Key="missing")

    _, text = request(f"http://{address}/metrics")
    found = samples(text)
    expected = {"req": 4, "failed_req": 1, "put": 1, "put_b": 5000, "get": 2, "get_b": 10_000}
    assert {name: found[f"ceph_rgw_{name}"] for name in expected} == expected
    assert found['nacre_s3_request_seconds_count{operation="GetObject",status="404"}'] == 1
    assert found["nacre_s3_connections"] >= 1
    assert "private-name" not in text and gateway.key["access_key"] not in text
    (workspace / "metrics").write_text(text)
    result = Command(workspace, "sh").attempt("-c", "promtool check metrics <metrics")
    # It has remarks about names that come from Ceph.
    assert [line for line in (result.stdout + result.stderr).splitlines() if not line.startswith("ceph_rgw_")] == []
    measured.stop()


def test_access_log_has_a_line_for_each_request_and_no_secrets(cluster, gateway, bucket, workspace):
    log, key = workspace / "access.log", gateway.key
    logged = S3Gateway(cluster, "logged", key, ("--access-log", log))
    s3, target = logged.client(), {"Bucket": bucket, "Key": 'a "name"\n'}
    number = s3.put_object(**target, Body=b"hello")["ResponseMetadata"]["RequestId"]
    url = s3.generate_presigned_url("get_object", Params=target)
    request(url)
    request(f"{logged.url}/{bucket}")
    request(f"{logged.url}/auth/v1.0", headers={"X-Auth-User": f"{key['user']}:swift", "X-Auth-Key": key["secret_key"]})

    wait_until("the log has all lines", lambda: log.read_text().count("\n") == 4)
    lines = [json.loads(line) for line in log.read_text().splitlines()]
    denied = lines.pop(2)
    assert (denied["method"], denied["path"], denied["status"], denied["user"]) == ("GET", f"/{bucket}", 403, None)
    assert [line["operation"] for line in lines] == ["PutObject", "GetObject", "SwiftLogin"]
    assert {(line["status"], line["user"]) for line in lines} == {(200, key["user"])}
    assert (lines[0]["request_id"], lines[0]["client"]) == (number, "127.0.0.1")
    assert lines[0]["bytes_received"] == lines[1]["bytes_sent"] == 5
    assert url.split("Signature=")[1] not in log.read_text() and key["secret_key"] not in log.read_text()

    log.rename(workspace / "rotated")
    logged.process.child.send_signal(signal.SIGHUP)
    wait_until("the log is opened again", lambda: s3.head_object(**target) and log.exists() and log.read_text())
    logged.stop()
