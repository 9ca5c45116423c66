"""Nacre or Debian's Ceph on three hosts, with a process for each daemon, and with disks and links that can be sick."""

import abc
import uuid
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from .commands import Command
from .faults import Firewalls, PacketLoss, SlowDisk
from .hosts import Host, Hosts
from .processes import Process, wait_until
from .workspace import NACRE, SMALL_JOURNAL, Environment, Workspace

POOL, PG_NUM = "disks", 32


def librbd_target(image: str) -> list[str]:
    """The options with which fio uses an image of `POOL` through librbd."""
    return ["--ioengine=rbd", "--clientname=admin", f"--pool={POOL}", f"--rbdname={image}"]


class HostCluster(abc.ABC):
    """Each host has a monitor and OSDs. `POOL` has a copy on each host. A workspace can have one such cluster.

    `disks` has the disks of the OSDs in `slow_disks`. These are well at first.
    A cluster of one host needs three OSDs there.
    """

    def __init__(
        self, workspace: Workspace, osds_per_host: int = 1, slow_disks: Iterable[int] = range(3), host_count: int = 3
    ) -> None:
        self.workspace = workspace
        self.hosts = Hosts(workspace, host_count)
        self.osds_per_host = osds_per_host
        self.osds = range(len(self.hosts) * osds_per_host)
        self.disks = {osd: SlowDisk(workspace, osd) for osd in slow_disks}
        self.loss = PacketLoss(workspace, self.hosts)
        self.firewalls = Firewalls()
        self.daemons: dict[str, Process] = {}
        self.ceph_conf = workspace / "ceph.conf"
        # Commands run on this host, so it must stay connected.
        self.client: Host = self.hosts[-1]

    @abc.abstractmethod
    def start(self) -> None:
        """Creates the cluster, and waits until it is whole."""

    @property
    @abc.abstractmethod
    def admin(self) -> Command:
        """`nacre` or `ceph`."""

    @property
    @abc.abstractmethod
    def rbd(self) -> Command:
        """`nacre rbd` or `rbd`."""

    @abc.abstractmethod
    def uri(self, image: str) -> str:
        """An image of `POOL`, for the system's usual client."""

    @abc.abstractmethod
    def fio_target(self, image: str) -> list[str]:
        """The same as options of fio."""

    def on(self, host: Host, *words: object, env: Environment = None) -> Command:
        """A program on a host. If it is one of Ceph, it finds this cluster."""
        return Command(self.workspace, *host.run.words, *words, env={"CEPH_CONF": self.ceph_conf, **(env or {})})

    def _disk_env(self, osd: int) -> Environment:
        return self.disks[osd].env if osd in self.disks else None

    def host_of(self, osd: int) -> Host:
        return self.hosts[osd // self.osds_per_host]

    def osd_of(self, host: Host) -> int:
        """The first OSD of the host."""
        return self.hosts.index(host) * self.osds_per_host

    def _has_monitor(self, host: Host, name: str) -> bool:
        # `nacre up` names the first monitor `a`.
        return host is self.hosts[0] if name == "a" else host.name == name

    def assign_roles(self) -> tuple[Host, Host]:
        """Returns the host of the leading monitor, and that of a follower. The third host becomes `client`."""
        name = self.admin.json("quorum_status")["quorum_leader_name"]
        (leader,) = (host for host in self.hosts if self._has_monitor(host, name))
        follower, self.client = (host for host in self.hosts if host is not leader)
        return leader, follower

    def create_filled_image(self, image: str, mib: int) -> None:
        self.rbd("create", "--size", f"{mib}M", f"{POOL}/{image}")
        self.fio(self.client, image)("--rw=write", "--bs=1m", "--iodepth=8", f"--size={mib}m")

    def fio(self, host: Host, image: str) -> Command:
        # As a thread, the job ends when fio is killed.
        return self.on(host, "fio", "--name=load", "--thread", "--output-format=json", *self.fio_target(image))

    def osd_records(self) -> dict[int, dict[str, Any]]:
        return {record["osd"]: record for record in self.admin.json("osd", "dump")["osds"]}

    def pg_states(self) -> list[set[str]]:
        states = self.admin.json("status")["pgmap"].get("pgs_by_state", [])
        return [set(state["state_name"].split("+")) for state in states]

    def all_pgs_are(self, *words: str) -> bool:
        states = self.pg_states()
        return bool(states) and all(state >= set(words) and "stale" not in state for state in states)

    def is_whole(self) -> bool:
        """Whether all monitors vote, all OSDs are in full service, and all PGs are clean."""
        serving = [osd for osd in self.osd_records().values() if osd["up"] and osd["in"] and not osd.get("slow")]
        return (
            len(serving) == len(self.osds)
            and self.all_pgs_are("active", "clean")
            and len(self.admin.json("quorum_status")["quorum_names"]) == len(self.hosts)
        )

    def heal(self) -> None:
        """Ends all faults of disks and links, and waits until the cluster is whole."""
        self.loss.heal()
        self.firewalls.heal()
        for disk in self.disks.values():
            disk.heal()
        for host in self.hosts:
            host.reconnect()
        wait_until("the cluster is whole", self.is_whole, timeout=400, longest_pause=2)

    def check_daemons(self) -> None:
        for name, daemon in self.daemons.items():
            assert daemon.was_ended or daemon.is_running, f"{name} has exited: {daemon.last_line}"


class NacreHosts(HostCluster):
    """Hosts of `nacre up`, whose daemons run as their services do. They are named `mon.host1`, `osd.0`, `nbd.host1`."""

    program: Path = NACRE
    journal_options: tuple[str, ...] = SMALL_JOURNAL
    daemon_options: tuple[object, ...] = ()

    def start(self) -> None:
        self._set_up()
        self._wait_for([self._spawn(host, f"mon.{host.name}", "mon") for host in self.hosts])
        self._wait_for([self.start_osd(osd) for osd in self.osds])
        self._wait_for([self._spawn(host, f"nbd.{host.name}", "nbd") for host in self.hosts])
        self.admin("osd", "pool", "create", POOL, PG_NUM)
        self.rbd("pool", "init", POOL)
        wait_until("the cluster is whole", self.is_whole)

    def _set_up(self) -> None:
        first, *others = self.hosts
        for host in self.hosts:
            host.program, host.journal_options = self.program, self.journal_options
        first.up("--mon-listen", first.address if others else "127.0.0.1", "--osds", self.osds_per_host)
        for host in others:
            host.join(first, "--osds", self.osds_per_host)
        first.wait_for_quorum(len(self.hosts))
        first.wait_until_healthy()
        self.hosts.stop()

    def _spawn(self, host: Host, name: str, part: str, env: Environment = None) -> Process:
        up = self.on(host, self.program, "up", "--data", host.path, *self.daemon_options, env=env)
        self.daemons[name] = up.spawn(name, "--only", part)
        return self.daemons[name]

    def _wait_for(self, daemons: list[Process]) -> None:
        for daemon in daemons:
            daemon.wait_for_output("^ready")

    def start_osd(self, osd: int) -> Process:
        """Does not wait."""
        return self._spawn(self.host_of(osd), f"osd.{osd}", f"osd.{osd}", self._disk_env(osd))

    def stop(self) -> None:
        """Fails if a daemon has crashed, or does not stop cleanly."""
        for daemon in reversed(self.daemons.values()):
            if not daemon.was_ended:
                daemon.stop()

    @property
    def admin(self) -> Command:
        return self.client.nacre

    @property
    def rbd(self) -> Command:
        return self.admin.extended("rbd")

    def uri(self, image: str) -> str:
        return f"nbd://127.0.0.1/{POOL}/{image}"

    def fio_target(self, image: str) -> list[str]:
        return ["--ioengine=nbd", f"--uri={self.uri(image)}"]

    def admit_ceph_clients(self) -> None:
        self.admin("config", "set", "global", "ceph_clients", "true")
        settings = f"admin_socket =\nlog_file =\nkeyring = {self.client.path / 'keyring'}\n"
        self.ceph_conf.write_text(self.admin("config", "generate-minimal-conf") + settings)
        wait_until("rados is admitted", lambda: self.on(self.client).succeeds("timeout", 10, "rados", "lspools"))


CEPH_CONF = """\
[global]
fsid = {fsid}
mon_host = {monitors}
public_network = 10.77.1.0/24
osd_crush_chooseleaf_type = {failure_domain}
auth_allow_insecure_global_id_reclaim = false
run_dir = {path}
crash_dir = {path}/crash
admin_socket =
log_file =
mon_cluster_log_file = {logs}/ceph.log
mon_data = {path}/$name
mgr_data = {path}/$name
osd_data = {path}/$name
mon_data_avail_warn = 5
bluestore_block_size = 12884901888
osd_pool_default_pg_autoscale_mode = off
# Ceph takes a virtual disk for a hard disk, and would pause between the steps of recovery.
osd_recovery_sleep_hdd = 0
rbd_cache = false
"""
CEPH_WITHOUT_KEYS = """\
auth_cluster_required = none
auth_service_required = none
auth_client_required = none
"""
CEPH_ENCRYPTED = """\
keyring = $run_dir/keyring
ms_bind_msgr1 = false
ms_cluster_mode = secure
ms_service_mode = secure
ms_client_mode = secure
"""


class CephHosts(HostCluster):
    """BlueStore on files, with Ceph's own timeouts. The last host has the manager."""

    is_encrypted = False

    def start(self) -> None:
        fsid, monmap = uuid.uuid4(), self.workspace / "monmap"
        addresses = {host.name: f"[v2:{host.address}:3300]" for host in self.hosts}
        places = {"path": self.workspace.path, "logs": self.workspace.logs}
        # CRUSH's type 0 is the OSD, and 1 the host.
        domain = 1 if len(self.hosts) > 1 else 0
        settings = CEPH_CONF.format(fsid=fsid, monitors=",".join(addresses.values()), failure_domain=domain, **places)
        self.ceph_conf.write_text(settings + (CEPH_ENCRYPTED if self.is_encrypted else CEPH_WITHOUT_KEYS))
        if self.is_encrypted:
            self._create_keys()
        members = [word for member in addresses.items() for word in ("--addv", *member)]
        self.on(self.client, "monmaptool")("--create", "--fsid", fsid, *members, monmap)
        for host in self.hosts:
            self._create(host, "mon", host.name, "--monmap", monmap)
        self._create(self.hosts[-1], "mgr", "x")
        for osd in self.osds:
            identity = uuid.uuid4()
            self.admin("osd", "new", identity, osd)
            self._create(self.host_of(osd), "osd", osd, "--osd-uuid", identity, env=self._disk_env(osd))
        self.admin("osd", "pool", "create", POOL, PG_NUM)
        self.rbd("pool", "init", POOL)
        wait_until("Ceph is whole", self.is_whole, longest_pause=2)

    def heal(self) -> None:
        """An OSD of Ceph exits when it was marked down more than five times."""
        self.firewalls.heal()
        for osd in self.osds:
            if not (daemon := self.daemons[f"osd.{osd}"]).is_running:
                daemon.wait()
                again = self.on(self.host_of(osd), "ceph-osd", "-i", osd, env=self._disk_env(osd))
                self.daemons[f"osd.{osd}"] = again.spawn(f"osd.{osd}", "-d")
        super().heal()

    def _create_keys(self) -> None:
        """All share one keyring, which new monitors import."""
        authtool = self.on(self.client, "ceph-authtool", self.workspace / "keyring")
        authtool("--create-keyring")
        rights = [word for service in ("mon", "mgr", "osd") for word in ("--cap", service, "allow *")]
        for name in "mon.", "client.admin", "mgr.x", *(f"osd.{osd}" for osd in self.osds):
            authtool("--gen-key", "--name", name, *rights)

    def _create(self, host: Host, kind: str, identifier: object, *mkfs: object, env: Environment = None) -> None:
        name, daemon = f"{kind}.{identifier}", self.on(host, f"ceph-{kind}", "-i", identifier, env=env)
        (self.workspace / name).mkdir()
        if mkfs:
            daemon("--mkfs", *mkfs)
        self.daemons[name] = daemon.spawn(name, "-d")

    @property
    def admin(self) -> Command:
        return self.on(self.client, "ceph")

    @property
    def rbd(self) -> Command:
        return self.on(self.client, "rbd")

    def uri(self, image: str) -> str:
        return f"rbd:{POOL}/{image}"

    def fio_target(self, image: str) -> list[str]:
        return librbd_target(image)
