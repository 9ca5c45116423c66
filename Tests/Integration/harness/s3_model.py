"""A model of the versions of S3 objects, with their locks and tags, and a client that checks a bucket against it.

The history of a name is a tuple of versions, newest first.
"""

import random
from collections import Counter
from dataclasses import dataclass, field, replace
from datetime import timedelta

from botocore.exceptions import BotoCoreError, ClientError
from urllib3.exceptions import HTTPError

from .disks import KIB, MIB
from .processes import wait_until
from .s3 import FUTURE, PAST, all_versions

OUTAGES = ("SlowDown", "ServiceUnavailable")
NULL = "null"
# A version's tag `fate` selects a rule. A writer has its names under both prefixes.
RULES = (
    {"Filter": {"Tag": {"Key": "fate", "Value": "expire"}}, "Expiration": {"Date": PAST}},
    {"Filter": {"Tag": {"Key": "fate", "Value": "purge"}}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}},
    {"Filter": {"Prefix": "tidy/"}, "Expiration": {"ExpiredObjectDeleteMarker": True}},
)
PREFIXES = ("tidy/", "untidy/")
# About 260 objects with these fill an index shard.
BALLAST = {"Body": b"b" * 2 * KIB, "Metadata": {"b": "b" * 7 * KIB}, "ContentDisposition": "b" * 15 * KIB}


def attempt(request, client):
    """The answer; None if there was none. Other errors than those of an outage are raised."""
    try:
        return request(client)
    except ClientError as error:
        if error.response["Error"]["Code"] not in OUTAGES:
            raise
    except (BotoCoreError, HTTPError):
        pass
    return None


@dataclass(frozen=True)
class Version:
    """A delete marker has no `data`. The `id` is None until the gateway has told it."""

    id: str | None = None
    data: bytes | None = field(default=None, repr=False)
    fate: str | None = None
    # The mode and the date.
    retention: tuple | None = None
    is_held: bool = False

    @property
    def is_marker(self):
        return self.data is None

    def may_be_removed(self, bypass=False):
        return not self.is_held and (not self.retention or (bypass and self.retention[0] == "GOVERNANCE"))

    def may_get(self, retention, bypass):
        if not self.retention or (retention[0] == self.retention[0] and retention[1] >= self.retention[1]):
            return True
        return bypass and self.retention[0] == "GOVERNANCE"


def with_new(history, version, versioning):
    if versioning == "Enabled":
        return version, *history
    if not versioning and version.is_marker:
        return ()
    return replace(version, id=NULL), *(old for old in history if old.id != NULL)


def with_changed(history, old, new=None):
    return tuple(filter(None, (new if version is old else version for version in history)))


def after_rules(key, history, versioning):
    """What is left when no rule is due any more."""
    if history and history[0].fate == "expire":
        history = with_new(history, Version(), versioning)
    history = history[:1] + tuple(old for old in history[1:] if old.fate != "purge" or not old.may_be_removed())
    return () if key.startswith("tidy/") and len(history) == 1 and history[0].is_marker else history


def as_listed(history, versions, markers):
    """The history with the IDs of a listing; None if they disagree."""
    entries, found = {False: iter(versions), True: iter(markers)}, []
    for version in history:
        entry = next(entries[version.is_marker], None)
        if not entry or entry["IsLatest"] != (not found) or entry.get("Size", 0) != len(version.data or b""):
            return None
        if entry["VersionId"] != version.id and (version.id or entry["VersionId"] == NULL):
            return None
        found.append(replace(version, id=entry["VersionId"]))
    return tuple(found) if len(found) == len(versions) + len(markers) else None


class VersionWriter:
    """Changes names of its own, and puts ballast between them, so that their index shards split."""

    def __init__(self, name, seed, gateways, bucket, has_lock=False):
        self.name, self.bucket, self.has_lock = name, bucket, has_lock
        self.versioning = "Enabled" if has_lock else None
        self.random = random.Random(f"{seed}/{name}")
        self.clients = [gateway.client() for gateway in gateways]
        self.histories = {}
        # Names whose history is reached only when the gateways have applied the rules.
        self.due = set()
        # The possible histories of names whose last change was not acknowledged. They are not changed again.
        self.uncertain = {}
        self.ballast = set()
        self.steps, self.reached = 0, Counter()
        for _ in range(12):
            self.add_name()

    def add_name(self):
        number = len(self.histories) + len(self.uncertain)
        self.histories[f"{PREFIXES[number % 2]}{number}/{self.name}/ü +%"] = ()

    def attempt(self, request):
        return attempt(request, self.random.choice(self.clients))

    def ask(self, request):
        """Repeats a request that changes nothing until it is answered."""
        return wait_until("a gateway answers", lambda: self.attempt(lambda client: [request(client)]))[0]

    def fetch(self, client, key, **version):
        """A version, or None if there is none."""
        place = {"Bucket": self.bucket, "Key": key, **version}
        try:
            answer = client.get_object(**place)
            data, tags = answer["Body"].read(), client.get_object_tagging(**place)["TagSet"]
        except ClientError as error:
            if error.response["Error"]["Code"] in ("NoSuchKey", "NoSuchVersion"):
                return None
            raise
        mode, is_held = answer.get("ObjectLockMode"), answer.get("ObjectLockLegalHoldStatus") == "ON"
        retention = mode and (mode, answer["ObjectLockRetainUntilDate"])
        return Version(answer.get("VersionId", NULL), data, tags[0]["Value"] if tags else None, retention, is_held)

    def listed(self, key, history):
        size = self.random.choice((3, 1000))
        return as_listed(history, *self.ask(lambda client: all_versions(client, self.bucket, key, size)))

    def reads_as(self, key, history, most=None):
        """Whether the current object, and so many versions, are those of the history."""
        current = history[0] if history and not history[0].is_marker else None
        versions = [version for version in history if not version.is_marker]
        return self.ask(lambda client: self.fetch(client, key)) == current and all(
            self.ask(lambda client, id=version.id: self.fetch(client, key, VersionId=id)) == version
            for version in self.random.sample(versions, min(len(versions), most or len(versions)))
        )

    def check(self, key, most=None):
        history = self.histories[key]
        assert self.listed(key, history) == history, f"{key} is not listed as {history}"
        assert self.reads_as(key, history, most), f"{key} does not read as {history}"

    def is_settled(self, key):
        if key in self.due and (history := self.listed(key, self.histories[key])) is not None:
            self.histories[key] = history
            self.due.remove(key)
        return key not in self.due

    def wait_for_rules(self):
        for key in sorted(self.due):
            wait_until(f"the rules leave {self.histories[key]} of {key}", lambda key=key: self.is_settled(key))

    def change(self, key, history, request, is_allowed=True):
        """`history` is the result of the request."""
        old = self.histories[key]
        try:
            answer = self.attempt(request)
        except ClientError as error:
            if is_allowed or error.response["Error"]["Code"] != "AccessDenied":
                raise
            self.reached["refused"] += 1
            return
        if not is_allowed:
            assert answer is None, f"a lock in {old} has not protected {key}"
        elif answer is None:
            self.reached["not acknowledged"] += 1
            self.uncertain[key] = [self.histories.pop(key), history]
            self.add_name()
        else:
            if history and history[0].id is None:
                assert answer["VersionId"] not in (NULL, *(version.id for version in old))
                history = (replace(history[0], id=answer["VersionId"]), *history[1:])
            self.histories[key] = left = after_rules(key, history, self.versioning)
            if left != history:
                self.due.add(key)
                self.reached["expired" if history[0].fate == "expire" else "removed by rule"] += 1

    def some_fate(self):
        return self.random.choices((None, "stay", "purge", "expire"), (5, 2, 3, 1))[0]

    def some_retention(self):
        mode = self.random.choices(("GOVERNANCE", "COMPLIANCE"), (3, 1))[0]
        return mode, FUTURE + timedelta(self.random.randrange(5))

    def add(self, key, version, request):
        history = self.histories[key]
        self.reached["null replaced"] += self.versioning == "Suspended" and any(old.id == NULL for old in history)
        self.change(key, with_new(history, version, self.versioning), request)

    def put(self, key, in_parts=False):
        size = self.random.choices((0, 2048, 100_000, 2 * MIB), (1, 60, 38, 1))[0]
        version = Version(None, self.random.randbytes(self.random.randint(0, size)), self.some_fate())
        place = {"Bucket": self.bucket, "Key": key}
        options = {"Tagging": f"fate={version.fate}"} if version.fate else {}
        if self.has_lock and self.random.random() < 0.3:
            version = replace(version, retention=self.some_retention())
            options["ObjectLockMode"], options["ObjectLockRetainUntilDate"] = version.retention
        if self.has_lock and self.random.random() < 0.2:
            version = replace(version, is_held=True)
            options["ObjectLockLegalHoldStatus"] = "ON"

        def request(client):
            if not in_parts:
                return client.put_object(**place, Body=version.data, **options)
            upload = place | {"UploadId": client.create_multipart_upload(**place, **options)["UploadId"]}
            part = {"PartNumber": 1, "ETag": client.upload_part(**upload, PartNumber=1, Body=version.data)["ETag"]}
            return client.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})

        self.add(key, version, request)

    def change_version(self, kind, key, version):
        place, history = {"Bucket": self.bucket, "Key": key, "VersionId": version.id}, self.histories[key]
        bypass = {"BypassGovernanceRetention": True} if self.has_lock and self.random.random() < 0.5 else {}

        def change(new, method, is_allowed=True, **options):
            result = with_changed(history, version, new)
            self.change(key, result, lambda client: getattr(client, method)(**place, **options), is_allowed)

        if kind == "remove" or version.is_marker:
            is_allowed = version.may_be_removed(bool(bypass))
            self.reached["uncovered"] += is_allowed and version is history[0] and len(history) > 1
            change(None, "delete_object", is_allowed, **bypass)
        elif kind == "restore":
            copy = {"Bucket": self.bucket, "Key": key, "CopySource": place, "MetadataDirective": "REPLACE"}
            self.add(key, Version(None, version.data, version.fate), lambda client: client.copy_object(**copy))
        elif kind == "hold":
            status = {"Status": "OFF" if version.is_held else "ON"}
            change(replace(version, is_held=not version.is_held), "put_object_legal_hold", LegalHold=status)
        elif kind == "retain":
            new = self.some_retention()
            options = bypass | {"Retention": {"Mode": new[0], "RetainUntilDate": new[1]}}
            is_allowed = version.may_get(new, bool(bypass))
            change(replace(version, retention=new), "put_object_retention", is_allowed, **options)
        elif fate := self.some_fate():
            tags = {"TagSet": [{"Key": "fate", "Value": fate}]}
            change(replace(version, fate=fate), "put_object_tagging", Tagging=tags)
        else:
            change(replace(version, fate=None), "delete_object_tagging")

    def step(self):
        key = self.random.choice(list(self.histories))
        for number in range(2):
            name = f"{key[:-1]}ballast {self.steps}.{number}"
            if self.attempt(lambda client, name=name: client.put_object(Bucket=self.bucket, Key=name, **BALLAST)):
                self.ballast.add(name)
        if not self.is_settled(key):
            return
        kinds = {"put": 30, "upload": 6, "delete": 10, "check": 12, "remove": 20, "restore": 6, "tag": 10}
        kinds |= {"hold": 8, "retain": 12} if self.has_lock else {}
        (kind,) = self.random.choices(list(kinds), kinds.values())
        if kind == "check":
            self.check(key, most=2)
        elif kind == "delete":
            self.add(key, Version(), lambda client: client.delete_object(Bucket=self.bucket, Key=key))
        elif kind in ("put", "upload") or not self.histories[key]:
            self.put(key, in_parts=kind == "upload")
        else:
            self.change_version(kind, key, self.random.choice(self.histories[key]))

    def run(self, steps):
        for _ in range(steps):
            self.step()
            self.steps += 1

    def is_one_of(self, key, histories):
        # The rules may have been applied before or after any change of the versioning.
        states = ("Enabled",) if self.has_lock else (None, "Enabled", "Suspended")
        left = {after_rules(key, history, versioning) for history in histories for versioning in states}
        listed = (self.listed(key, history) for history in left)
        return any(history is not None and self.reads_as(key, history) for history in listed)

    def audit(self):
        self.wait_for_rules()
        for key in self.histories:
            self.check(key)
        for key, histories in self.uncertain.items():
            wait_until(f"{key} is one of {histories}", lambda key=key, known=histories: self.is_one_of(key, known))
        # Lists of the whole bucket cross the borders of shards.
        versions, markers = all_versions(self.clients[0], self.bucket, page_size=97)
        pages = self.clients[1].get_paginator("list_objects_v2").paginate(Bucket=self.bucket, MaxKeys=97)
        current = {entry["Key"] for page in pages for entry in page["Contents"]}
        assert self.ballast <= current & {entry["Key"] for entry in versions}
        for key, history in self.histories.items():
            own = ([entry for entry in entries if entry["Key"] == key] for entries in (versions, markers))
            assert as_listed(history, *own) == history, f"the bucket's list is wrong about {key}"
            assert (key in current) == bool(history and not history[0].is_marker), f"the list is wrong about {key}"
