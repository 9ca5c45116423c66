"""rclone and restic through both APIs, with versions and with restricted keys."""

import shutil
import time

import pytest
from harness.commands import Command
from harness.disks import MIB, random_bytes
from harness.processes import wait_until
from harness.restic import new_repository, restic_for, verify_backup
from harness.s3 import all_keys, all_versions, key_environment, set_versioning

APIS = ("s3", "swift")


@pytest.fixture
def rclone(gateway, workspace):
    """It has a remote for each API, of the same name."""
    key = gateway.key
    (workspace / "rclone.conf").write_text(
        f"[s3]\ntype = s3\nprovider = Other\nenv_auth = true\nendpoint = {gateway.url}\n"
        "upload_cutoff = 5M\nchunk_size = 5M\n"
        f"[swift]\ntype = swift\nauth = {gateway.url}/auth/v1.0\nuser = {key['user']}:swift\n"
        f"key = {key['secret_key']}\nchunk_size = 5M\n"
    )
    options = ("--config", "rclone.conf", "--retries", 1, "--low-level-retries", 1)
    return Command(workspace, "rclone", *options, env=key_environment(key))


@pytest.mark.parametrize("writer", APIS)
def test_rclone_reads_through_both_apis_what_it_has_written(rclone, s3, bucket, workspace, writer):
    (workspace / "tree/a folder").mkdir(parents=True)
    (workspace / "tree/a folder/Grüße + 100% & more.txt").write_text("text\n")
    (workspace / "tree/empty").touch()
    (workspace / "tree/large").write_bytes(random_bytes(6 * MIB))
    rclone("sync", "tree", f"{writer}:{bucket}/first")
    rclone("move", f"{writer}:{bucket}/first", f"{writer}:{bucket}/moved")
    rclone("check", "tree", f"{writer}:{bucket}/moved")
    for reader in APIS:
        rclone("sync", f"{reader}:{bucket}/moved", reader)
        Command(workspace, "diff")("-r", "tree", reader)
    rclone("purge", f"{writer}:{bucket}")
    assert bucket not in [entry["Name"] for entry in s3.list_buckets()["Buckets"]]
    assert writer == "s3" or all_keys(s3, f"{bucket}_segments") == []


def test_rclone_reads_and_removes_old_versions(rclone, s3, bucket, workspace):
    rclone("backend", "versioning", f"s3:{bucket}", "Enabled")
    for api, content in zip((*APIS, "s3"), ("1", "22", "333"), strict=True):
        (workspace / "file.txt").write_text(content)
        rclone("copy", "file.txt", f"{api}:{bucket}")
        # rclone names a version by its time, which lists give in whole seconds.
        second = int(time.time())
        wait_until("the next second begins", lambda second=second: time.time() >= second + 1)
    names = rclone.lines("lsf", "--s3-versions", f"s3:{bucket}")
    assert sorted(rclone("cat", "--s3-versions", f"s3:{bucket}/{name}") for name in names) == ["1", "22", "333"]
    rclone("backend", "cleanup-hidden", f"s3:{bucket}")
    assert [entry["Size"] for entry in all_versions(s3, bucket)[0]] == [3]


@pytest.mark.soak("clients")
@pytest.mark.parametrize(("writer", "reader"), [APIS, APIS[::-1]])
def test_restic_restores_through_the_other_api_with_a_key_that_only_reads(
    gateway, s3, bucket, workspace, writer, reader
):
    set_versioning(s3, bucket)
    restic = new_repository(workspace, gateway.url, gateway.restricted_key("--bucket", bucket), bucket, writer)
    restic("backup", "tree")
    shutil.rmtree(workspace / "tree/docs")
    restic("backup", "tree")
    restic("forget", "--keep-last", 1, "--prune")

    before = all_versions(s3, bucket)
    key = gateway.restricted_key("--bucket", bucket, "--allow", "read,list")
    verify_backup(restic_for(workspace, gateway.url, key, bucket, reader).extended("--no-lock"))
    assert all_versions(s3, bucket) == before
