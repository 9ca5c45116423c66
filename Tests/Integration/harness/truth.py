"""The rule that health is not OK while clients wait or fail. The harness's clients check it by themselves."""

import contextlib
import errno
import json
import subprocess
import threading
import time
import weakref

import nbd

# Seconds for which a request may wait under HEALTH_OK, at a gateway that runs and at one that is stopped.
WAIT_LIMITS = {True: 40, False: 90}
# Seconds in which a gateway reports a failure.
REPORT_DELAY = 15

# The cluster and the name of each gateway, by address.
clusters = weakref.WeakValueDictionary()
names = {}


def register_gateway(cluster, name, address):
    """`name` is that of the daemon, or None for a gateway that the test never suspends."""
    clusters[address], names[address] = cluster, name


def is_healthy(cluster):
    """False also if the monitors do not answer."""
    with contextlib.suppress(subprocess.TimeoutExpired):
        result = cluster.nacre.attempt("health", "--format", "json")
        return result.returncode == 0 and json.loads(result.stdout)["status"] == "HEALTH_OK"
    return False


def is_running(cluster, address):
    if names[address] is None:
        return True
    with contextlib.suppress(OSError), open(f"/proc/{cluster.daemons[names[address]].child.pid}/stat") as stat:
        return stat.read().rpartition(") ")[2][0] not in "TZ"
    return False


class Request:
    """A request to a gateway. Its age counts from the creation of this object."""

    def __init__(self, address):
        self.address, self.start = address, time.monotonic()
        self.cluster = clusters.get(address)
        self.violation = None
        self._has_ended = threading.Event()

    @contextlib.contextmanager
    def awaited(self, is_write):
        """Checks the rule while the block waits for the request, and when it fails."""
        if self.cluster is None:
            yield
            return
        threading.Thread(target=self._watch, daemon=True).start()
        try:
            yield
        except nbd.Error as error:
            if is_write and error.errnum in (errno.EIO, errno.ENOSPC):
                self._require_warning(error)
            raise
        finally:
            self._has_ended.set()
            assert not self.violation, self.violation

    def _watch(self):
        while not self._has_ended.wait(2):
            waited = time.monotonic() - self.start
            is_late = waited > WAIT_LIMITS[is_running(self.cluster, self.address)]
            if is_late and is_healthy(self.cluster) and not self._has_ended.is_set():
                self.violation = f"a request has waited for {waited:.0f} s under HEALTH_OK"
                return

    def _require_warning(self, error):
        self._has_ended.set()
        deadline = time.monotonic() + REPORT_DELAY
        while is_healthy(self.cluster):
            assert time.monotonic() < deadline, f"health stays OK after a write has failed: {error}"
            time.sleep(0.5)


class CheckedHandle:
    """A handle of libnbd whose reads and writes check the rule. `unchecked` is for a request that is wrong itself."""

    def __init__(self, handle, address):
        self.unchecked, self._address = handle, address

    def __getattr__(self, name):
        return getattr(self.unchecked, name)

    def pread(self, *arguments):
        with Request(self._address).awaited(is_write=False):
            return self.unchecked.pread(*arguments)

    def pwrite(self, data, offset, *arguments):
        # A write beyond the end is the client's fault.
        with Request(self._address).awaited(is_write=offset + len(data) <= self.unchecked.get_size()):
            return self.unchecked.pwrite(data, offset, *arguments)


def check_waits(client, address):
    """Makes a client of boto3 check the rule for requests that wait."""
    call = client._make_api_call

    def checked_call(*arguments):
        with Request(address).awaited(is_write=False):
            return call(*arguments)

    client._make_api_call = checked_call
