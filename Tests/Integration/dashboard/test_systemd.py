"""The dashboard in the sandbox of the monitor's service."""

import types

import pytest
from harness.dashboard import PASSWORD, Client, attempt, change
from harness.debian import Container
from harness.processes import wait_until

pytestmark = [pytest.mark.soak("dashboard"), pytest.mark.timeout(900)]


def login(site):
    wait_until("the dashboard listens", Client(site).is_served)
    return Client(site, Client(site).attempt_login("admin").json["token"])


def test_changes_run_before_and_after_a_power_cut(workspace, hosts, package):
    system = Container(workspace, hosts[0], package)
    system.set_up("--mon-listen", system.address, "--osds", 3)
    system.sh("nacre dashboard enable", f"echo {PASSWORD} | nacre dashboard user set admin")
    site = types.SimpleNamespace(host=system.address, port=8443, certificate=workspace / "dashboard.pem")
    site.certificate.write_text(system.nacre("dashboard", "certificate"))
    for name in "srv", "etc":
        system.sh(f"install -d -o nacre -g nacre /{name}/backups", f"nacre backup target add {name} /{name}/backups")

    with hosts[1].entered():
        admin = login(site)
        change(admin, "image/create", image="rbd/vm1", size="8M")
        system.nacre("rbd", "bench", "--io-type", "write", "--io-total", "64K", "vm1")
        change(admin, "backup/create", image="rbd/vm1", target="srv")
        assert "Read-only file system" in attempt(admin, "backup/create", image="rbd/vm1", target="etc")["error"]
    system.cut_power()
    system.boot()
    with hosts[1].entered():
        admin = login(site)
        assert len(admin.get("/api/jobs")["jobs"]) == 3
        wait_until("the image is readable", lambda: system.nacre("rbd", "info", "vm1"))
        change(admin, "backup/restore", image="rbd/vm1", target="srv", destination="rbd/vm2")
    assert system.sh("nacre rbd export vm2 - | md5sum") == system.sh("nacre rbd export vm1 - | md5sum")
    system.systemctl("stop", "nacre")
    assert system.systemctl("show", "-P", "Result", "nacre-mon") == "success\n"
