"""A plugin that ends pytest's process if a test outlasts its timeout by far, and prints the stack of each thread.

The timeout raises an exception, which cannot interrupt a call of librados. It also ends at a test's first failure, so
it does not limit the teardown after that. With `-n`, a new worker runs the remaining tests.
"""

import faulthandler
import os

import pytest

from .processes import TIMEOUT

# Seconds for a test to clean up after its timeout.
GRACE = TIMEOUT
LIMIT = pytest.StashKey[float]()
UNCAPTURED_STDERR = pytest.StashKey[int]()


def start_timer(item):
    faulthandler.dump_traceback_later(item.stash[LIMIT], exit=True, file=item.config.stash[UNCAPTURED_STDERR])


def pytest_sessionstart(session):
    session.config.stash[UNCAPTURED_STDERR] = os.dup(2)


def pytest_timeout_set_timer(item, settings):
    item.stash[LIMIT] = settings.timeout + GRACE
    start_timer(item)


@pytest.hookimpl(trylast=True)
def pytest_exception_interact(node):
    """pytest has just cancelled the timer."""
    if LIMIT in node.stash:
        start_timer(node)


def pytest_runtest_logfinish():
    faulthandler.cancel_dump_traceback_later()


def pytest_sessionfinish(session):
    """A failed test may leave an image open. When Python exits, librbd then waits for a cluster that is gone."""
    # A worker waits for the other workers, and the main process then ends it.
    if not hasattr(session.config, "workerinput"):
        faulthandler.dump_traceback_later(GRACE, exit=True, file=session.config.stash[UNCAPTURED_STDERR])
