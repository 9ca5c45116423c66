"""An S3 gateway of the shared cluster."""

import itertools

import pytest
from harness.s3 import S3Gateway

bucket_numbers = itertools.count()


@pytest.fixture(scope="session")
def gateway(cluster):
    return S3Gateway(cluster)


@pytest.fixture(scope="session")
def s3(gateway):
    """A client with the key of a new user. It does not retry, so that no error is hidden."""
    client = gateway.client()
    yield client
    client.close()


@pytest.fixture
def bucket(s3):
    """The name of a new bucket."""
    name = f"bucket{next(bucket_numbers)}"
    s3.create_bucket(Bucket=name)
    return name
