"""Master keys that are wrong, missing, changed or lost."""

import errno
import signal

import pytest
from harness.cluster import Cluster
from harness.error_advice import follow, recommended
from harness.processes import wait_until
from harness.s3 import S3Gateway, error_code, key_line, read, set_versioning
from harness.s3_access import denial, set_policy, signed_request
from harness.workspace import TOP

pytestmark = pytest.mark.soak("clients")

ONE, TWO, OTHER_ONE = key_line(1), key_line(2), key_line(1, seed=99)
ENCRYPTED = {"Bucket": "safe", "ServerSideEncryption": "AES256"}


class KeyedGateway(S3Gateway):
    """A gateway with its own file of master keys."""

    def __init__(self, cluster, name, lines, key=None):
        self.file = cluster.workspace / f"{name}.keys"
        self.file.write_text(lines)
        super().__init__(cluster, name, key, ("--master-keys", self.file))
        self.s3 = self.client()
        self.s3.create_bucket(Bucket="safe")

    def reload(self, lines):
        self.file.write_text(lines)
        self.process.child.send_signal(signal.SIGHUP)

    def switch(self, lines):
        """Reloads, and waits until the first of these keys encrypts. Leaves no object behind."""

        def is_used():
            version = self.put("probe").get("VersionId", "null")
            count = versions_by_key(self.cluster).get(int(lines.split()[0]))
            self.s3.delete_object(Bucket="safe", Key="probe", VersionId=version)
            return count

        self.reload(lines)
        wait_until("the new key encrypts", is_used)

    def put(self, name="k"):
        return self.s3.put_object(**ENCRYPTED, Key=name, Body=self.name.encode())


def versions_by_key(cluster):
    return {row["number"]: row["versions"] for row in cluster.nacre.json("s3", "master-key", "ls")}


def test_gateway_with_another_key_replaces_nothing(s3_cluster):
    good = KeyedGateway(s3_cluster, "good", ONE)
    good.put()
    good.s3.put_object(Bucket="safe", Key="plain", Body=b"plain")
    bad = KeyedGateway(s3_cluster, "bad", OTHER_ONE, good.key)
    assert (
        error_code(bad.put) == error_code(bad.s3.create_multipart_upload, **ENCRYPTED, Key="k") == "ServiceUnavailable"
    )
    bad.wait_for_fault("master key 1 is not")
    assert "master key 1" in bad.process.output and good.health_status() == 200
    assert (read(good.s3, "safe", "k"), read(bad.s3, "safe", "plain")) == (b"good", b"plain")
    bad.reload(ONE)
    bad.wait_until_sound()
    bad.put()
    assert read(good.s3, "safe", "k") == b"bad"


def test_check_value_is_recorded_only_for_a_key_that_opens_stored_objects(s3_cluster):
    good = KeyedGateway(s3_cluster, "good", ONE)
    good.put()
    good.stop()
    # Earlier releases have recorded nothing.
    s3_cluster.nacre("rados", "-p", "s3.index", "rm", "registry")
    first = KeyedGateway(s3_cluster, "first", OTHER_ONE, good.key)
    assert error_code(first.put) == "ServiceUnavailable"
    first.wait_for_fault("master key 1 is not")
    KeyedGateway(s3_cluster, "second", ONE, good.key).put()


def test_old_key_is_needed_until_its_last_version_is_gone(s3_cluster):
    gateway, forget = KeyedGateway(s3_cluster, "gateway", ONE), s3_cluster.nacre.extended("s3", "master-key", "forget")
    s3, target = gateway.s3, {"Bucket": "safe", "Key": "k"}
    set_versioning(s3, "safe")
    version = gateway.put()["VersionId"]
    for old, new in (1, 2), (2, 3):
        upload = s3.create_multipart_upload(**ENCRYPTED, Key="k")["UploadId"]
        gateway.switch(key_line(new) + key_line(old))
        copy = s3.copy_object(**ENCRYPTED, Key="k", CopySource="safe/k")["VersionId"]
        assert versions_by_key(s3_cluster) == {old: 2, new: 1}
        gateway.reload(key_line(new))
        gateway.wait_for_fault(f"lacks master key {old}")
        assert read(s3, "safe", "k") == b"gateway"
        forget.error(old, status=errno.EBUSY)

        s3.delete_object(**target, VersionId=version)
        s3.abort_multipart_upload(**target, UploadId=upload)
        assert versions_by_key(s3_cluster) == {old: 0, new: 1}
        forget(old)
        gateway.wait_until_sound()
        forget.error(old, status=errno.ENOENT)
        version = copy


def test_gateway_without_the_new_key_is_unhealthy_before_a_read_fails(s3_cluster):
    first = KeyedGateway(s3_cluster, "first", ONE + TWO)
    wait_until("both keys are known", lambda: versions_by_key(s3_cluster) == {1: 0, 2: 0})
    # The end of a fault shows that the gateway has looked at all keys.
    second = KeyedGateway(s3_cluster, "second", OTHER_ONE, first.key)
    second.wait_for_fault("master key 1 is not")
    second.reload(ONE)
    second.wait_until_sound()
    first.reload(TWO + ONE)
    first.process.wait_for_output("keys were read again")
    first.put()
    second.wait_for_fault("lacks master key 2")


def test_lost_key_is_forgotten(s3_cluster):
    gateway, nacre = KeyedGateway(s3_cluster, "gateway", OTHER_ONE), s3_cluster.nacre
    wait_until("the key is known", lambda: versions_by_key(s3_cluster) == {1: 0})
    gateway.reload(ONE)
    follow(nacre, gateway.wait_for_fault("master key 1 is not"), "s3 master-key forget")
    gateway.wait_until_sound()
    gateway.put()

    gateway.reload(TWO)
    forget = recommended(gateway.wait_for_fault("lacks master key 1"), "s3 master-key forget")
    assert "--force" in nacre.error(*forget, status=errno.EBUSY)
    nacre(*forget, "--force")
    assert error_code(gateway.s3.get_object, Bucket="safe", Key="k") == "InternalError"
    gateway.wait_until_sound()
    gateway.put("new")
    # It turns up again.
    gateway.reload(TWO + ONE)
    wait_until("the object opens", lambda: signed_request(gateway, "GET", "/safe/k") == (200, "gateway"))


def test_keys_are_checked_below_level_11_and_recorded_then(workspace):
    cluster = Cluster(workspace, 1, False)
    cluster.start_from(TOP / "Tests/Integration/ceph/earlier_release.tar.zst")
    nacre, delay = cluster.nacre, cluster.nacre.extended("config", "set", "mon", "mon_level_delay")
    # The level rises every five seconds, so this stops at 9 or 10.
    delay(0)
    wait_until("the level is 9", lambda: nacre.succeeds("config", "set", "global", "s3_anonymous_access", "false"))
    delay(86400)
    good = KeyedGateway(cluster, "good", ONE)
    bad = KeyedGateway(cluster, "bad", OTHER_ONE, good.key)
    good.put()
    newer = [denial("safe", "s3:PutObject", NumericLessThan={"s3:TlsVersion": 1.2})]
    assert error_code(set_policy, s3=good.s3, bucket="safe", statements=newer) == "NotImplemented"
    assert not nacre.succeeds("rados", "-p", "s3.index", "stat", "registry")
    assert error_code(bad.s3.get_object, Bucket="safe", Key="k") == "InternalError"
    bad.wait_for_fault("master key 1 is not")
    assert error_code(bad.put) == "ServiceUnavailable"

    delay(0)
    rows = nacre.extended("rados", "-p", "s3.index", "listomapkeys", "registry")
    wait_until("the key is recorded", lambda: "master-key.1" in rows.lines())
    set_policy(good.s3, "safe", newer)
    assert (good.health_status(), bad.health_status()) == (200, 503)
    good.stop()
    bad.stop()
    cluster.stop()
