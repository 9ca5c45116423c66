"""Replaces OSDs, and waits for their recovery."""

import random
import shutil
import time

from ..cluster import OSD, ThrashCluster, wait_strictly

# The seconds in which a cluster with enough space must become clean.
CLEAN_TIMEOUT = 120


def any_capacity(rng: random.Random) -> str:
    """The smallest OSD can hold all PGs once the filler is removed."""
    return f"{rng.randrange(96, 193, 16)}M"


def replace(osd: OSD) -> None:
    """The last store that was replaced stays in the work directory, for debugging."""
    cluster = osd.cluster
    cluster.kill_osds(osd)
    replaced = cluster.path / "replaced"
    shutil.rmtree(replaced, ignore_errors=True)
    osd.directory.rename(replaced)
    purge = "osd", "purge", osd.number, "--yes-i-really-mean-it"
    wait_strictly(f"{osd} is purged", lambda: cluster.nacre.succeeds(*purge), 60)
    osd.start()
    osd.wait_until_ready()


def stays_clean(cluster: ThrashCluster) -> bool:
    """Polls for more than a second, because OSDs report only once a second."""
    for _ in range(3):
        time.sleep(0.6)
        cluster.check_daemons()
        if cluster.unclean_pgs():
            return False
    return True


def wait_until_clean(cluster: ThrashCluster) -> None:
    wait_strictly("all PGs are clean", lambda: stays_clean(cluster), CLEAN_TIMEOUT)
