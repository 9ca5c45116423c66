"""The systems that tools/bench hosts compares. Each starts its cluster in a workspace of its own, and ends with it."""

import abc
import contextlib
import functools
import json
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.commands import Command
from harness.host_clusters import PG_NUM, POOL, CephHosts, HostCluster, NacreHosts, librbd_target
from harness.hosts import Host, Hosts
from harness.processes import Process, wait_until
from harness.workspace import NACRE, SMALL_JOURNAL, Workspace

MIB = 1 << 20
OSDS = 3
PARENT_CACHE = "rbd_parent_cache_size"


class System(abc.ABC):
    """A running cluster with three OSDs and three copies. A single client runs on the host `client`."""

    def __init__(self, workspace: Workspace, hosts: Hosts, daemons: dict[str, Process]) -> None:
        self.workspace, self.hosts, self.daemons = workspace, hosts, daemons
        self.client = hosts[-1]

    @abc.abstractmethod
    def create_image(self, image: str, mib: int) -> None: ...

    @abc.abstractmethod
    def is_whole(self) -> bool: ...

    @abc.abstractmethod
    def fio_target(self, host: Host, image: str) -> list[str]:
        """The options with which a job of fio on this host uses the image."""

    def on(self, host: Host, *words: object) -> Command:
        return Command(self.workspace, *host.run.words, *words)

    def fio(self, image: str) -> Command:
        # As a thread, the job ends when fio is killed.
        return self.on(self.client, "fio", "--thread", "--name=load", *self.fio_target(self.client, image))

    def create_filled_image(self, image: str, mib: int) -> None:
        self.create_image(image, mib)
        self.fio(image)("--rw=write", "--bs=1m", "--iodepth=8", f"--size={mib}m")

    def pids(self) -> dict[str, int]:
        for name, daemon in self.daemons.items():
            assert daemon.is_running, f"{name} has exited: {daemon.last_line}"
        return {name: daemon.child.pid for name, daemon in self.daemons.items()}

    def processor_seconds(self) -> dict[str, float]:
        # This is the clock that clock_getcpuclockid(3) returns. The times in /proc are too coarse for idle daemons.
        return {name: time.clock_gettime(~pid << 3 | 2) for name, pid in self.pids().items()}

    def bytes_written(self) -> int:
        counters = (Path(f"/proc/{pid}/io").read_text().split() for pid in self.pids().values())
        return sum(int(words[words.index("write_bytes:") + 1]) for words in counters)

    def settle(self, most_seconds: float = 5) -> None:
        """Waits until background work has ended, so that it does not slow the next system."""
        step = 0.1
        for _ in range(round(most_seconds / step)):
            seconds, written = sum(self.processor_seconds().values()), self.bytes_written()
            time.sleep(step)
            if sum(self.processor_seconds().values()) - seconds < step / 8 and self.bytes_written() - written < MIB:
                return


class RBDSystem(System):
    """Nacre or Ceph."""

    def __init__(self, cluster: HostCluster) -> None:
        super().__init__(cluster.workspace, cluster.hosts, cluster.daemons)
        self.cluster = cluster
        cluster.start()
        self.prepare_clients()
        if len(self.hosts) > 1:
            self.check_encryption()

    def prepare_clients(self) -> None:
        """Most clients need nothing."""

    def on(self, host: Host, *words: object) -> Command:
        return self.cluster.on(host, *words)

    def is_whole(self) -> bool:
        return self.cluster.is_whole()

    def create_image(self, image: str, mib: int) -> None:
        self.cluster.rbd("create", "--size", f"{mib}M", f"{POOL}/{image}")

    def create_clones(self, image: str, count: int) -> list[str]:
        """Their parent is a new snapshot, which no client has cached."""
        rbd = self.cluster.rbd
        name = f"{image}{len(rbd.json('snap', 'ls', f'{POOL}/{image}'))}"
        snapshot, clones = f"{POOL}/{image}@{name}", [f"{name}-{number}" for number in range(count)]
        rbd("snap", "create", snapshot)
        rbd("snap", "protect", snapshot)
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(rbd.extended("clone", snapshot), [f"{POOL}/{clone}" for clone in clones]))
        return clones

    def check_encryption(self) -> None:
        """Writes a text to so many objects that some have their primary on another host, and watches the switch."""
        text, packets = "NotEncrypted", self.workspace / "packets"
        self.create_image("probe", 64)
        capture = self.hosts.capture_packets(packets)
        self.fio("probe")("--rw=write:4032k", "--bs=64k", "--size=64m", "--io_size=1m", f'--buffer_pattern="{text}"')
        # The switch sees each packet twice.
        wait_until("two copies have passed the switch", lambda: packets.stat().st_size > 4 * MIB)
        capture.kill()
        assert text.encode() not in packets.read_bytes(), "the data between the hosts is not encrypted"


class Nacre(RBDSystem):
    def __init__(
        self, workspace: Workspace, program: Path = NACRE, hosts: int = 3, polls: bool = True, is_small: bool = False
    ) -> None:
        cluster = NacreHosts(workspace, OSDS // hosts, slow_disks=(), host_count=hosts)
        cluster.program, cluster.journal_options = program, SMALL_JOURNAL if is_small else ()
        cluster.daemon_options = self._polling = () if polls else ("--busy-poll", 0)
        if hosts == 1:
            # Several hosts have this socket by default.
            cluster.daemon_options += ("--nbd-socket", cluster.client.path / "nbd.sock")
        super().__init__(cluster)

    def fio_target(self, host: Host, image: str) -> list[str]:
        return ["--ioengine=nbd", f"--uri=nbd+unix:///{POOL}/{image}?socket={host.path / 'nbd.sock'}"]

    @contextlib.contextmanager
    def vhost_user_socket(self, image: str) -> Iterator[Path]:
        """Runs another gateway, `nbd.vhost`, because that of `nacre up` has no option for vhost-user."""
        name, socket = "nbd.vhost", self.workspace / "vhost.sock"
        listeners = "--listen", "none", "--metrics-listen", "none", "--socket", self.workspace / "vhost-nbd.sock"
        gateway = self.cluster.admin.extended("nbd", *listeners, *self._polling)
        self.daemons[name] = gateway.spawn(name, "--vhost-user", f"{socket}={POOL}/{image}")
        self.daemons[name].wait_for_output("^ready")
        yield socket
        self.daemons.pop(name).stop()

    @functools.cached_property
    def has_parent_cache(self) -> bool:
        return PARENT_CACHE in self.cluster.admin("config", "ls").split()

    @contextlib.contextmanager
    def without_parent_cache(self) -> Iterator[None]:
        self.cluster.admin("config", "set", "global", PARENT_CACHE, 0)
        yield
        self.cluster.admin("config", "rm", "global", PARENT_CACHE)


class NacreThroughLibrbd(RBDSystem):
    def __init__(self, workspace: Workspace, hosts: int = 3) -> None:
        cluster = NacreHosts(workspace, OSDS // hosts, slow_disks=(), host_count=hosts)
        cluster.journal_options = ()
        super().__init__(cluster)

    def prepare_clients(self) -> None:
        assert isinstance(self.cluster, NacreHosts)
        self.cluster.admit_ceph_clients()
        # As for Ceph: with the cache, a write would not be durable.
        self.cluster.ceph_conf.write_text(self.cluster.ceph_conf.read_text() + "rbd_cache = false\n")

    def fio_target(self, host: Host, image: str) -> list[str]:
        return librbd_target(image)


class Ceph(RBDSystem):
    def __init__(self, workspace: Workspace, hosts: int = 3) -> None:
        cluster = CephHosts(workspace, OSDS // hosts, slow_disks=(), host_count=hosts)
        cluster.is_encrypted = hosts > 1
        super().__init__(cluster)

    def fio_target(self, host: Host, image: str) -> list[str]:
        return self.cluster.fio_target(image)


class Vitastor(System):
    """Its OSDs write with O_SYNC, so all writes are durable. The first host has etcd and the monitor."""

    ENGINE = "build/src/client/libfio_vitastor.so"

    def __init__(self, workspace: Workspace, directory: Path, hosts: int = 3, disk_mib: int = 4096) -> None:
        super().__init__(workspace, Hosts(workspace, hosts), {})
        self._directory, self._conf = directory, workspace / "vitastor.conf"
        first = self.hosts[0]
        url = f"http://{first.address}:2379"
        unused = dict.fromkeys(["use_rdma", "enable_prometheus", "client_enable_writeback"], False)
        self._conf.write_text(json.dumps({"etcd_address": url, **unused}))
        self._etcdctl = self.on(first, "etcdctl", "--endpoints", url)

        urls = "--listen-client-urls", url, "--advertise-client-urls", url
        self._spawn(first, "etcd", "etcd", "--data-dir", workspace / "etcd", *urls, "--max-txn-ops=100000")
        wait_until("etcd answers", lambda: self._etcdctl.succeeds("endpoint", "health"))
        self._etcdctl("put", "/vitastor/config/global", json.dumps({"immediate_commit": "all"}))
        # The monitor loads its replacement for etcd even if it does not use it, and Debian has no package of that.
        (workspace / "antietcd.js").touch()
        node = "env", f"NODE_PATH=/usr/share/nodejs:{workspace.path}", "node"
        self._spawn(first, "mon", *node, directory / "mon/mon-main.js", "--config_path", self._conf)
        for osd in range(OSDS):
            self._start_osd(self.hosts[osd % hosts], osd + 1, disk_mib)
        pool = dict(name=POOL, failure_domain="osd", scheme="replicated", pg_size=3, pg_minsize=2, pg_count=PG_NUM)
        self._etcdctl("put", "/vitastor/config/pools", json.dumps({"1": pool}))
        wait_until("Vitastor is whole", lambda: self.pids() and self.is_whole())

    def _spawn(self, host: Host, name: str, *words: object) -> None:
        self.daemons[name] = self.on(host).spawn(name, *words)

    def _start_osd(self, host: Host, number: int, mib: int) -> None:
        disk, programs = self.workspace / f"disk{number}", self._directory / "build/src"
        self.on(host, "dd")("if=/dev/zero", f"of={disk}", "bs=1M", f"count={mib}", "oflag=direct")
        layout = self.on(host, programs / "disk_tool/vitastor-disk")("simple-offsets", "--format", "options", disk)
        identity = "--config_path", self._conf, "--osd_num", number, "--bind_address", host.address
        durability = "--disable_data_fsync", 1, "--immediate_commit", "all", "--data_io", "directsync"
        self._spawn(host, f"osd.{number}", programs / "osd/vitastor-osd", *identity, *durability, *layout.split())

    def is_whole(self) -> bool:
        states: str = self._etcdctl("get", "--prefix", "/vitastor/pg/state/")
        return states.count('["active"]') == PG_NUM

    def create_image(self, image: str, mib: int) -> None:
        cli = self.on(self.client, self._directory / "build/src/cmd/vitastor-cli", "--config_path", self._conf)
        cli("create", "-s", f"{mib}M", image)

    def fio_target(self, host: Host, image: str) -> list[str]:
        return [f"--ioengine={self._directory / self.ENGINE}", f"--conf={self._conf}", f"--image={image}"]
