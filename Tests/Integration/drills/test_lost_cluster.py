"""A cluster is given up. Its hosts start again, and restore its backups."""

import json

import pytest
from harness.disks import assert_same
from harness.health import wait_for_check
from harness.installation import create_cluster, wait_until_whole
from harness.manual import Page, Shells
from harness.workload import assert_pool_is_whole, fill_pool

pytestmark = [pytest.mark.soak("drills"), pytest.mark.timeout(2400)]


def start_s3_server(host):
    """Another cluster, with the manual's bucket. Returns its URL and a key."""
    address = f"{host.address}:7480"
    host.up("--mon-listen", host.address, "--s3-listen", address, "--busy-poll", 0)
    key = host.nacre.json("s3", "user", "create", "backups")
    signature = ("--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{key['access_key']}:{key['secret_key']}")
    request = ("-X", "PUT", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", f"http://{address}/backups")
    host.run("curl", "--fail-with-body", "--noproxy", "*", *signature, *request)
    return f"http://{address}", key


def start_again(systems, broken):
    ((stop, reset),) = Page("start/install.md").blocks("Start again")
    for system in systems:
        system.sh(stop)
        assert not [line for line in system.run.lines("journalctl", "-u", "nacre*") if "nacre has crashed" in line]
    for system in systems:
        system.confirm(reset)
    for system in broken:
        system.plug_new("sdb")
    create_cluster(systems)


def test_cluster_starts_again_from_its_backups(hosts, systems):
    first, second, third = systems
    url, key = start_s3_server(hosts.add())
    (first.root / "s3.keys").write_text(json.dumps(key))
    page = Page("operate/disaster-recovery.md", {"https://s3.example.org": url})
    (add_target, *back_up), restore, export = page.blocks("Make backups", "Restore in an empty cluster")
    shells = Shells(old=first.sh, new=first.sh, any=first.sh)
    first.sh("nacre osd pool create vms", "nacre rbd pool init vms", "nacre rbd namespace create vms/tenant")
    workloads = fill_pool(first)
    shells.run([add_target])

    # A reset meets dead disks and a good one.
    for broken in (first, second), (second, third):
        first.nacre("rbd", "create", "--size", "1M", "vms/removed")
        shells.run([page.line("Make backups", "backup create")])
        first.nacre("rbd", "rm", "--no-progress", "vms/removed")
        saved = [workload.acknowledged for workload in workloads]
        shells.run(back_up)
        wait_until_whole(systems)
        for workload in workloads:
            workload.wait_for_progress()

        for system in broken:
            system.plugged["sdb"].fail()
        for check in "OSD_DISK_FAILED", "PG_AVAILABILITY", "CLIENT_REQUESTS_WAIT":
            wait_for_check(first.nacre, check)
        start_again(systems, broken)
        shells.run(restore)
        assert_pool_is_whole(first)
        for workload, count in zip(workloads, saved, strict=True):
            workload.wait_for_crash()
            workload.start(first, at_least=count)

    for workload in workloads:
        workload.stop()
    shells.run(back_up + export)
    assert_same((first.root / "db.raw").read_bytes(), workloads[0].contents[0])
    wait_until_whole(systems)
