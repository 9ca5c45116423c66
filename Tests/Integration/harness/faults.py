"""Disks that are slow, and links that lose packets."""

from pathlib import Path
from typing import Literal

from .commands import Command
from .hosts import Host, Hosts
from .workspace import Workspace


class SlowDisk:
    """The disk of the OSD that gets `env`, of Nacre or of Ceph. `slow_disk.c` describes the models."""

    def __init__(self, workspace: Workspace, osd: int, directory: Path | None = None) -> None:
        directory = directory or workspace.path
        library, self._link = directory / "slow_disk.so", directory / f"disk-model.{osd}"
        if not library.exists():
            Command(workspace, "gcc")("-O2", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("slow_disk.c"))
        self.env = {"LD_PRELOAD": library, "SLOW_DISK": self._link, "NACRE_NO_IO_URING": 1}

    def imitate(self, model: Literal["sick", "dying", "hard"]) -> None:
        self._link.symlink_to(model)

    def heal(self) -> None:
        self._link.unlink(missing_ok=True)


class PacketLoss:
    """Drops packets in the switch. If the sender's kernel dropped them, its TCP would know that at once."""

    def __init__(self, workspace: Workspace, hosts: Hosts) -> None:
        self._nft = Command(workspace, "ip", "netns", "exec", hosts.switch_namespace, "nft")
        self._nft("add table bridge loss; add chain bridge loss forward { type filter hook forward priority 0; }")

    def start(self, host: Host, peer: Host | None = None, percent: int = 5) -> None:
        """Loses packets of a host in both directions. With `peer`, only those between the two are lost."""
        for near, far in ("saddr", "daddr"), ("daddr", "saddr"):
            match = f"ip {near} {host.address}" + (f" ip {far} {peer.address}" if peer else "")
            self._nft(f"add rule bridge loss forward {match} numgen random mod 100 <= {percent - 1} drop")

    def drop_large(self, host: Host) -> None:
        """As a switch port with too small an MTU."""
        for side in "saddr", "daddr":
            self._nft(f"add rule bridge loss forward ip {side} {host.address} meta length > 1400 drop")

    def heal(self) -> None:
        self._nft("flush chain bridge loss forward")


class Firewalls:
    """Rules that refuse a host on the ports of OSDs."""

    def __init__(self) -> None:
        self._hosts: list[Host] = []

    def reject(self, host: Host, at: list[Host], how: Literal["icmpx port-unreachable", "tcp reset"]) -> None:
        for other in at:
            other.run("nft", "add table inet wall; add chain inet wall input { type filter hook input priority 0; }")
            rule = f"ip saddr {host.address} tcp dport 6800-7568 reject with {how}"
            other.run("nft", f"add rule inet wall input {rule}")
        self._hosts += at

    def heal(self) -> None:
        while self._hosts:
            self._hosts.pop().run("nft", "delete table inet wall")
