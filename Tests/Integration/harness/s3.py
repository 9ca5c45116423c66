"""An S3 gateway, and boto3 as its client."""

import os
import socket
from urllib.parse import urlsplit

import boto3
from botocore.config import Config

from .processes import TIMEOUT


class S3Gateway:
    """A gateway of a cluster. Without a `key`, it gets a new user."""

    def __init__(self, cluster, name="s3", key=None):
        self.cluster, self.name, self.address = cluster, name, cluster.workspace.address()
        self.start()
        self.key = key or cluster.nacre.json("s3", "user", "create", f"user-of-{name}")

    def start(self):
        self.process = self.cluster.start_daemon(self.name, "s3", "serve", "--listen", self.address)

    def client(self, signature="s3v4"):
        os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
        return boto3.session.Session().client(
            "s3",
            endpoint_url=f"http://{self.address}",
            aws_access_key_id=self.key["access_key"],
            aws_secret_access_key=self.key["secret_key"],
            region_name="us-east-1",
            config=Config(signature_version=signature, retries={"max_attempts": 0}, read_timeout=TIMEOUT, proxies={}),
        )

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
