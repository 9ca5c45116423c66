"""Three hosts with a package, on which all protocols and services are in use while the package changes."""

import collections
import errno
import time

import botocore.exceptions
import nbd

from .debian import Container
from .disks import MIB, assert_same
from .erasure import ErasurePool, Pool
from .health import RECOVERY_TIMEOUT, REPORT_INTERVAL
from .processes import CommandError, wait_until
from .s3 import s3_client, s3_url
from .verifying.disks import CHUNK, NBD, DiskClient, Librbd
from .verifying.objects import S3, Files, ObjectClient
from .writers import Machine

UPGRADE_TIMEOUT = 900
SIZE = 8 * MIB
CONNECTION_ERRORS = (ConnectionError, botocore.exceptions.ConnectionError, botocore.exceptions.ConnectionClosedError)
# No gateway sends these. libnbd has no errno if the handshake was cut short.
CONNECTION_ERRNOS = (0, errno.ENOTCONN, errno.ECONNREFUSED, errno.ECONNRESET, errno.EPIPE)
REPORTS = (
    "status; health detail; df detail; osd df; osd dump; pg stat; host ls; disk ls; gateway ls; config dump;"
    "log last 50; fs status; rbd status vms/nbd; rbd du -p vms; rbd mirror pool status vms; backup schedule status;"
    "backup ls offsite; s3 bucket info bucket"
)


def configure(system, *options, automatic=False):
    words = " ".join(("--journal-size 64M --busy-poll 0 --s3-listen", f"{system.address}:7480", *options))
    (system.root / "etc/default/nacre").write_text(f"NACRE_UP_OPTIONS={words}\n" + "NACRE_UPGRADE=yes\n" * automatic)


def create_bucket(system):
    """Returns the key of its owner."""
    key = system.nacre.json("s3", "user", "create", "owner")
    with system.host.entered():
        s3_client(s3_url(system), key, retries=5).create_bucket(Bucket="bucket")
    return key


def content(system, image):
    return system.nacre("rbd", "export", "--no-progress", image, "-", text=False)


def level(system):
    return system.nacre.json("osd", "dump")["require_osd_release"]


def wait_until_healthy(system, is_mixed=False):
    allowed = {"MIRROR_NO_WITNESS", *["DAEMON_OLD_VERSION"] * is_mixed}

    def is_healthy():
        if set(checks := system.nacre.json("health", "detail")["checks"]) - allowed:
            raise CommandError(checks)
        return True

    wait_until(f"{system.name} is healthy", is_healthy, RECOVERY_TIMEOUT, REPORT_INTERVAL)


def last_restart(system, unit):
    """When it began and when it ended, by `time.time`."""
    stamps = (system.systemctl("show", "-P", f"Active{edge}TimestampMonotonic", unit) for edge in ("Exit", "Enter"))
    return [int(stamp) / 1e6 + time.time() - time.monotonic() for stamp in stamps]


def is_lost_connection(error):
    return error.errnum in CONNECTION_ERRNOS if isinstance(error, nbd.Error) else isinstance(error, CONNECTION_ERRORS)


class BusyCluster:
    """The three `systems` and their clients. `remote` is another cluster, with the backups and the mirror.

    `options` are further ones for the gateways of the first host.
    """

    def __init__(self, workspace, hosts, package, closes_nbd=False, options=()):
        self.workspace, self.closes_nbd, self.options = workspace, closes_nbd, options
        self.systems = [Container(workspace, host, package) for host in hosts]
        self.remote = Container(workspace, hosts.add(), package)
        self.nacre = self.systems[0].nacre
        self.clients, self.gateways, self.clones = {}, {}, {}
        # How many of each system's daemons the test has killed.
        self.kills = collections.Counter()
        self._set_up_hosts()
        self._create_images()
        self._start_clients()
        self._add_mirror()
        self._add_backups()

    def _configure(self, system, automatic=False):
        configure(system, *(self.options if system is self.systems[0] else ()), automatic=automatic)

    def _set_up_hosts(self):
        first = self.systems[0]
        for system in self.systems:
            self._configure(system)
            system.plug_new("sdb", "2G")
            place = ("--mon-listen", first.address) if system is first else ("--join", first.invite())
            system.set_up(*place, "--osd-disk", "/dev/sdb")
        configure(self.remote)
        self.remote.set_up("--mon-listen", self.remote.address, "--capacity", "1G")
        wait_until("three monitors vote", lambda: len(self.nacre.json("quorum_status")["quorum_names"]) == 3)

    def _create_images(self):
        for nacre in self.nacre, self.remote.nacre:
            nacre("osd", "pool", "create", "vms", 8)
            nacre("rbd", "pool", "init", "vms")
        self.coded = ErasurePool(self.nacre, "coded", domain="host")
        self.nacre("rbd", "pool", "init", "coded")
        for image in "vms/nbd", "vms/librbd", "coded/nbd", "coded/librbd":
            self.nacre("rbd", "create", "--size", f"{SIZE}B", "--object-size", "1M", image)
        self.remote.nacre("rbd", "create", "--size", f"{SIZE}B", "vms/remote")
        for system in self.systems:
            self.nacre("rbd", "create", "--size", "16M", system.name)

    def _start_clients(self):
        first, second, third = self.systems
        self.nacre("fs", "volume", "create", "files")
        conf, key = self.workspace / "ceph.conf", create_bucket(third)
        conf.write_text(self.nacre("config", "generate-minimal-conf") + f"keyring = {self.workspace / 'keyring'}\n")
        (self.workspace / "keyring").write_text(self.nacre("auth", "get", "client.admin"))
        for image, system in ("vms/nbd", first), ("coded/nbd", second), ("vms/remote", self.remote):
            client = DiskClient(image, lambda i=image: NBD(f"nbd://127.0.0.1/{i}"), SIZE)
            self.start(client, system, "nacre-nbd" if self.closes_nbd else None)
        for pool in "vms", "coded":
            self.start(DiskClient(f"{pool}/librbd", lambda p=pool: Librbd(conf, p, "librbd"), SIZE), third)
        self.start(ObjectClient("s3", lambda: S3(s3_url(third), key, "bucket")), third, "nacre-up-s3")
        self.start(ObjectClient("files", lambda: Files(conf, "files")), second)
        self.machines = [Machine(system.host.run, system.socket, f"rbd/{system.name}") for system in self.systems]
        for client in self.clients.values():
            wait_until(f"{client.name} has its data", lambda c=client: c.loop.steps >= SIZE // CHUNK or c.failures)

    def start(self, client, system, gateway=None):
        """`gateway` is the service whose restart ends the client's connection."""
        self.clients[client.name] = client.start(self.workspace, system.host)
        if gateway:
            self.gateways[client] = system, gateway

    def _add_mirror(self):
        for system in self.systems[0], self.remote:
            system.nacre("rbd", "mirror", "pool", "enable", "vms", "pool", "--site-name", system.name)
            system.nacre("rbd", "mirror", "snapshot", "schedule", "add", "--pool", "vms", "1m")
        bootstrap = "rbd", "mirror", "pool", "peer", "bootstrap"
        (self.remote.root / "token").write_text(self.nacre(*bootstrap, "create", "vms"))
        self.remote.nacre(*bootstrap, "import", "vms", "/token")

    def _add_backups(self):
        key = create_bucket(self.remote)
        credentials = "[default]\naws_access_key_id = {access_key}\naws_secret_access_key = {secret_key}\n"
        (self.systems[0].root / "s3.keys").write_text(credentials.format(**key))
        server = "--endpoint", s3_url(self.remote), "--credentials", "/s3.keys"
        self.nacre("backup", "target", "add", "offsite", "s3://bucket/vms", *server, "--encrypt")
        self.nacre("backup", "schedule", "add", "--pool", "coded", "1m", "--to", "offsite", "--keep", 3)

    def upgrade(self, package, *systems, options=()):
        """Also downgrades."""
        for system in systems:
            system.install(package)
        for process in [system.nacre.spawn(f"upgrade-{system.name}", "upgrade", *options) for system in systems]:
            assert process.wait(UPGRADE_TIMEOUT) == 0, process.output
        self._check_upgraded(systems)

    def upgrade_automatically(self, package, *systems):
        def has_ended(system):
            return "nacre-upgrade" not in system.systemctl("list-units", "--state=activating,running", "nacre-upgrade*")

        for system in systems:
            self._configure(system, automatic=True)
            system.install(package)
        for system in systems:
            wait_until(f"{system.name} is upgraded", lambda s=system: has_ended(s), UPGRADE_TIMEOUT, REPORT_INTERVAL)
            assert system.systemctl("show", "-P", "Result", "nacre-upgrade") == "success\n"
        self._check_upgraded(systems)

    def _check_upgraded(self, systems):
        """A client may lose its connection while its gateway restarts. No other error is allowed."""
        for system in systems:
            for unit, pid in system.processes().items():
                assert system.run("readlink", f"/proc/{pid}/exe") == "/usr/bin/nacre\n", unit
        for client, (system, unit) in self.gateways.items():
            if system in systems:
                client.wait_for_progress()
                start, end = last_restart(system, unit)
                # A client that has paused for the whole restart learns of it with its next request.
                for number, failure in enumerate(list(client.failures)):
                    assert is_lost_connection(failure.error), (client.name, failure)
                    assert failure.end >= start and (number == 0 or failure.start <= end), (client.name, failure)
                    client.failures.remove(failure)

    def check(self, stage, is_mixed=False):
        """All clients and services work, and each release can use what the other has stored."""
        since = time.time()
        print(time.strftime("%T"), stage, self.nacre.json("versions")["overall"])
        self.coded.fold()
        # While releases are mixed, these two hosts have different ones.
        systems = self.systems[: 2 if is_mixed else 1]
        for system in systems:
            self._change(system, f"{stage}-{system.name}")
        for system in systems:
            self._read(system)
        self._wait_for_copies(since)
        for client in self.clients.values():
            client.wait_for_progress()
            assert not client.mismatches and not client.failures, client.name
        for system in self.systems[0], self.remote:
            wait_until_healthy(system, is_mixed)
        for system in *self.systems, self.remote:
            journal = system.run("journalctl", "--unit", "nacre*", "_PID=1")
            assert journal.count("Failed with result") == self.kills[system], system.name

    def _change(self, system, name):
        image, since = ("vms/nbd", "coded/nbd")[len(self.clones) % 2], time.time()
        system.nacre("rbd", "snap", "create", f"{image}@{name}")
        system.nacre("rbd", "clone", f"{image}@{name}", name)
        self.clones[name] = content(system, name)
        assert (self.clients[image].current_until(self.clones[name]) or 0) >= since
        system.nacre("fs", "subvolume", "create", "files", name, "--size", "1G")
        system.nacre("fs", "subvolume", "snapshot", "create", "files", name, "first")
        system.nacre("s3", "user", "create", name)

    def _read(self, system):
        for report in REPORTS.split(";"):
            system.nacre(*report.split())
        for name, expected in self.clones.items():
            assert_same(system.host.read_image(f"rbd/{name}"), expected)
        assert {each["name"] for each in system.nacre.json("fs", "subvolume", "ls", "files")} == set(self.clones)
        assert set(self.clones) <= set(system.nacre("s3", "user", "ls").split())

    def _wait_for_copies(self, since):
        """The schedules copy a state that each image has had since then."""
        first, second, third = self.systems

        def backup(system, image):
            return system.nacre("backup", "export", "--no-progress", "offsite", image, "-", text=False)

        def is_recent(read, system, image):
            until = self.clients[image].current_until(read(system, image))
            assert until, f"{image} never had the content of its copy"
            return until >= since

        for copy in (
            (content, self.remote, "vms/nbd"),
            (content, self.remote, "vms/librbd"),
            (content, second, "vms/remote"),
            (backup, first, "coded/nbd"),
            (backup, third, "coded/librbd"),
        ):
            wait_until(f"{copy[2]} is copied", lambda c=copy: is_recent(*c), RECOVERY_TIMEOUT, REPORT_INTERVAL)

    def scrub(self):
        """All pools at once."""

        def is_scrubbed(pool):
            sums = [pg.get("stat_sum") for pg in Pool(self.nacre, pool).groups()]
            assert not any(each and each["num_scrub_errors"] for each in sums), pool
            return all(each and each["last_deep_scrub_stamp"] >= since for each in sums)

        pools, since = self.nacre.lines("osd", "pool", "ls"), int(time.time())
        for pool in pools:
            self.nacre("osd", "pool", "deep-scrub", pool)
        for pool in pools:
            wait_until(f"{pool} is scrubbed", lambda p=pool: is_scrubbed(p), RECOVERY_TIMEOUT, REPORT_INTERVAL)
        self.nacre("backup", "verify", "offsite")

    def finish(self):
        for client in self.clients.values():
            client.finish()
            print(f"{client.name}: {client.loop.steps} steps; the longest wait was {client.longest_wait:.1f} s")
            assert not client.mismatches and not client.failures, client.name
        for machine in self.machines:
            machine.finish()
        self.nacre("fs", "check", "files", "--data-objects")
