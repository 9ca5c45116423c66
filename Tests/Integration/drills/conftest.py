"""A drill follows a procedure of the manual twice on the same cluster, while clients verify their data."""

import pytest
from harness.debian import Container
from harness.installation import create_cluster


@pytest.fixture
def systems(workspace, hosts, package):
    """Three hosts with the package, set up as the manual says."""
    systems = [Container(workspace, host, package) for host in hosts]
    for system in systems:
        system.plug_new("sdb")
    create_cluster(systems)
    return systems
