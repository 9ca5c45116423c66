"""Random requests through two gateways agree with a model, while gateways and OSDs are killed."""

import hashlib
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import BotoCoreError, ClientError
from harness.disks import MIB
from harness.processes import wait_until
from harness.s3 import S3Gateway
from urllib3.exceptions import HTTPError

SHORT_RUN = 400
WRITERS = 4
# Changes of the first writer between two kills.
KILL_PERIOD = 60
BUCKET = "model"
OUTAGES = ("SlowDown", "ServiceUnavailable")

pytestmark = pytest.mark.timeout(3600)


def tag(data):
    return f'"{hashlib.md5(data).hexdigest()}"'


class Writer:
    """Has names of its own. A name holds one of several states, after changes that were not acknowledged."""

    def __init__(self, number, seed, gateways):
        self.random = random.Random(f"{seed}/{number}")
        self.prefix = f"w{number}/"
        self.clients = [gateway.client() for gateway in gateways]
        # A state is (data, metadata), or None for no object.
        self.states = {f"{self.prefix}{index} ü+%": [None] for index in range(24)}
        self.acknowledged = 0

    def attempt(self, request):
        """The answer; None if there was none. Other errors than those of an outage are raised."""
        try:
            return request(self.random.choice(self.clients))
        except ClientError as error:
            if error.response["Error"]["Code"] not in OUTAGES:
                raise
        except (BotoCoreError, HTTPError):
            pass
        return None

    def change(self, key, state, request):
        if self.attempt(request) is None:
            # It may still happen, also after the next changes. So the name is not changed again.
            self.states[key].append(state)
            self.states[f"{self.prefix}{len(self.states)}"] = [None]
        else:
            self.states[key] = [state]
            self.acknowledged += 1

    def content(self):
        size = self.random.choices((0, 2048, 100_000, 3 * MIB), (1, 60, 38, 1))[0]
        return self.random.randbytes(self.random.randint(0, size)), {"n": str(self.acknowledged)}

    def read(self, client, key):
        try:
            answer = client.get_object(Bucket=BUCKET, Key=key)
        except client.exceptions.NoSuchKey:
            return [None]
        return [(answer["Body"].read(), answer["Metadata"])]

    def check(self, key):
        found = self.attempt(lambda client: self.read(client, key))
        assert not found or found[0] in self.states[key], f"{key} has a state that nobody gave it"
        return found

    def upload(self, client, place, data, metadata):
        number = client.create_multipart_upload(**place, Metadata=metadata)["UploadId"]
        for body in (b"replaced", data):
            part = client.upload_part(**place, UploadId=number, PartNumber=2, Body=body)
        parts = {"Parts": [{"PartNumber": 2, "ETag": part["ETag"]}]}
        return client.complete_multipart_upload(**place, UploadId=number, MultipartUpload=parts)

    def step(self):
        key, other = self.random.sample([key for key, states in self.states.items() if len(states) == 1], 2)
        place, (data, metadata), source = {"Bucket": BUCKET, "Key": key}, self.content(), self.states[other][0]
        kind = self.random.choices(("put", "upload", "copy", "delete", "read"), (45, 8, 12, 15, 20))[0]
        if kind == "put":
            self.change(key, (data, metadata), lambda client: client.put_object(**place, Body=data, Metadata=metadata))
        elif kind == "upload":
            self.change(key, (data, metadata), lambda client: self.upload(client, place, data, metadata))
        elif kind == "copy" and source:
            origin = {"Bucket": BUCKET, "Key": other}
            self.change(key, source, lambda client: client.copy_object(**place, CopySource=origin))
        elif kind == "delete":
            self.change(key, None, lambda client: client.delete_object(**place))
        else:
            self.check(key)

    def audit(self):
        pages = self.clients[0].get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=self.prefix, MaxKeys=7)
        listed = {entry["Key"]: entry for page in pages for entry in page.get("Contents", [])}
        for key in self.states:
            (state,) = wait_until(f"{key} is read", lambda key=key: self.check(key))
            entry = listed.pop(key, None)
            assert (entry and entry["Size"]) == (state and len(state[0])), f"the list is wrong about {key}"
            assert not entry or "-" in entry["ETag"] or entry["ETag"] == tag(state[0])
        assert not listed


def test_gateways_agree_with_the_model(own_cluster, pytestconfig):
    seed, changes = pytestconfig.getoption("seed"), pytestconfig.getoption("steps") or SHORT_RUN
    cluster = own_cluster()
    gateways = [S3Gateway(cluster)]
    gateways.append(S3Gateway(cluster, "s3b", gateways[0].key))
    gateways[0].client().create_bucket(Bucket=BUCKET)
    writers = [Writer(number, seed, gateways) for number in range(WRITERS)]
    chance, failed = random.Random(seed), threading.Event()

    def kill_something():
        if chance.random() < 0.5:
            gateway = chance.choice(gateways)
            gateway.process.kill()
            gateway.start()
        else:
            number = chance.randrange(3)
            cluster.daemons[f"osd.{number}"].kill()
            cluster.start_osd(number)
            cluster.wait_until_healthy()

    def run(writer):
        next_kill = KILL_PERIOD // 2
        try:
            while sum(each.acknowledged for each in writers) < changes and not failed.is_set():
                writer.step()
                if writer is writers[0] and writer.acknowledged >= next_kill:
                    next_kill += KILL_PERIOD
                    kill_something()
        except BaseException:
            failed.set()
            raise

    # Daemons end with the thread that has started them, so the first writer is in this one.
    with ThreadPoolExecutor(WRITERS) as threads:
        others = threads.map(run, writers[1:])
        run(writers[0])
        list(others)
    for writer in writers:
        writer.audit()
    print(f"seed {seed}: {sum(writer.acknowledged for writer in writers)} changes were acknowledged")
