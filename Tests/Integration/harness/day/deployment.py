"""Five hosts with the package, a second site, a witness, and a host for clients."""

import contextlib
import re
import shutil

from ..debian import Container
from ..faults import PacketLoss, SlowDisk
from ..hosts import Hosts
from ..installation import wait_until_whole
from ..sites import Site
from .resources import build_heap_probe, pg_log_kib

# What takes hours or days by default happens several times in an hour. The caches are as small as they can be.
SETTINGS = (
    ("mon", "mon_osd_down_out_interval", 60),
    ("mon", "osd_pool_default_pg_num", 8),
    ("mon", "osd_pool_default_pg_autoscale_mode", "off"),
    ("osd", "osd_scrub_min_interval", 300),
    ("osd", "osd_deep_scrub_interval", 900),
    ("osd", "osd_compression_delay", 10),
    ("osd", "osd_memory_target", "96M"),
    ("global", "metrics_listen", "all"),
)


def fill_read_caches(rbd):
    """A site with few reads would take hours to fill them, and its resident memory would grow meanwhile."""
    rbd("create", "filler", "--size", "256M")
    for kind in "write", "read":
        rbd("bench", "filler", "--io-type", kind, "--io-size", "64K", "--io-total", "256M")
    rbd("rm", "filler")


class Deployment:
    """Each host has its own kind of trouble, so that most daemons run from the beginning to the end.

    `fragile` loses disks and power, `slow` has a slow disk, `lossy` loses packets, and `absent` is cut off or frozen.
    `steady` runs the commands.
    """

    def __init__(self, workspace, package, random):
        self.workspace, self.hosts = workspace, Hosts(workspace, 8)
        *members, remote, self.witness, self.client_host = self.hosts
        self.systems = [Container(workspace, host, package) for host in members]
        *troubled, self.steady = self.systems
        self.fragile, self.slow, self.absent, self.lossy = random.sample(troubled, 4)
        self.nacre, self.rbd = self.steady.nacre, self.steady.nacre.extended("rbd")
        self.remote = Site(workspace, remote, "site-b")
        self.loss, self.slow_disk = PacketLoss(workspace, self.hosts), SlowDisk(workspace, 0, self.slow.root / "opt")
        probe = build_heap_probe(workspace)
        for system in self.systems:
            self._configure(system, probe)
        self._start_cluster()
        for host, options in (remote, ("--s3-listen", f"{remote.address}:7480")), (self.witness, ("--osds", 0)):
            # Like a service, it has a session of its own. So it does not share its processor time with the test.
            host.run = host.run.extended("setsid", "env", f"LD_PRELOAD={probe}")
            host.up("--mon-listen", host.address, "--busy-poll", 0, "--allow-remote", *options)
        for setting in SETTINGS:
            self.remote.nacre("config", "set", *setting)
        fill_read_caches(self.remote.rbd)

    def _configure(self, system, probe):
        shutil.copy(probe, system.root / "opt")
        listeners = f"--allow-remote --nvme-listen {system.address} --s3-listen {system.address}:7480"
        lines = [f"NACRE_UP_OPTIONS=--journal-size 64M --busy-poll 0 {listeners}", f"LD_PRELOAD=/opt/{probe.name}"]
        if system is self.slow:
            env = {name: str(value).removeprefix(str(system.root)) for name, value in self.slow_disk.env.items()}
            lines[-1] += f":{env.pop('LD_PRELOAD')}"
            lines += [f"{name}={value}" for name, value in env.items()]
        (system.root / "etc/default/nacre").write_text("\n".join([*lines, ""]))
        system.plug_new("disk0")

    def _start_cluster(self):
        first, *others = self.systems
        first.set_up("--mon-listen", first.address, "--osd-disk", "/dev/disk0")
        for setting in SETTINGS:
            first.nacre("config", "set", *setting)
        for system in others:
            system.join(first, "--osd-disk", "/dev/disk0")
        wait_until_whole(self.systems)

    def upload(self, name, content):
        """Stores a file for commands, and returns its path on their host."""
        (self.steady.root / name).touch(0o600)
        (self.steady.root / name).write_bytes(content)
        return f"/{name}"

    def pg_logs(self):
        """The KiB that PG logs may take, by daemon."""
        logs = {(system.name, "osd"): pg_log_kib(self.nacre, system.only_osd()) for system in self.systems}
        return logs | {(self.remote.host.name, "up"): pg_log_kib(self.remote.nacre)}

    def daemons(self):
        """The pid of each daemon, by host and kind. This runs nothing on the hosts, which may be frozen."""
        pids = {(host.name, "up"): host.process.child.pid for host in (self.remote.host, self.witness)}
        for system in self.systems:
            # Services come and go.
            with contextlib.suppress(OSError):
                for file in system.group.glob("system.slice/**/nacre-*.service/cgroup.procs"):
                    kind = re.match(r"nacre-([\w-]+)", file.parent.name)[1]
                    if not kind.startswith("disk") and (members := file.read_text().split()):
                        pids[system.name, kind] = int(members[0])
        return pids
