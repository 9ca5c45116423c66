"""boto3 as a client of the S3 gateway."""

import io

import pytest
from boto3.s3.transfer import TransferConfig
from botocore.exceptions import ClientError
from harness.disks import MIB, assert_same, random_bytes

pytestmark = pytest.mark.smoke


def test_object_is_stored_listed_and_deleted(s3, bucket):
    s3.put_object(Bucket=bucket, Key="a/ü +%", Body=b"hello", Metadata={"note": "x"})
    stored = s3.get_object(Bucket=bucket, Key="a/ü +%")
    assert (stored["Body"].read(), stored["Metadata"]) == (b"hello", {"note": "x"})
    assert [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket)["Contents"]] == ["a/ü +%"]

    s3.delete_object(Bucket=bucket, Key="a/ü +%")
    with pytest.raises(ClientError, match="NoSuchKey"):
        s3.get_object(Bucket=bucket, Key="a/ü +%")


def test_multipart_upload_reads_back(s3, bucket):
    data = random_bytes(11 * MIB)
    s3.upload_fileobj(io.BytesIO(data), bucket, "large", Config=TransferConfig(multipart_chunksize=5 * MIB))
    stored = s3.get_object(Bucket=bucket, Key="large")
    assert stored["ETag"].endswith('-3"')
    assert_same(stored["Body"].read(), data)
