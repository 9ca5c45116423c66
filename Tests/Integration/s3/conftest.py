"""An S3 gateway of the shared cluster."""

import itertools

import pytest
from harness.s3 import S3Gateway
from harness.s3_access import SwiftAccount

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


@pytest.fixture
def other_user(cluster, bucket):
    """The key of another user."""
    return cluster.nacre.json("s3", "user", "create", f"other-of-{bucket}")


@pytest.fixture(scope="session")
def account(gateway):
    """The user of `s3`, through Swift."""
    return SwiftAccount(gateway)


@pytest.fixture
def s3_cluster(own_cluster):
    """A cluster for this test alone. Its pools for S3 have few PGs, so that they are ready sooner."""
    cluster = own_cluster()
    for name in "s3.index", "s3.data":
        cluster.nacre("osd", "pool", "create", name, 2)
        cluster.nacre("osd", "pool", "application", "enable", name, "s3")
    return cluster
