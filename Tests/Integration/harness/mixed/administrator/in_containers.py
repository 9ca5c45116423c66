"""The administrator of three containers with systemd."""

from ...health import wait_for_health_ok
from ...processes import wait_until
from ...services import start_writer
from . import disks, services
from .drawing import Administrator, Deck

DECK = Deck(disks.deck, services.deck)


class DiskAdministrator(Administrator):
    """Each step is on one host, `system`. The model knows the OSDs of each disk. A machine works on the last host."""

    def __init__(self, systems, seed):
        super().__init__(systems[0].workspace, systems[0].run, DECK, seed)
        self.systems, self.disks = systems, []
        self.mapped = {system: set() for system in systems}
        for system in systems:
            self.disks.append(disks.Disk(system, "sdb", "serving", {system.only_osd()}))
            for name in "sdc", "sdd":
                # There is room for two OSDs.
                system.plug_new(name, "2G")
                self.disks.append(disks.Disk(system, name))
        for name in services.IMAGES:
            self.nacre("rbd", "create", "--size", "1M", name)
        self.machine = start_writer(systems[-1])

    @property
    def osds(self):
        return {osd for disk in self.disks for osd in disk.osds}

    def wait_until_clean(self):
        def is_clean():
            status = self.nacre.json("status")
            states = [state["state_name"] for state in status["pgmap"]["pgs_by_state"]]
            return states == ["active+clean"] and status["osdmap"]["num_up_osds"] == len(self.osds)

        wait_until("all OSDs are up, and all PGs are clean", is_clean)

    def take_step(self, name):
        self.system = self.pick(*self.systems)
        self.host = self.system.run
        self.note(f"on {self.system.name}")
        super().take_step(name)

    def check(self):
        hosts = {osd: disk["host"] for osd, disk in self.systems[-1].disks().items()}
        assert hosts == {osd: disk.system.name for disk in self.disks for osd in disk.osds}
        assert self.machine.process.is_running

    def finish(self):
        self.host = self.systems[-1].run
        disks.return_ejected_disk(self)
        self.machine.finish()
        wait_for_health_ok(self.nacre)
        assert self.nacre.json("crash", "ls") == []
