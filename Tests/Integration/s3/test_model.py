"""Random requests through two gateways agree with a model, while gateways and OSDs are killed."""

import hashlib
import random
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.disks import MIB
from harness.processes import wait_until
from harness.s3 import S3Gateway, set_rules, set_versioning
from harness.s3_model import RULES, VersionWriter, attempt

SHORT_RUN = 400
WRITERS = 4
# Changes of the first writer between two kills.
KILL_PERIOD = 60
BUCKET = "model"
# Steps of each writer between two changes of the versioning.
ROUND = 40

# A round waits for the lifecycle rules, so the 20,000 steps of the soak tier can take more than an hour.
pytestmark = pytest.mark.timeout(6000)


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
        return attempt(request, self.random.choice(self.clients))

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

    def upload(self, client, location, data, metadata):
        number = client.create_multipart_upload(**location, Metadata=metadata)["UploadId"]
        for body in (b"replaced", data):
            part = client.upload_part(**location, UploadId=number, PartNumber=2, Body=body)
        parts = {"Parts": [{"PartNumber": 2, "ETag": part["ETag"]}]}
        return client.complete_multipart_upload(**location, UploadId=number, MultipartUpload=parts)

    def step(self):
        key, other = self.random.sample([key for key, states in self.states.items() if len(states) == 1], 2)
        location, (data, metadata), source = {"Bucket": BUCKET, "Key": key}, self.content(), self.states[other][0]
        kind = self.random.choices(("put", "upload", "copy", "delete", "read"), (45, 8, 12, 15, 20))[0]
        if kind == "put":
            self.change(
                key, (data, metadata), lambda client: client.put_object(**location, Body=data, Metadata=metadata)
            )
        elif kind == "upload":
            self.change(key, (data, metadata), lambda client: self.upload(client, location, data, metadata))
        elif kind == "copy" and source:
            origin = {"Bucket": BUCKET, "Key": other}
            self.change(key, source, lambda client: client.copy_object(**location, CopySource=origin))
        elif kind == "delete":
            self.change(key, None, lambda client: client.delete_object(**location))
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


def start_gateways(cluster):
    first = S3Gateway(cluster)
    return [first, S3Gateway(cluster, "s3b", first.key)]


def kill_one(chance, cluster, gateways=None):
    """Kills one of the gateways, or else an OSD, and starts it again."""
    if gateways:
        gateway = chance.choice(gateways)
        gateway.process.kill()
        gateway.start()
    else:
        cluster.restart(f"osd.{chance.randrange(3)}", kill=True)
        wait_until("the cluster is healthy", lambda: set(cluster.health_checks()) <= {"S3_SHORT_DAY"})


@pytest.mark.long
def test_gateways_agree_with_the_model(own_cluster, pytestconfig):
    seed, changes = pytestconfig.getoption("seed"), pytestconfig.getoption("steps") or SHORT_RUN
    cluster = own_cluster()
    gateways = start_gateways(cluster)
    gateways[0].client().create_bucket(Bucket=BUCKET)
    writers = [Writer(number, seed, gateways) for number in range(WRITERS)]
    chance, failed = random.Random(seed), threading.Event()

    def run(writer):
        next_kill = KILL_PERIOD // 2
        try:
            while sum(each.acknowledged for each in writers) < changes and not failed.is_set():
                writer.step()
                if writer is writers[0] and writer.acknowledged >= next_kill:
                    next_kill += KILL_PERIOD
                    kill_one(chance, cluster, gateways if chance.random() < 0.5 else None)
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


@pytest.mark.long
def test_versions_locks_and_rules_agree_with_the_model(own_cluster, pytestconfig):
    seed, rounds = pytestconfig.getoption("seed"), max(4, (pytestconfig.getoption("steps") or 0) // WRITERS // ROUND)
    print(f"seed {seed}")
    cluster = own_cluster()
    cluster.nacre("config", "set", "global", "s3_lifecycle_day_seconds", 1)
    gateways, chance = start_gateways(cluster), random.Random(seed)
    s3 = gateways[0].client()
    for bucket in ("switched", "locked"):
        s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=bucket == "locked")
        set_rules(s3, bucket, *RULES)
    switched = [VersionWriter(f"s{number}", seed, gateways, "switched") for number in range(WRITERS // 2)]
    writers = switched + [VersionWriter(f"l{number}", seed, gateways, "locked", True) for number in range(WRITERS // 2)]

    with ThreadPoolExecutor(WRITERS) as threads:
        for number in range(rounds):
            if number > 0:
                list(threads.map(VersionWriter.wait_for_rules, switched))
                status = "Enabled" if number % 2 else "Suspended"
                set_versioning(chance.choice(gateways).client(), "switched", status)
                for writer in switched:
                    writer.versioning = status
            running = [threads.submit(writer.run, ROUND) for writer in writers]
            target = number * ROUND + chance.randrange(ROUND // 2)
            wait_until("the round is under way", lambda: writers[0].steps > target or running[0].done())  # noqa: B023
            # The next change of settings waits for a killed gateway, so the short run kills these late.
            kill_one(chance, cluster, gateways if number % 4 >= 2 else None)
            for future in running:
                future.result()
        # The sweep must take nothing that a version needs.
        cluster.nacre("s3", "sweep", "--include-all")
        list(threads.map(VersionWriter.audit, writers))
    for gateway in gateways:
        gateway.stop()

    reached = sum((writer.reached for writer in writers), Counter())
    print(dict(reached))
    assert all(reached[event] for event in ("refused", "expired", "removed by rule", "uncovered", "null replaced"))
    shards = [name for name in cluster.nacre.lines("rados", "-p", "s3.index", "ls") if name.startswith("leaf.")]
    assert len(shards) >= 4, "the buckets have not split twice each"
