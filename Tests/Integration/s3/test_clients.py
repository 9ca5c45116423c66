"""Presigned URLs, load balancers, and clients that are slow or stall."""

import contextlib
import resource
import time
import urllib.request

import pytest
from harness.disks import MIB, assert_same, random_bytes
from harness.s3 import S3Gateway

direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))


@pytest.mark.parametrize("signature", ["s3", "s3v4"])
def test_a_presigned_url_takes_a_plain_put(gateway, s3, bucket, signature):
    # With version 4, boto3 expects metadata in the headers.
    metadata = {"a": "b"} if signature == "s3" else {}
    target = {"Bucket": bucket, "Key": "k"}
    url = gateway.client(signature).generate_presigned_url("put_object", Params=target | {"Metadata": metadata})
    with gateway.begin("PUT", url, "Content-Length: 5") as connection:
        connection.sendall(b"hello")
        assert connection.recv(12) == b"HTTP/1.1 200"
    stored = s3.get_object(**target)
    assert (stored["Body"].read(), stored["Metadata"]) == (b"hello", metadata)


def test_an_empty_upload_gets_100_continue(gateway, s3, bucket):
    url = s3.generate_presigned_url("put_object", Params={"Bucket": bucket, "Key": "empty"})
    with gateway.begin("PUT", url, "Content-Length: 0", "Expect: 100-continue") as connection:
        lines = connection.makefile("rb")
        assert [lines.readline()[:12] for _ in range(3)] == [b"HTTP/1.1 100", b"\r\n", b"HTTP/1.1 200"]


def test_load_balancers_need_no_key(gateway):
    assert direct.open(f"http://{gateway.address}/swift/healthcheck").status == 200


@pytest.mark.long
def test_stalled_clients_keep_nobody_waiting(cluster, gateway, s3, bucket):
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    capped = S3Gateway(cluster, "capped", gateway.key)
    resource.prlimit(capped.process.child.pid, resource.RLIMIT_DATA, (1024 * MIB, 1024 * MIB))
    client, data = capped.client(), random_bytes(12 * MIB)
    client.put_object(Bucket=bucket, Key="large", Body=data)
    download, upload = (
        client.generate_presigned_url(method, Params={"Bucket": bucket, "Key": key})
        for method, key in (("get_object", "large"), ("put_object", "stalled"))
    )
    with contextlib.ExitStack() as stalled:
        for _ in range(1000):
            assert stalled.enter_context(capped.begin("GET", download)).recv(12) == b"HTTP/1.1 200"
            stalled.enter_context(capped.begin("PUT", upload, f"Content-Length: {8 * MIB}")).sendall(data[:30_000])
        client.put_object(Bucket=bucket, Key="other", Body=data)
        assert_same(client.get_object(Bucket=bucket, Key="other")["Body"].read(), data)
        assert client.list_objects_v2(Bucket=bucket)["KeyCount"] == 2
    capped.process.stop()


@pytest.mark.soak("clients")
@pytest.mark.parametrize(("size", "rate", "header"), [(3 * MIB, 80_000, "close"), (8 * MIB, 10_000, "keep-alive")])
def test_a_slow_download_completes(gateway, s3, bucket, size, rate, header):
    data = random_bytes(size)
    s3.put_object(Bucket=bucket, Key="k", Body=data)
    url = s3.generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "k"})
    # Longer than two periods in which the gateway wants progress.
    received, end = bytearray(), time.monotonic() + 140
    with gateway.begin("GET", url, f"Connection: {header}") as connection:
        while not received.endswith(data[-100:]):
            piece = connection.recv(rate // 10)
            assert piece, f"cut off after {len(received)} bytes"
            received += piece
            if time.monotonic() < end:
                time.sleep(len(piece) / rate)
    assert_same(bytes(received[-size:]), data)
