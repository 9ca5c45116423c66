"""What goes wrong during the day. The only command that repairs anything is `disk replace`."""

import contextlib
import time

from ..disks import MIB, random_bytes
from ..health import RECOVERY_TIMEOUT, REPORT_INTERVAL
from ..processes import wait_until
from .work import ABSENT_IMAGE

LOST_OSD = {"OSD_DOWN", "PG_DEGRADED", "PG_AVAILABILITY"}
LOST_HOST = LOST_OSD | {"OSD_HOST_DOWN", "MON_DOWN", "GATEWAY_DOWN", "FS_DEGRADED"}


class Fault:
    """Health must have the check `symptom`, and may have `side_effects`. It must blame no other host."""

    symptom, side_effects = None, frozenset()
    is_host_away = False

    def __init__(self, deployment, system):
        self.deployment, self.system = deployment, system
        # The daemons that it ends.
        self.casualties = set()

    def __str__(self):
        return type(self).__name__

    def explains(self, check, details):
        return check == self.symptom or check in self.side_effects

    def present(self):
        """A context in which the fault lasts."""
        raise NotImplementedError


class DeadDisk(Fault):
    symptom, side_effects = "OSD_DISK_FAILED", LOST_OSD | {"OSD_HOST_DOWN"}

    def explains(self, check, details):
        if check in ("OSD_SCRUB_ERRORS", "PG_DAMAGED"):
            # A scrub may be the first to read from the dead disk.
            return all("undersized" in line for line in details)
        return super().explains(check, details)

    @contextlib.contextmanager
    def present(self):
        system, osd, (old,) = self.system, self.system.only_osd(), self.system.plugged
        self.casualties = {(system.name, "osd")}
        system.plugged[old].fail()
        yield
        wait_until("the other disks have all copies", self._is_clean, RECOVERY_TIMEOUT, REPORT_INTERVAL)
        new = f"disk{int(old.removeprefix('disk')) + 1}"
        system.plug_new(new)
        system.pull(old)
        command = system.nacre.spawn("replace", "disk", "replace", f"osd.{osd}", f"/dev/{new}", "--journal-size", "64M")
        assert command.wait(RECOVERY_TIMEOUT) == 0, command.output

    def _is_clean(self):
        states = self.deployment.nacre.json("status")["pgmap"]["pgs_by_state"]
        return all(state["state_name"].startswith("active+clean") for state in states)


class SlowDisk(Fault):
    symptom, side_effects = "OSD_SLOW", LOST_OSD

    @contextlib.contextmanager
    def present(self):
        self.deployment.slow_disk.imitate("dying")
        yield
        self.deployment.slow_disk.heal()


class LossyLink(Fault):
    # The monitor of this host can drop out of the quorum while TCP retransmits.
    symptom, side_effects = "OSD_SLOW", LOST_OSD | {"OSD_SLOW_LINK", "MON_DOWN"}

    @contextlib.contextmanager
    def present(self):
        self.deployment.loss.start(self.system.host)
        yield
        self.deployment.loss.heal()


class LostHost(Fault):
    symptom, side_effects, is_host_away = "MON_DOWN", LOST_HOST, True


class SilentWriter(LostHost):
    """Snapshots of the image that this host has open wait until its watch expires. A new primary restarts that wait."""

    def explains(self, check, details):
        if check in ("SNAP_SCHEDULE_FAILED", "BACKUP_FAILED"):
            return all(ABSENT_IMAGE in line for line in details)
        if check == "CLIENT_REQUESTS_FAIL":
            # Its own daemons report this when it is back.
            return all(self.system.name in line and line.endswith("timed out") for line in details)
        return super().explains(check, details)


class PulledCable(SilentWriter):
    # Its gateway reports this when it is back.
    side_effects = LOST_HOST | {"CLIENT_REQUESTS_WAIT"}

    @contextlib.contextmanager
    def present(self):
        self.system.host.disconnect()
        yield
        self.system.host.reconnect()


class FrozenHost(SilentWriter):
    """Its kernel still answers."""

    side_effects = LOST_HOST | {"CLIENT_REQUESTS_WAIT", "OSD_SLOW"}

    @contextlib.contextmanager
    def present(self):
        (self.system.group / "cgroup.freeze").write_text("1")
        yield
        (self.system.group / "cgroup.freeze").write_text("0")


class PowerCut(LostHost):
    @contextlib.contextmanager
    def present(self):
        self.casualties = {daemon for daemon in self.deployment.daemons() if daemon[0] == self.system.name}
        self.system.host.disconnect()
        self.system.cut_power()
        yield
        self.system.host.reconnect()
        self.system.boot()


class NearlyFull(Fault):
    """A user imports images, and later removes them."""

    symptom, side_effects = "OSD_NEARFULL", frozenset({"SPARE_SPACE_LOW", "OSD_OVERCOMMITTED"})

    @contextlib.contextmanager
    def present(self):
        rbd, images, data = self.deployment.rbd, [], random_bytes(16 * MIB, "bulk")
        source = self.deployment.upload("bulk", data)
        while (percent := max(osd["utilization"] for osd in self.deployment.nacre.json("osd", "df")["nodes"])) < 87:
            images.append(f"rbd/bulk-{len(images)}")
            rbd("import", "--no-progress", "--object-size", "1M", source, images[-1])
            # The reports lag, and no OSD shall become full.
            time.sleep(REPORT_INTERVAL if percent > 78 else 0)
        yield
        is_intact = rbd("export", "--no-progress", images[-1], "-", text=False) == data
        for image in images:
            rbd("rm", "--no-progress", image)
        assert is_intact


def all_faults(deployment):
    victims = {
        DeadDisk: deployment.fragile,
        PowerCut: deployment.fragile,
        SlowDisk: deployment.slow,
        LossyLink: deployment.lossy,
        PulledCable: deployment.absent,
        FrozenHost: deployment.absent,
        NearlyFull: None,
    }
    return [kind(deployment, system) for kind, system in victims.items()]
