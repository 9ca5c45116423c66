"""Prometheus scrapes `nacre up`. The alerts and dashboards of Nacre and the dashboards of Ceph find their data."""

import json
import re
import socket
from pathlib import Path

import pytest
from harness.commands import Command
from harness.disks import Fio
from harness.processes import wait_until
from harness.prometheus import Prometheus, expressions
from harness.redirections import reading
from harness.single_host import SingleHost
from harness.web import get_json, request
from harness.workspace import TOP, Workspace

CEPH_DASHBOARDS = Path("/etc/grafana/dashboards/ceph-dashboard")
# Parts of the queries in Ceph's dashboards that have no data, and the reasons.
WITHOUT_DATA = {
    "ceph_bluefs_": "Nacre does not use BlueStore",
    "ceph_bluestore_": "Nacre does not use BlueStore",
    "ceph_pool_compress_under_bytes": "no pool of the test is compressed",
    'compression_mode!="none"': "no pool of the test is compressed",
    "ceph_mds_": "Nacre has no file system",
    "ceph_rgw_": "the S3 gateway has no metrics",
    "exported_instance": "the label does not exist with `honor_labels`, as in Ceph; the panels then show all hosts",
    'ceph_osd_stat_bytes{job=~"$job"} >=': "the OSDs of the test are smaller than 1 TiB",
}


@pytest.fixture(scope="module")
def host():
    """It has a pool whose name needs escapes, and an image under load."""
    with Workspace() as workspace:
        host = SingleHost(workspace, "--osds", 3, "--capacity", "4G")
        host.up()
        host.nacre("pool", "create", 'with"quotes\\', 8, "--application", "rbd")
        host.nacre("rbd", "create", "--size", "64M", "disk")
        image = ("--ioengine=nbd", f"--uri=nbd://{host.gateway}/rbd/disk", "--size=64M")
        fio = Fio(Command(workspace), *image, "--rw=randrw", "--bs=4k", "--iodepth=4", "--rate_iops=200")
        wait_until("the listener serves metrics", lambda: request(f"http://{host.metrics}/metrics")[0] == 200)
        yield host
        fio.process.kill()
        host.process.stop()


@pytest.fixture(scope="module")
def prometheus(host):
    prometheus = Prometheus(host.workspace, host.metrics)
    prometheus.wait_for_data('rate(ceph_rbd_write_ops{pool="rbd",image="disk"}[5s]) > 0')
    prometheus.wait_for_data('rate(nacre_osd_op_seconds_count{type="write"}[5s]) > 0')
    return prometheus


@pytest.mark.long
def test_each_panel_of_the_dashboard_has_data(prometheus):
    panels = json.loads((TOP / "packaging/prometheus/dashboard.json").read_text())["panels"]
    queries = list(expressions([panel for panel in panels if panel["title"] != "Problems"]))
    assert queries
    for query in queries:
        prometheus.wait_for_data(query.replace("$__rate_interval", "5s"))


def test_labels_arrive_unchanged(prometheus):
    prometheus.wait_for_data(r'ceph_pool_metadata{name="with\"quotes\\"}')
    prometheus.wait_for_data('ceph_osd_up{cluster="nacre",job="ceph"} == 1')


def test_all_alerts_are_evaluated(prometheus):
    def states():
        groups = get_json(f"http://{prometheus.address}/api/v1/rules")["data"]["groups"]
        return [rule["health"] for group in groups for rule in group["rules"]]

    wait_until("each rule has run", lambda: "unknown" not in states())
    assert states() == ["ok"] * 17


def test_dashboards_of_ceph_have_data(host, prometheus):
    excused = list(WITHOUT_DATA)
    # The panels of disks need OSDs on a whole disk that node_exporter knows.
    prometheus.wait_for_data("node_memory_MemFree_bytes")
    _, metrics = request(f"http://{host.metrics}/metrics")
    device = re.search(r'^ceph_disk_occupation_human\{.*device="/dev/([^"]*)"', metrics, re.MULTILINE)
    if not device or not prometheus.query(f'node_disk_written_bytes_total{{device="{device[1]}"}}'):
        excused.append("ceph_disk_occupation")

    dashboards = []
    for pattern in ("ceph-cluster", "host*", "osd*", "pool*", "rbd*"):
        paths = list(CEPH_DASHBOARDS.glob(f"{pattern}.json"))
        assert paths, pattern
        dashboards += [json.loads(path.read_text()) for path in paths]
    values = {"__rate_interval": "10s", "pool": "rbd", "pool_name": "rbd", "image": "disk", "osd": "osd.*"}
    values["ceph_hosts"] = socket.gethostname().split(".")[0]

    def have_data():
        empty = [query for dashboard in dashboards for query in prometheus.empty_queries(dashboard, values)]
        unexplained = [query for query in empty if not any(part in query for part in excused)]
        # A timeout shows the last output.
        print("no data:", unexplained)
        return not unexplained

    wait_until("the dashboards have data", have_data)


def test_promtool_parses_the_metrics(host, prometheus, workspace):
    (workspace / "metrics").write_text(request(f"http://{host.metrics}/metrics")[1])
    # It has remarks about names that come from Ceph.
    result = reading(Command(workspace, "promtool"), "metrics").attempt("check", "metrics")
    assert not re.search("error while linting|text format parsing", result.stdout + result.stderr, re.IGNORECASE)


@pytest.mark.parametrize(("method", "path", "status"), [("POST", "metrics", 405), ("GET", "other", 404)])
def test_other_requests_are_refused(host, method, path, status):
    assert request(f"http://{host.metrics}/{path}", method)[0] == status


def test_gateway_serves_images_if_its_metrics_port_is_in_use(host, workspace):
    listeners = ("--listen", "none", "--socket", workspace / "nbd.sock", "--metrics-listen", host.metrics)
    gateway = host.nacre.spawn("nbd", "nbd", *listeners)
    gateway.wait_for_output("^ready")
    gateway.wait_for_output(f"no figures for Prometheus at {host.metrics}")
    Command(workspace, "nbdinfo")("--size", f"nbd+unix:///rbd/disk?socket={workspace / 'nbd.sock'}")
    gateway.stop()
