"""schemathesis compares the API with its OpenAPI description. Needs root."""

import ctypes
import json
import sys
from pathlib import Path

import pytest
from harness.commands import Command
from harness.dashboard import Dashboard
from harness.dashboard_routes import Content, operations
from harness.workspace import SEED, TOP

pytestmark = [pytest.mark.soak("dashboard"), pytest.mark.timeout(2400)]

CLONE_NEWNET = 0x40000000


@pytest.fixture
def schemathesis(workspace):
    pip = Command(workspace, sys.executable, "-m", "pip", "install", "--no-deps", "--no-compile")
    pip("--target", "python", "--requirement", TOP / "Tests/Conformance/requirements/schemathesis.txt")
    return Command(workspace, workspace / "python/bin/schemathesis", env={"PYTHONPATH": workspace / "python"})


@pytest.fixture
def isolated_dashboard(own_cluster, workspace):
    """It has a network namespace with nothing but loopback, so that no generated input can reach anything else."""
    libc = ctypes.CDLL(None)
    with Path("/proc/thread-self/ns/net").open() as original:
        assert libc.unshare(CLONE_NEWNET) == 0
        try:
            Command(workspace, "ip")("link", "set", "lo", "up")
            yield Dashboard(own_cluster(1))
        finally:
            assert libc.setns(original.fileno(), CLONE_NEWNET) == 0


def test_previews_survive_extreme_numbers(isolated_dashboard):
    """Previews compute in the monitor's process. schemathesis rarely combines such values with names that exist."""
    dashboard, content = isolated_dashboard, Content(isolated_dashboard)
    numbers = (0, 2**31 - 1, 2**32, 2**63 - 1, 2**64 - 1, 10**400)
    units = {
        "id": [""],
        "size": "BE",
        "value": ["", "E"],
        "keep": ["", "h", "y"],
        "interval": "sw",
        "start": ["", ":00"],
        "keep_removed": "sw",
        "verify": "sw",
    }
    for operation in operations(dashboard):
        for name in units.keys() & operation.parameters if operation.id.endswith("_preview") else ():
            for value in (f"{number}{unit}" for number in numbers for unit in units[name]):
                response = operation.send(dashboard.admin, content.values(operation, "rbd") | {name: value})
                assert response.status < 500, (operation.id, name, value)


def description_with_examples(dashboard):
    """Random names find nothing. These examples exist, so that the successful responses are checked too."""
    content, description = Content(dashboard), dashboard.anonymous.get("/api/openapi.json")
    for operation in operations(dashboard):
        described, values = (
            description["paths"][operation.path][operation.method.lower()],
            content.values(operation, "rbd"),
        )
        for parameter in described.get("parameters", []):
            if parameter["name"] in values:
                parameter["schema"]["examples"] = [values[parameter["name"]]]
    return description


def test_api_matches_its_description(schemathesis, isolated_dashboard, workspace):
    """The order of the fixtures matters: the installation needs the network."""
    dashboard = isolated_dashboard
    (workspace / "openapi.json").write_text(json.dumps(description_with_examples(dashboard)))
    workspace.command_timeout = 1800

    def run(*selection):
        server = ("--url", dashboard.url, "--tls-verify", dashboard.certificate, "--request-timeout", 70)
        login = ("--header", f"Authorization: Bearer {dashboard.admin.token}")
        options = ("--checks", "all", "--max-examples", 20, "--seed", SEED, "--no-color", "--no-shrink")
        result = schemathesis.attempt("run", "openapi.json", *server, *login, *options, *selection)
        print(result.stdout, result.stderr)
        assert result.returncode == 0

    # These come last: OSDs that are out store nothing, and a logout ends the session.
    last = ("osd_out", "session_remove")
    run("--exclude-operation-id-regex", f"^({'|'.join(last)})$")
    for operation in last:
        dashboard.admin.get("/api/session")
        run("--include-operation-id", operation)
    # To schemathesis, a command that crashes looks like one that refuses.
    failures = [line for line in dashboard.cluster.daemons["mon.a"].output.splitlines() if "': failed: " in line]
    assert failures and [line for line in failures if "interrupted by signal" in line] == []
