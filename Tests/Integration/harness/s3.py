"""An S3 gateway, and boto3 as its client."""

import base64
import os
import socket
from datetime import UTC, datetime
from urllib.parse import urlsplit

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from .commands import Command
from .disks import random_bytes
from .processes import TIMEOUT, wait_until
from .truth import check_waits, register_gateway
from .web import request

# Dates of locks that do not end, and of rules that are due.
FUTURE = datetime(2099, 1, 1, tzinfo=UTC)
PAST = datetime(2020, 1, 1, tzinfo=UTC)


def s3_url(host):
    return f"http://{host.address}:7480"


def s3_client(url, key, signature="s3v4", region="us-east-1", retries=0, certificate=None):
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    config = Config(signature_version=signature, retries={"max_attempts": retries}, read_timeout=TIMEOUT, proxies={})
    return boto3.session.Session().client(
        "s3",
        endpoint_url=url,
        aws_access_key_id=key["access_key"],
        aws_secret_access_key=key["secret_key"],
        region_name=region,
        verify=certificate and str(certificate),
        config=config,
    )


def key_environment(key):
    """The variables that give a key to other clients."""
    return {
        "AWS_ACCESS_KEY_ID": key["access_key"],
        "AWS_SECRET_ACCESS_KEY": key["secret_key"],
        "AWS_EC2_METADATA_DISABLED": "true",
    }


def all_keys(client, bucket):
    pages = client.get_paginator("list_objects_v2").paginate(Bucket=bucket)
    return [entry["Key"] for page in pages for entry in page.get("Contents", [])]


def all_versions(client, bucket, prefix="", page_size=1000):
    """The entries of the versions, and those of the delete markers."""
    paginator = client.get_paginator("list_object_versions")
    pages = list(paginator.paginate(Bucket=bucket, Prefix=prefix, MaxKeys=page_size))
    return [[entry for page in pages for entry in page.get(kind, [])] for kind in ("Versions", "DeleteMarkers")]


def read(client, bucket, key, **options):
    return client.get_object(Bucket=bucket, Key=key, **options)["Body"].read()


def error_code(call, **arguments):
    with pytest.raises(ClientError) as failure:
        call(**arguments)
    return failure.value.response["Error"]["Code"]


def set_versioning(client, bucket, status="Enabled"):
    client.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})


def set_rules(client, bucket, *rules):
    rules = [{"Status": "Enabled", "Filter": {}} | rule for rule in rules]
    client.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": rules})


def make_certificate(workspace):
    """Makes the workspace a directory for `--tls-certificates`, and returns the file that clients must trust."""
    subject = ("-subj", "/CN=127.0.0.1", "-addext", "subjectAltName=IP:127.0.0.1")
    files = ("-keyout", "server-key.pem", "-out", "server-cert.pem")
    Command(workspace, "openssl")("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", 2, *subject, *files)
    return workspace / "server-cert.pem"


def key_line(number, seed=None):
    """A line of a file with master keys."""
    return f"{number} {base64.b64encode(random_bytes(32, seed or number)).decode()}\n"


def health_lines(cluster, check):
    """The details of a health check; empty if it is not raised."""
    return "\n".join(line["message"] for line in cluster.health_checks().get(check, {}).get("detail", []))


class S3Gateway:
    """A gateway of a cluster. Without a `key`, it gets a new user."""

    def __init__(self, cluster, name="s3", key=None, options=()):
        self.cluster, self.name, self.address = cluster, name, cluster.workspace.address()
        self.url = f"http://{self.address}"
        self.options, self.clients = options, []
        register_gateway(cluster, name, self.address)
        self.start()
        self.key = key or cluster.nacre.json("s3", "user", "create", f"user-of-{name}")

    def start(self):
        self.process = self.cluster.start_daemon(self.name, "s3", "serve", "--listen", self.address, *self.options)

    def stop(self):
        """Closes its clients first, because the gateway waits some seconds for each that is still connected."""
        for client in self.clients:
            client.close()
        self.process.stop()

    def client(self, signature="s3v4", key=None):
        self.clients.append(s3_client(self.url, key or self.key, signature))
        check_waits(self.clients[-1], self.address)
        return self.clients[-1]

    def restricted_key(self, *options):
        """A new key of the same user."""
        return self.cluster.nacre.json("s3", "key", "create", self.key["user"], *options)

    def health_status(self):
        return request(f"{self.url}/swift/healthcheck")[0]

    def wait_for_fault(self, text):
        """Waits until health names this gateway with the text, and returns that line. Its health URL must agree."""
        line = wait_until(f"health says '{text}'", lambda: next((each for each in self._faults() if text in each), ""))
        assert self.health_status() == 503
        return line

    def wait_until_sound(self):
        wait_until(f"{self.name} has no fault", lambda: self.health_status() == 200 and not self._faults())

    def _faults(self):
        lines = health_lines(self.cluster, "S3_GATEWAY_FAULT").splitlines()
        return [line for line in lines if f":{urlsplit(self.url).port}: " in line]

    def begin(self, method, url, *headers):
        """Sends the head of a request to a presigned URL. The socket has the small buffers of a slow link."""
        connection = socket.socket()
        connection.settimeout(TIMEOUT)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 32768)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
        parts = urlsplit(url)
        connection.connect((parts.hostname, parts.port))
        lines = [f"{method} {parts.path}?{parts.query} HTTP/1.1", f"Host: {self.address}", *headers, "", ""]
        connection.sendall("\r\n".join(lines).encode())
        return connection
