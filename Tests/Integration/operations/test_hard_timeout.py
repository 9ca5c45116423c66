"""A test that hangs in a library does not hold up its suite."""

import sys

import pytest
from harness.commands import Command
from harness.workspace import TOP

pytestmark = pytest.mark.soak("clients")

TESTS = """
import ctypes
from harness import hard_timeout

hard_timeout.GRACE = 1

def deadlock():
    mutex = ctypes.create_string_buffer(64)
    while True:
        ctypes.CDLL(None).pthread_mutex_lock(mutex)

def test_call():
    deadlock()

def test_teardown(request):
    request.addfinalizer(deadlock)
    assert False
"""


@pytest.mark.parametrize("phase", ["call", "teardown"])
def test_a_deadlock_ends_the_process(workspace, phase):
    (workspace / "hanging.py").write_text(TESTS)
    run = Command(workspace, sys.executable, "-m", "pytest", env={"PYTHONPATH": TOP / "Tests/Integration"})
    output = run.refused("-p", "harness.hard_timeout", "--timeout=5", "--tb=no", f"hanging.py::test_{phase}", status=1)
    assert "in deadlock" in output
