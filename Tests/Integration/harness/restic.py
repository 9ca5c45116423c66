"""restic as a client of a gateway."""

import shutil

from .commands import Command
from .disks import MIB, random_bytes
from .s3 import key_environment
from .workspace import TOP


def restic_for(workspace, url, key, bucket="backups", api="s3"):
    if api == "s3":
        env = key_environment(key) | {"RESTIC_REPOSITORY": f"s3:{url}/{bucket}/restic"}
    else:
        env = {"ST_AUTH": f"{url}/auth/v1.0", "ST_USER": f"{key['user']}:swift", "ST_KEY": key["secret_key"]}
        env["RESTIC_REPOSITORY"] = f"swift:{bucket}:/restic"
    return Command(workspace, "restic", "--no-cache", env=env | {"RESTIC_PASSWORD": "secret"})


def new_repository(workspace, url, key, bucket="backups", api="s3"):
    """Returns restic for a new repository. The workspace gets a `tree` of files."""
    for name in ("tools", "docs", "Tests/System", "Tests/Conformance"):
        shutil.copytree(TOP / name, workspace / "tree" / name)
    (workspace / "tree/large").write_bytes(random_bytes(30 * MIB))
    restic = restic_for(workspace, url, key, bucket, api)
    restic("init")
    return restic


def verify_backup(restic):
    restic("check", "--read-data")
    restic("restore", "latest", "--target", "restored")
    Command(restic.workspace, "diff")("-r", "tree", "restored/tree")
    shutil.rmtree(restic.workspace / "restored")
