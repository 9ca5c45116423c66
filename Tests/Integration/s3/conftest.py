"""An S3 gateway of the shared cluster."""

import itertools
import os

import boto3
import pytest
from botocore.config import Config
from harness.processes import TIMEOUT

bucket_numbers = itertools.count()


@pytest.fixture(scope="session")
def s3(cluster):
    """A client with the key of a new user. It does not retry, so that no error is hidden."""
    address = cluster.workspace.address()
    cluster.start_daemon("s3", "s3", "serve", "--listen", address)
    key = cluster.nacre.json("s3", "user", "create", "tester")
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    client = boto3.client(
        "s3",
        endpoint_url=f"http://{address}",
        aws_access_key_id=key["access_key"],
        aws_secret_access_key=key["secret_key"],
        region_name="us-east-1",
        config=Config(signature_version="s3v4", retries={"max_attempts": 0}, read_timeout=TIMEOUT, proxies={}),
    )
    yield client
    client.close()


@pytest.fixture
def bucket(s3):
    """The name of a new bucket."""
    name = f"bucket{next(bucket_numbers)}"
    s3.create_bucket(Bucket=name)
    return name
