"""All hosts show the same jobs, and advise by the present state."""

import copy
import json

import pytest
from harness.cluster import Cluster
from harness.dashboard import Client, Dashboard, change, ended
from harness.processes import wait_until

pytestmark = pytest.mark.soak("dashboard")


@pytest.fixture
def site(workspace):
    """A cluster whose monitors have different addresses, and a function that logs in beside one of them."""
    cluster = Cluster(workspace, monitors=3, is_encrypted=False)
    for number, (name, address) in enumerate(cluster.monitors.items(), 1):
        cluster.monitors[name] = f"127.0.0.{number}:{address.rsplit(':', 1)[1]}"
    cluster.env["NACRE_MON"] = ",".join(cluster.monitors.values())
    cluster.start()
    dashboard = Dashboard(cluster)

    def login(name):
        other = copy.copy(dashboard)
        other.host, other.anonymous = cluster.monitors[name].split(":")[0], Client(other)
        return other.login("admin")

    return cluster, login


def start(client, route, **fields):
    response = client.request("POST", f"/api/{route}", fields)
    assert response.status == 202, response.body
    return response.json


def test_job_is_cancelled_through_another_host(site):
    cluster, login = site
    first, second = login("a"), login("b")
    cluster.nacre("osd", "pause")
    job = start(first, "image/create", image="rbd/new", size="8M")
    assert [each["id"] for each in second.get("/api/jobs")["jobs"]] == [job["id"]]
    assert second.request("POST", "/api/job/cancel", {"id": job["id"]}).status == 200
    assert "interrupted by user 'admin'" in ended(second, job)["error"]
    assert ended(first, job) == ended(second, job)


def test_rollback_of_a_lost_host_is_advised_only_while_it_is_unfinished(site):
    cluster, login = site
    first, third = login("a"), login("c")
    cluster.create_pool("data")
    cluster.rbd("create", "rbd/vm", "--size", "8M", "--data-pool", "data")
    cluster.rbd("snap", "create", "rbd/vm@s")
    rollback = {"image": "rbd/vm", "snapshot": "s", "confirm": "vm"}
    # The rollback marks the header, and then waits for the data.
    for variable in "size", "min_size":
        cluster.nacre("osd", "pool", "set", "data", variable, 4)
    job = start(third, "snapshot/rollback", **rollback)
    cluster.kill("mon.c")
    lost = ended(first, job)
    assert "interrupted by the loss of mon.c" in lost["error"]
    assert "`nacre rbd snap rollback rbd/vm@s`" in lost["advice"]

    cluster.nacre("osd", "pool", "set", "data", "size", 3)
    change(first, "snapshot/rollback", **rollback)
    cluster.start_again("mon.c")
    third = login("c")
    file = cluster.path / "mon.c/maps/jobs.json"
    wait_until("its host has reported the job", lambda: json.loads(file.read_text())[0]["is_logged"])
    wait_until("the hosts agree", lambda: third.get("/api/jobs") == first.get("/api/jobs"))
    assert "advice" not in third.get("/api/job", id=job["id"])
    lines = [each["message"] for each in cluster.nacre.json("log", "last", 50, "info", "audit") if "user" in each]
    assert len(lines) == 4 and lines[-1].endswith("finished") and "repeat" not in str(lines)
