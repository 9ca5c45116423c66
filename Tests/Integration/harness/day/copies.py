"""Scheduled snapshots, backups and a mirror. Each copy must be a state that its image had, and as new as it claims."""

import calendar
import contextlib
import itertools
import re
import time

from ..backups import s3_options
from ..health import RECOVERY_TIMEOUT, REPORT_INTERVAL
from ..processes import wait_until
from ..s3 import s3_client, s3_url
from .work import POOLS

KEPT = 3


def newest(rows):
    """The name of the last scheduled copy, and the time at which it was due."""
    names = sorted(row["name"] for row in rows if row["name"].startswith("auto-"))
    # One is new, and one may be in use.
    assert len(names) <= KEPT + 2, f"old copies are not removed: {names}"
    if not names:
        return None, 0
    return names[-1], calendar.timegm(time.strptime(re.sub(r"\D", "", names[-1])[:12], "%Y%m%d%H%M"))


class Snapshots:
    def __init__(self, deployment):
        self.rbd, self.pools = deployment.rbd, POOLS
        for pool in self.pools:
            self.rbd("snap", "schedule", "add", "--pool", pool, "1m", "--keep", KEPT)

    def newest(self, image):
        return newest(self.rbd.json("snap", "ls", image))

    def read(self, image, name):
        return self.rbd("export", "--no-progress", f"{image}@{name}", "-", text=False)


class Backups:
    """They go to the S3 gateway of the other site."""

    def __init__(self, deployment):
        self.rbd, self.backup, self.pools = deployment.rbd, deployment.nacre.extended("backup"), POOLS
        self.numbers = itertools.count()
        url, key = s3_url(deployment.remote.host), deployment.remote.nacre.json("s3", "user", "create", "backups")
        with contextlib.closing(s3_client(url, key)) as client:
            client.create_bucket(Bucket="backups")
        *options, credentials = s3_options(deployment.workspace, url, key)
        options += [deployment.upload("s3.keys", credentials.read_bytes()), "--encrypt", "--key-file", "/backup.key"]
        self.backup("target", "add", "offsite", "s3://backups/day", *options)
        for pool in self.pools:
            self.backup("schedule", "add", "--pool", pool, "2m", "--to", "offsite", "--keep", KEPT, "--verify", "10m")

    def newest(self, image):
        return newest(row for row in self.backup.json("ls", "offsite") if row["image"] == image)

    def read(self, image, name):
        restored = f"rbd/restored-{next(self.numbers)}"
        self.backup("restore", "--no-progress", "offsite", image, "--at", name, "--as", restored)
        content = self.rbd("export", "--no-progress", restored, "-", text=False)
        self.rbd("rm", "--no-progress", restored)
        return content


class Mirror:
    def __init__(self, deployment):
        self.remote, pool, mirror = deployment.remote, "mirrored", deployment.rbd.extended("mirror")
        self.pools = [pool]
        self.remote.create_pool(pool)
        for command, name in (mirror, "site-a"), (self.remote.mirror, "site-b"):
            command("pool", "enable", pool, "pool", "--site-name", name)
            command("snapshot", "schedule", "add", "--pool", pool, "1m")
        (deployment.workspace / "site-a.token").write_text(mirror("pool", "peer", "bootstrap", "create", pool))
        self.remote.mirror("pool", "peer", "bootstrap", "import", pool, "site-a.token")
        token = deployment.witness.nacre("rbd", "mirror", "witness", "token", text=False)
        mirror("pool", "witness", pool, deployment.upload("witness.token", token))

    def newest(self, image):
        return None, self.remote.progress(image).get("local_snapshot_timestamp", 0)

    def read(self, image, _name):
        return self.remote.content(image)


class Copies:
    def __init__(self, deployment, disks):
        kinds = [kind(deployment) for kind in (Snapshots, Backups, Mirror)]
        self.all = [(kind, disk) for disk in disks for kind in kinds if disk.name.split("/")[0] in kind.pools]
        self.turns = itertools.cycle(self.all)

    def check_next(self):
        self._check(*next(self.turns))

    def check_all(self, since):
        """Waits until the schedules have copied all images after this time."""
        for kind, disk in self.all:
            self._wait(kind, disk, since)
            self._check(kind, disk)

    def _wait(self, kind, disk, since):
        what = f"{disk.name} has a new copy in {type(kind).__name__}"
        wait_until(what, lambda: kind.newest(disk.name)[1] > since, RECOVERY_TIMEOUT, REPORT_INTERVAL)

    def _check(self, kind, disk):
        name, due = kind.newest(disk.name)
        until, what = disk.current_until(kind.read(disk.name, name)), f"{type(kind).__name__}: {disk.name} at {due}"
        assert until is not None, f"{what} is no state of the image"
        assert until >= due, f"{what} lacks the writes of {due - until:.1f} s"
