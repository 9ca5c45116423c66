#!/usr/bin/python3
"""S3 objects that later releases must serve as they are.

usage: objects.py fill HOST:PORT USER       stores them with the keys in the JSON file USER, and prints a record
       objects.py compare HOST:PORT RECORD  prints a line for each difference from the record
"""

import hashlib
import json
import os
import sys
from pathlib import Path
from typing import Any

import boto3  # type: ignore[import]
from botocore.config import Config  # type: ignore[import]

Record = dict[str, Any]

BUCKET = "mail"
PART_SIZE = 5 << 20
# The samples up to release 0.10 have 10,500, and so an index with several shards. That takes 5 MB.
SMALL_OBJECTS = 300


class Bucket:
    def __init__(self, address: str, keys: Record) -> None:
        os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
        self.s3 = boto3.client(
            "s3",
            endpoint_url=f"http://{address}",
            aws_access_key_id=keys["access_key"],
            aws_secret_access_key=keys["secret_key"],
            region_name="us-east-1",
            config=Config(s3={"addressing_style": "path"}),
        )

    def describe(self, key: str) -> list[Any]:
        found = self.s3.get_object(Bucket=BUCKET, Key=key)
        digest = hashlib.sha256(found["Body"].read()).hexdigest()
        return [digest, found["ETag"], found["ContentType"], found["Metadata"]]

    def state(self) -> Record:
        """All names, and the content of all objects but most of the small ones."""
        pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET)
        keys = [entry["Key"] for page in pages for entry in page.get("Contents", [])]
        return {
            "names": hashlib.sha256("\n".join(keys).encode()).hexdigest(),
            "objects": {key: self.describe(key) for key in keys if key.endswith("00") or not key.startswith("many/")},
            "uploads": [entry["Key"] for entry in self.s3.list_multipart_uploads(Bucket=BUCKET).get("Uploads", [])],
        }

    def upload_parts(self, key: str) -> Record:
        upload = {"Bucket": BUCKET, "Key": key}
        upload["UploadId"] = self.s3.create_multipart_upload(**upload)["UploadId"]
        parts = []
        for number in (1, 2):
            stored = self.s3.upload_part(**upload, PartNumber=number, Body=bytes([number]) * PART_SIZE)
            parts.append({"PartNumber": number, "ETag": stored["ETag"]})
        return {"upload": upload, "parts": parts}

    def complete(self, begun: Record) -> None:
        self.s3.complete_multipart_upload(**begun["upload"], MultipartUpload={"Parts": begun["parts"]})


def fill(address: str, user: Record) -> None:
    bucket = Bucket(address, user)
    bucket.s3.create_bucket(Bucket=BUCKET)
    for size in (0, 1, 2048, 2049, 70_000, 9 << 20):
        bucket.s3.put_object(Bucket=BUCKET, Key=f"größe {size}+&", Body=b"x" * size, Metadata={"size": str(size)})
    for number in range(SMALL_OBJECTS):
        bucket.s3.put_object(Bucket=BUCKET, Key=f"many/{number:05}", Body=str(number).encode())
    bucket.complete(bucket.upload_parts("parts"))
    unfinished = bucket.upload_parts("unfinished")
    keys = {name: user[name] for name in ("access_key", "secret_key")}
    print(json.dumps({**keys, **unfinished, "state": bucket.state()}))


def compare(address: str, record: Record) -> None:
    bucket = Bucket(address, record)
    found, expected = bucket.state(), record["state"]
    for part in ("names", "uploads"):
        if found[part] != expected[part]:
            print(f"the bucket lists other {part}")
    for key, description in expected["objects"].items():
        if found["objects"].get(key) != description:
            print(f"the object '{key}' reads differently")
    bucket.complete(record)
    if bucket.describe("unfinished")[0] != expected["objects"]["parts"][0]:
        print("an upload that was in progress has other content")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["fill", endpoint, path]:
            fill(endpoint, json.loads(Path(path).read_text()))
        case ["compare", endpoint, path]:
            compare(endpoint, json.loads(Path(path).read_text()))
        case _:
            sys.exit(__doc__)
