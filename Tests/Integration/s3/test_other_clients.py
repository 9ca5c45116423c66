"""The S3 clients of the manual read each other's objects. Debian has no s5cmd; it takes part if it is in the PATH."""

import itertools
import os
import shutil

import pytest
from harness.commands import Command
from harness.disks import MIB, random_bytes
from harness.packages import need_packages
from harness.processes import wait_until
from harness.s3 import key_environment
from harness.workspace import TOP

pytestmark = [pytest.mark.soak("clients"), pytest.mark.timeout(1800)]


def make_tree(path):
    (path / "a folder").mkdir(parents=True)
    (path / "a folder/Grüße + 100% & more.txt").write_text("text\n")
    shutil.copytree(TOP / "udev", path / "udev")
    (path / "empty").touch()
    # The clients upload this one in parts.
    (path / "large").write_bytes(random_bytes(60 * MIB))


def test_each_client_downloads_what_each_has_uploaded(gateway, workspace):
    need_packages("s3cmd", "s3fs", *([] if shutil.which("aws") else ["awscli"]))
    access_key, secret_key = gateway.key["access_key"], gateway.key["secret_key"]
    files = {"AWS_CONFIG_FILE": workspace / "none", "RCLONE_CONFIG": workspace / "rclone.conf"}
    run = Command(workspace, env=key_environment(gateway.key) | files)
    aws = run.extended("aws", "--endpoint-url", gateway.url, "s3")
    s5cmd = run.extended("s5cmd", "--endpoint-url", gateway.url)
    server = ("--host", gateway.address, "--host-bucket", gateway.address, "--no-ssl")
    s3cmd = run.extended("s3cmd", "--config=/dev/null", *server, "--access_key", access_key, "--secret_key", secret_key)

    aws("mb", "s3://backups")
    remote = (f"endpoint={gateway.url}", f"access_key_id={access_key}", f"secret_access_key={secret_key}")
    run("rclone", "config", "create", "nacre", "s3", "provider=Other", *remote)
    (workspace / "passwd").touch(0o600)
    (workspace / "passwd").write_text(f"{access_key}:{secret_key}\n")
    (workspace / "mounted").mkdir()
    options = f"passwd_file=passwd,url={gateway.url},use_path_request_style"
    run.spawn("s3fs", "s3fs", "-f", "backups", "mounted", "-o", options)
    workspace.callback(run.attempt, "umount", "--lazy", "mounted")
    wait_until("s3fs has mounted the bucket", lambda: os.path.ismount(workspace / "mounted"))

    make_tree(workspace / "tree")
    aws("sync", "tree", "s3://backups/aws")
    run("rclone", "sync", "tree", "nacre:backups/rclone")
    s3cmd("sync", "tree/", "s3://backups/s3cmd/")
    run("cp", "-r", "tree", "mounted/s3fs")
    downloads = {
        "aws": lambda prefix: aws("sync", f"s3://backups/{prefix}", "back"),
        "rclone": lambda prefix: run("rclone", "sync", f"nacre:backups/{prefix}", "back"),
        "s3cmd": lambda prefix: s3cmd("sync", f"s3://backups/{prefix}/", "back/"),
        "s3fs": lambda prefix: run("cp", "-r", f"mounted/{prefix}", "back"),
    }
    if shutil.which("s5cmd"):
        s5cmd("sync", "tree/", "s3://backups/s5cmd/")
        downloads["s5cmd"] = lambda prefix: s5cmd("cp", f"s3://backups/{prefix}/*", "back/")

    for reader, writer in itertools.product(downloads, repeat=2):
        downloads[reader](writer)
        assert run.succeeds("diff", "-r", "tree", "back"), f"{reader} does not get what {writer} has uploaded"
        shutil.rmtree(workspace / "back")
    run("umount", "mounted")
    aws("rb", "--force", "s3://backups")
