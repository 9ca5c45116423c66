"""Renamed pools, wrong clocks, an expired certificate, and stored rules that are no longer valid."""

import errno
import json
import re
import signal
import time

import pytest
from harness.clock import Clock
from harness.commands import Command
from harness.disks import KIB, random_bytes
from harness.processes import wait_until
from harness.s3 import (
    PAST,
    S3Gateway,
    all_keys,
    all_versions,
    health_lines,
    make_certificate,
    read,
    set_rules,
    set_versioning,
)
from harness.s3_access import SwiftAccount, denial, is_allowed, set_policy, signed_request
from harness.workspace import TOP

pytestmark = pytest.mark.soak("clients")

YEAR = 365 * 86400


def shifted_gateway(cluster, clock, key):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(cluster.nacre, "env", cluster.env | clock.env)
        return S3Gateway(cluster, "shifted", key)


@pytest.mark.core
@pytest.mark.usefixtures("gateway")
def test_pools_are_protected(cluster):
    for name in "s3.index", "s3.data":
        cluster.nacre.error("osd", "pool", "rename", name, "old", status=errno.EPERM)
        assert cluster.nacre("osd", "pool", "get", name, "nodelete").split() == ["nodelete:", "true"]


def test_renamed_pool_is_not_replaced(s3_cluster):
    nacre, first, data = s3_cluster.nacre, S3Gateway(s3_cluster), random_bytes(64 * KIB)
    rename = nacre.extended("osd", "pool", "rename", "--yes-i-really-mean-it")
    s3 = first.client()
    s3.create_bucket(Bucket="box")
    s3.put_object(Bucket="box", Key="old", Body=data)
    rename("s3.index", "index")
    assert "its name back" in nacre.error("s3", "user", "ls", status=errno.ENOENT)
    rename("index", "s3.index")

    rename("s3.data", "data")
    nacre("s3", "user", "ls")
    assert "s3.data" not in nacre.lines("osd", "pool", "ls")
    nacre("osd", "pool", "create", "s3.data", 1)
    nacre("osd", "pool", "application", "enable", "s3.data", "s3")
    second = S3Gateway(s3_cluster, "second", first.key).client()
    second.put_object(Bucket="box", Key="new", Body=data)
    assert read(second, "box", "old") == read(s3, "box", "new") == data


def test_wrong_clock_is_reported_and_has_no_effect_once_corrected(s3_cluster, workspace):
    nacre, clock = s3_cluster.nacre, Clock(workspace, YEAR)
    nacre("config", "set", "global", "s3_lifecycle_day_seconds", 4)
    gateway = shifted_gateway(s3_cluster, clock, nacre.json("s3", "user", "create", "alice"))
    removed = gateway.restricted_key()
    account = SwiftAccount(gateway)
    assert SwiftAccount(gateway, removed)("HEAD", "") == 204
    gateway.wait_for_fault("clock is ahead")
    clock.set(-60)
    gateway.wait_for_fault("clock is behind")
    assert "clock is behind" in gateway.process.output
    clock.set(0)
    gateway.wait_until_sound()
    assert account("HEAD", "") == 401
    nacre("s3", "key", "rm", "alice", removed["access_key"])
    wait_until("the key is refused", lambda: signed_request(gateway, "GET", "/", key=removed)[0] == 403)

    s3 = gateway.client()
    s3.create_bucket(Bucket="box")
    set_rules(s3, "box", {"Expiration": {"Date": PAST}})
    s3.put_object(Bucket="box", Key="k")
    wait_until("the rule is applied", lambda: not all_keys(s3, "box"))
    # A gateway of an earlier release leaves this behind.
    nacre("rados", "-p", "s3.index", "setxattr", "sweep", "begun", int(time.time() + YEAR) * 1000)
    s3.put_object(Bucket="box", Key="k")
    wait_until("the rule is applied again", lambda: not all_keys(s3, "box"))


def test_expired_certificate_gets_a_warning(cluster, gateway, workspace):
    make_certificate(workspace)
    secure = S3Gateway(cluster, "expired", gateway.key, ("--tls-certificates", workspace.path))
    assert "has expired" not in secure.process.output
    files = ("-key", "server-key.pem", "-out", "server-cert.pem")
    Command(workspace, "openssl", env=Clock(workspace, -YEAR).env)("req", "-x509", "-subj", "/CN=old", *files)
    secure.process.child.send_signal(signal.SIGHUP)
    secure.process.wait_for_output("has expired")
    secure.stop()


def test_invalid_stored_rule_deletes_nothing_and_is_reported(s3_cluster):
    gateway, nacre = S3Gateway(s3_cluster), s3_cluster.nacre
    s3 = gateway.client()
    for bucket in "expiring", "guarded":
        s3.create_bucket(Bucket=bucket)
        for key in "kept", "old":
            s3.put_object(Bucket=bucket, Key=key)

    def put_valid_settings():
        set_rules(s3, "expiring", {"Expiration": {"Days": 100}})
        set_policy(s3, "guarded", [denial("guarded", "s3:DeleteObject")])

    put_valid_settings()
    gateway.stop()
    # Earlier releases have accepted these.
    action = "<Status>Enabled</Status><Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration>"
    prefixes = {"wrong": "<Value>tmp/</Value>", "right": "old"}
    rules = "".join(f"<Rule><ID>{name}</ID><Prefix>{text}</Prefix>{action}</Rule>" for name, text in prefixes.items())
    policy = {"Statement": [denial("guarded", "s3:DeleteObject", ""), denial("guarded", "s3:GetObject", "/old")]}
    store = nacre.extended("rados", "-p", "s3.index", "setomapval")
    store("bucket.expiring", "clifecycle", f"<LifecycleConfiguration>{rules}</LifecycleConfiguration>")
    store("bucket.guarded", "cpolicy", json.dumps(policy))

    gateway.start()
    nacre("s3", "sweep")
    assert all_keys(s3, "expiring") == ["kept"]
    assert [is_allowed(s3.get_object, Bucket="guarded", Key=key) for key in ("kept", "old")] == [True, False]
    named = re.compile("'expiring'.*'wrong'.*\n.*'guarded'.*s3:DeleteObject")
    wait_until("health names both", lambda: named.search(health_lines(s3_cluster, "S3_INVALID_RULE")))
    assert gateway.health_status() == 200
    put_valid_settings()
    wait_until("the warning ends", lambda: not health_lines(s3_cluster, "S3_INVALID_RULE"))


def test_rule_of_the_manual_frees_a_deleted_object(s3_cluster):
    s3_cluster.nacre("config", "set", "global", "s3_lifecycle_day_seconds", 1)
    s3 = S3Gateway(s3_cluster).client()
    s3.create_bucket(Bucket="backups")
    set_versioning(s3, "backups")
    page = (TOP / "docs/objects/s3-protection.md").read_text()
    example = re.search("--lifecycle-configuration '([^']*)'", page)[1]
    s3.put_bucket_lifecycle_configuration(Bucket="backups", LifecycleConfiguration=json.loads(example))
    s3.put_object(Bucket="backups", Key="pack")
    s3.delete_object(Bucket="backups", Key="pack")
    wait_until("nothing is left", lambda: all_versions(s3, "backups") == [[], []])
