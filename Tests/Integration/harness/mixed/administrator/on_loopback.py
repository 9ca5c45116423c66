"""The administrator of a cluster on loopback, and the client that works meanwhile."""

import functools
import time

from ...ceph import admit
from ...commands import Command
from ...disks import MIB
from ...health import wait_for_health_ok
from ...native import Caller
from ...webhook import Receiver
from ...workspace import NACRE
from ...writers import Writer
from ..session import Session
from . import backups, daemons, files, images, objects, settings
from .drawing import Administrator, Deck
from .lists import KNOWN_FAILURES

DECK = Deck(files.deck, images.deck, backups.deck, objects.deck, settings.deck, daemons.deck)


class BusyClient(Writer):
    LENGTH = MIB

    def _write(self):
        super()._write()
        # This leaves the processors to the commands.
        time.sleep(0.02)


class LoopbackAdministrator(Administrator):
    """The cluster needs keys. A client writes to `rbd/busy` through NBD, and verifies it."""

    program = NACRE

    def __init__(self, cluster, deck, seed):
        cluster.enable_auth()
        super().__init__(cluster.workspace, Command(cluster.workspace, env=cluster.env), deck, seed)
        self.cluster = cluster
        cluster.restart("nbd")
        self.client = BusyClient(self.workspace, cluster.create_image("rbd/busy", "1M"), start=0)

    def check(self):
        self.client.check()
        ended = [name for name, each in self.cluster.daemons.items() if not each.was_ended and not each.is_running]
        assert not ended, f"{ended} have exited"

    def finish(self):
        self.client.wait_for_progress(2)
        self.client.finish()
        wait_for_health_ok(self.nacre)
        assert self.nacre.json("crash", "ls") == []


class FileAdministrator(LoopbackAdministrator):
    """Files, images, backups and objects have models. librbd and librados read the cluster's side."""

    def __init__(self, cluster, seed):
        super().__init__(cluster, DECK, seed)
        for pool in images.POOL, objects.POOL:
            cluster.create_pool(pool, 4)
        self.session = Session(self.workspace, admit(cluster, self.workspace), cluster, images.POOL, seed, ["nbd"])
        self.model, self.objects = self.session.model, objects.Objects(self.session.rados)
        self.files, self.backups = files.Files(self), backups.Backups(self)
        self.receiver = Receiver(self.workspace)
        # The name of the OSD that is stopped.
        self.stopped = None
        cluster.start_daemon("backup", "backup", "serve")
        self.call = Caller()

    def take_step(self, name):
        self.call(functools.partial(super().take_step, name))

    def check(self):
        super().check()
        if "leftover snapshot" in KNOWN_FAILURES and self.last_interruption == self.step:
            images.remove_leftover_snapshots(self)
        self.files.check()
        self.session.check(*self.model.images)
        self.objects.check()

    def finish(self):
        self.call(self._finish)

    def _finish(self):
        daemons.start_stopped_osd(self)
        self.backups.check(*backups.PLACES)
        self.backups.check_data()
        super().finish()
        self.session.check(*self.model.images)
        self.objects.check()
        while self.model.images:
            self.perform("rbd rm")
        self.session.check_nothing_is_left()
        self.objects.io.close()
        self.session.disconnect()
