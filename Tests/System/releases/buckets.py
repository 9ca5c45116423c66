#!/usr/bin/python3
"""Buckets with versions, locks, settings, encryption and large objects, which later releases must serve as they are.

usage: buckets.py create HOST:PORT OWNER RESTRICTED GUEST  creates them; the arguments are JSON files with keys
       buckets.py fill HOST:PORT OWNER RESTRICTED GUEST    stores objects and settings, and prints a record
       buckets.py compare HOST:PORT RECORD                 prints a line for each difference from the record

The key RESTRICTED may only read `open/` in the bucket `history`. GUEST is another user.
"""

import hashlib
import json
import os
import sys
import urllib.request
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import boto3  # type: ignore[import]
from botocore.config import Config  # type: ignore[import]
from botocore.exceptions import ClientError  # type: ignore[import]

Record = dict[str, Any]

BUCKETS = ("history", "locked", "large_objects")
FUTURE = datetime(2120, 1, 1, tzinfo=UTC)
SETTINGS = {
    "history": (
        "bucket_versioning",
        "bucket_policy",
        "bucket_lifecycle_configuration",
        "bucket_cors",
        "bucket_tagging",
    ),
    "locked": ("bucket_versioning", "object_lock_configuration", "bucket_encryption"),
}
PROPERTIES = ("ETag", "Metadata", "ServerSideEncryption", "ObjectLockMode", "ObjectLockRetainUntilDate")


class Gateway:
    def __init__(self, address: str, keys: list[Record]) -> None:
        os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
        self.url, self.keys = f"http://{address}", keys
        self.s3, self.restricted, self.guest = (
            boto3.client(
                "s3",
                endpoint_url=self.url,
                aws_access_key_id=key["access_key"],
                aws_secret_access_key=key["secret_key"],
                region_name="us-east-1",
                config=Config(s3={"addressing_style": "path"}),
            )
            for key in keys
        )

    def swift(self, method: str, path: str, body: bytes | None = None, headers: Record | None = None) -> Any:
        """Logs in as the owner, and sends a request."""
        send = urllib.request.build_opener(urllib.request.ProxyHandler({})).open
        login = {"X-Auth-User": f"{self.keys[0]['user']}:swift", "X-Auth-Key": self.keys[0]["secret_key"]}
        account = send(urllib.request.Request(f"{self.url}/auth/v1.0", headers=login)).headers
        headers = {"X-Auth-Token": account["X-Auth-Token"], **(headers or {})}
        return send(urllib.request.Request(account["X-Storage-Url"] + path, body, headers, method=method))

    def describe(self, place: Record) -> list[Any]:
        found, tags = self.s3.get_object(**place), self.s3.get_object_tagging(**place)["TagSet"]
        digest, hold = hashlib.sha256(found["Body"].read()).hexdigest(), found.get("ObjectLockLegalHoldStatus")
        return [digest, tags, hold, *(str(found.get(name)) for name in PROPERTIES)]

    def state(self) -> Record:
        """What the buckets hold and allow, by what it is called in a complaint."""
        state: Record = {}
        for bucket in BUCKETS:
            listed = self.s3.list_object_versions(Bucket=bucket)
            entries = listed["Versions"] + listed.get("DeleteMarkers", [])
            state[f"the list of {bucket}"] = [
                [entry["Key"], entry["VersionId"], entry["IsLatest"]] for entry in entries
            ]
            for entry in listed["Versions"]:
                place = {"Bucket": bucket, "Key": entry["Key"], "VersionId": entry["VersionId"]}
                name = f"version {entry['VersionId']} of {bucket}/{entry['Key']}"
                state[name] = self.describe(place)
                if bucket == "locked":
                    assert not is_allowed(self.s3.delete_object, place), f"{name} has been removed despite its lock"
            for setting in SETTINGS.get(bucket, ()):
                answer = getattr(self.s3, f"get_{setting}")(Bucket=bucket)
                state[f"the {setting} of {bucket}"] = {
                    name: json.loads(value) if name == "Policy" else value
                    for name, value in answer.items()
                    if name != "ResponseMetadata"
                }
        for name, client in (("a restricted key", self.restricted), ("another user", self.guest)):
            places = [{"Bucket": "history", "Key": key} for key in ("open/k", "shared/k")]
            rights = [is_allowed(call, place) for call in (client.get_object, client.put_object) for place in places]
            state[f"what {name} may do"] = rights
        for name in ("static", "dynamic", "expiring"):
            found = self.swift("GET", f"/large_objects/{name}")
            fields = [found.headers[field] for field in ("X-Static-Large-Object", "X-Object-Manifest", "X-Delete-At")]
            state[f"the object '{name}' in Swift"] = [hashlib.sha256(found.read()).hexdigest(), *fields]
        state["the metadata of a container"] = self.swift("HEAD", "/large_objects").headers["X-Container-Meta-Note"]
        return state


def is_allowed(call: Callable[..., Any], place: Record) -> bool:
    try:
        call(**place)
    except ClientError as error:
        if error.response["Error"]["Code"] != "AccessDenied":
            raise
        return False
    return True


def create(gateway: Gateway) -> None:
    gateway.s3.create_bucket(Bucket="history")
    gateway.s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    gateway.swift("PUT", "/large_objects", b"", {"X-Container-Meta-Note": "kept"})


def fill_history(s3: Any, guest: str) -> None:
    bucket = {"Bucket": "history"}
    s3.put_object(**bucket, Key="open/k", Body=b"from before the versions")
    s3.put_bucket_versioning(**bucket, VersioningConfiguration={"Status": "Enabled"})
    for key in ("open/k", "shared/k", "deleted", "suspended"):
        for size in (10, 5000, 5 << 20):
            s3.put_object(**bucket, Key=key, Body=b"v" * size, Tagging=f"size={size}", Metadata={"of": key})
    s3.delete_object(**bucket, Key="deleted")
    # Cipher text does not compress, so these are small. The larger one has two segments.
    for size in (10, 66_000):
        s3.put_object(**bucket, Key="encrypted", Body=b"e" * size, ServerSideEncryption="AES256")
    upload = {**bucket, "Key": "encrypted"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, ServerSideEncryption="AES256")["UploadId"]
    part = {"PartNumber": 3, "ETag": s3.upload_part(**upload, PartNumber=3, Body=b"p" * 3000)["ETag"]}
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    s3.put_bucket_versioning(**bucket, VersioningConfiguration={"Status": "Suspended"})
    s3.put_object(**bucket, Key="suspended", Body=b"null")

    grant: Record = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::history/shared/*"}
    policy = {"Version": "2012-10-17", "Statement": [{**grant, "Principal": {"AWS": f"arn:aws:iam:::user/{guest}"}}]}
    s3.put_bucket_policy(**bucket, Policy=json.dumps(policy))
    rule = {"ID": "logs", "Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Days": 30}}
    s3.put_bucket_lifecycle_configuration(**bucket, LifecycleConfiguration={"Rules": [rule]})
    origins = {"AllowedOrigins": ["https://*.example.org"], "AllowedMethods": ["GET"]}
    s3.put_bucket_cors(**bucket, CORSConfiguration={"CORSRules": [origins]})
    s3.put_bucket_tagging(**bucket, Tagging={"TagSet": [{"Key": "team", "Value": "Büro"}]})


def fill_locked(s3: Any) -> None:
    bucket = {"Bucket": "locked"}
    s3.put_object(**bucket, Key="k", Body=b"held", ObjectLockLegalHoldStatus="ON")
    for mode in ("COMPLIANCE", "GOVERNANCE"):
        s3.put_object(**bucket, Key="k", Body=mode, ObjectLockMode=mode, ObjectLockRetainUntilDate=FUTURE)
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Years": 90}}}
    s3.put_object_lock_configuration(**bucket, ObjectLockConfiguration=lock)
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(**bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    s3.put_object(**bucket, Key="by default", Body=b"locked and encrypted")


def fill_large_objects(gateway: Gateway) -> None:
    paths = [f"/large_objects/segments/{number}" for number in range(3)]
    for number, path in enumerate(paths):
        gateway.swift("PUT", path, bytes([number]) * 100_000)
    manifest = json.dumps([{"path": path} for path in reversed(paths)]).encode()
    gateway.swift("PUT", "/large_objects/static?multipart-manifest=put", manifest)
    gateway.swift("PUT", "/large_objects/dynamic", b"", {"X-Object-Manifest": "large_objects/segments/"})
    gateway.swift("PUT", "/large_objects/expiring", b"x", {"X-Delete-At": str(int(FUTURE.timestamp()))})


def fill(gateway: Gateway) -> None:
    fill_history(gateway.s3, gateway.keys[2]["user"])
    fill_locked(gateway.s3)
    fill_large_objects(gateway)
    print(json.dumps({"keys": gateway.keys, "state": gateway.state()}))


def compare(address: str, record: Record) -> None:
    found = Gateway(address, record["keys"]).state()
    for name, expected in record["state"].items():
        if found.get(name) != expected:
            print(f"{name} has changed")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["create" | "fill" as verb, endpoint, *files] if len(files) == 3:
            (create if verb == "create" else fill)(Gateway(endpoint, [json.loads(Path(f).read_text()) for f in files]))
        case ["compare", endpoint, file]:
            compare(endpoint, json.loads(Path(file).read_text()))
        case _:
            sys.exit(__doc__)
