"""The settings of compression, and the reports of what it saves."""

import errno
import random
import re

import nbd
import pytest
from harness.browser import status_page
from harness.ceph import CephClients, admit
from harness.processes import wait_until
from harness.single_host import SingleHost
from harness.web import request

pytestmark = pytest.mark.soak("compression")

SIZE = 4 << 20
FIELDS = ("compress_under_bytes", "compress_bytes_used")


def half_random(size, seed=0):
    generator = random.Random(seed)
    return b"".join(generator.randbytes(2048) + b"x" * 2048 for _ in range(size // 4096))


def stats(nacre):
    return next(pool["stats"] for pool in nacre.json("df", "detail")["pools"] if pool["name"] == "rbd")


def wait_for_rest(nacre, compressed, stored=SIZE):
    """`compressed` counts one copy."""
    wanted = {"stored": stored, "compress_under_bytes": 3 * compressed, "compress_pending_bytes": 0}

    def at_rest():
        found = stats(nacre)
        return wanted.items() <= found.items() and found

    return wait_until(f"the pool has {wanted}", at_rest)


def put(site, name):
    (site.workspace / name).write_bytes(half_random(SIZE))
    site.nacre("rados", "-p", "rbd", "put", name, name)


@pytest.fixture
def site(own_cluster):
    cluster = own_cluster()
    cluster.create_pool("rbd")
    cluster.nacre("config", "set", "osd", "osd_compression_delay", 1)
    return cluster


@pytest.mark.core
def test_both_tools_set_and_get_the_variables(cluster, ceph, pool):
    values = {"compression_algorithm": "zstd", "compression_required_ratio": 0.7}
    # The mode stays off, so that the stores of the shared cluster keep their format.
    for name, value in values.items():
        ceph.ceph("osd", "pool", "set", pool, name, value)
        assert cluster.nacre("osd", "pool", "get", pool, name) == f"{name}: {value}\n"
    for tool in cluster.nacre, ceph.ceph:
        assert values.items() <= tool.json("osd", "pool", "get", pool, "all").items()
    refusal = cluster.nacre.error("osd", "pool", "set", pool, "compression_algorithm", "zlib", status=errno.EINVAL)
    assert "lz4 or zstd" in refusal


def test_existing_data_is_compressed_and_all_reports_agree(site, workspace):
    admit(site, workspace)
    nacre, ceph = site.nacre, CephClients(site, workspace)
    put(site, "old")
    assert "SAVED" not in nacre("df", "detail") + nacre("osd", "df")
    ceph.ceph("osd", "pool", "set", "rbd", "compression_mode", "aggressive")
    found = wait_for_rest(nacre, SIZE)
    assert 0.5 < found["compress_bytes_used"] / (3 * SIZE) < 0.6
    assert found["bytes_used"] == found["compress_bytes_used"]
    tree = nacre.json("osd", "df", "tree")
    pools = ceph.rados.json("df")["pools"] + nacre.json("rados", "df")["pools"]
    for report in stats(ceph.ceph), tree["summary"], tree["nodes"][0], *pools:
        assert [report[name] for name in FIELDS] == [found[name] for name in FIELDS]
    totals = ceph.ceph.json("pg", "dump")["pg_map"]["osd_stats_sum"]["statfs"]
    assert totals["data_compressed_original"] == 3 * SIZE
    assert ceph.ceph.json("osd", "pool", "ls", "detail")[0]["options"]["compression_mode"] == "aggressive"
    assert "compression_mode aggressive" in nacre("osd", "pool", "ls", "detail")
    assert "TO COMPRESS" in nacre("df", "detail") and "SAVED" in nacre("osd", "df")

    nacre("osd", "pool", "set", "rbd", "compression_mode", "none")
    site.stop()
    site.start_again()
    put(site, "new")
    wait_for_rest(nacre, SIZE, stored=2 * SIZE)
    assert ceph.rados("-p", "rbd", "get", "old", "-", text=False) == half_random(SIZE)
    nacre("rados", "-p", "rbd", "rm", "old")
    assert wait_for_rest(nacre, 0)["bytes_used"] == 3 * SIZE


def test_data_is_tried_again_with_a_new_ratio(site):
    put(site, "object")
    change = site.nacre.extended("osd", "pool", "set", "rbd")
    change("compression_required_ratio", 0.4)
    change("compression_mode", "force")
    wait_for_rest(site.nacre, 0)
    change("compression_required_ratio", "unset")
    wait_for_rest(site.nacre, SIZE)


def test_quota_counts_plain_bytes_and_allows_overwrites(site):
    site.nacre("osd", "pool", "set", "rbd", "compression_mode", "force")
    disk = nbd.NBD()
    disk.connect_uri(site.create_image("rbd/disk"))
    disk.pwrite(half_random(SIZE), 0)
    site.rbd("snap", "create", "disk@s")
    disk.pwrite(half_random(SIZE, 1), 0)
    wait_until("both versions are compressed", lambda: stats(site.nacre)["compress_under_bytes"] == 6 * SIZE)
    site.nacre("osd", "pool", "set-quota", "rbd", "max_bytes", 2 * SIZE)
    wait_until("the quota is reached", lambda: "POOL_FULL" in site.health_checks())
    # After a restart, each OSD certainly has the map with the quota.
    for number in site.osds:
        site.restart(f"osd.{number}")
    with pytest.raises(nbd.Error, match="No space"):
        disk.pwrite(b"n" * 4096, SIZE)
    disk.pwrite(b"n" * 4096, 0)
    assert disk.pread(SIZE, 0) == b"n" * 4096 + half_random(SIZE, 1)[4096:]
    disk.shutdown()


def test_metrics_and_page_show_the_savings(workspace):
    host = SingleHost(workspace, "--osds", 3)
    host.up()
    host.nacre("config", "set", "osd", "osd_compression_delay", 1)
    host.nacre("osd", "pool", "set", "rbd", "compression_mode", "force")
    put(host, "object")
    used = wait_for_rest(host.nacre, SIZE)["compress_bytes_used"]
    wanted = (
        'compression_mode="force"',
        f'ceph_pool_compress_under_bytes{{pool_id="1"}} {3 * SIZE}\n',
        f'ceph_pool_compress_bytes_used{{pool_id="1"}} {used}\n',
        'nacre_pool_compress_pending_bytes{pool_id="1"} 0\n',
    )
    url = f"http://{host.metrics}/"
    wait_until("the metrics have the savings", lambda: all(line in request(url + "metrics")[1] for line in wanted))
    page = status_page(workspace, url, "To compress")
    assert re.search(r">To compress</button>.*<td>5\.\d MiB</td><td>0 B</td>", page)
    host.process.stop()
