"""The use of images by Ceph's clients appears in metrics, `iostat`, `overview` and `slow`."""

import json
import re
import urllib.request

import pytest
import rbd
from harness.ceph import admit
from harness.disks import MIB, Fio
from harness.processes import wait_until


@pytest.fixture
def cluster(own_cluster):
    cluster = own_cluster()
    cluster.create_image("rbd/busy")
    return cluster


@pytest.fixture
def ceph(cluster, workspace):
    return admit(cluster, workspace)


@pytest.mark.long
@pytest.mark.waits
def test_metrics_count_every_request(cluster, ceph, workspace):
    address = workspace.address()
    cluster.daemons["nbd"].stop()
    cluster.start_gateway("nbd", "--metrics-listen", address)
    counts = {"write_ops": 11, "write_bytes": 40960, "read_ops": 2, "read_bytes": 16384, "write_latency_count": 11}
    expected = {f'ceph_rbd_{name}{{pool="rbd",namespace="",image="busy"}} {count}' for name, count in counts.items()}

    def metrics():
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{address}/metrics") as reply:
            return set(reply.read().decode().splitlines())

    with ceph.connect() as connection, connection.open_ioctx("rbd") as pool, rbd.Image(pool, "busy") as image:
        for number in range(10):
            image.write(b"x" * 4096, number * 8192)
        assert image.read(0, 8192) == b"x" * 4096 + bytes(4096)
        assert image.read(32 * MIB, 8192) == bytes(8192)
        image.discard(0, 4 * MIB)
        wait_until("all OSDs have reported", lambda: expected <= metrics())
    wait_until("iostat drops the image", lambda: cluster.rbd.json("perf", "image", "iostat", "--iterations", 1) == [])


@pytest.mark.long
@pytest.mark.timed
def test_iostat_and_overview_show_the_load(cluster, ceph, check_times):
    image = ("--ioengine=rbd", "--clientname=admin", "--pool=rbd", "--rbdname=busy", "--size=64M")
    fio = Fio(ceph.run, *image, "--rw=randrw", "--rwmixread=75", "--bs=8k", "--iodepth=4", "--rate_iops=300,100")

    def iostat_shows_the_load():
        last = cluster.rbd.lines("perf", "image", "iostat", "rbd", "--iterations", 2, "--format", "json")[-1]
        return any(
            row["image"] == "busy"
            and row["read_ops"] > row["write_ops"] > 0
            and round(row["write_bytes"] / row["write_ops"]) == round(row["read_bytes"] / row["read_ops"]) == 8192
            and row["read_latency"] > 1000
            and row["write_latency"] > 10000
            and (not check_times or (240 < row["read_ops"] < 360 and 80 < row["write_ops"] < 120))
            for row in json.loads(last)
        )

    def overview_shows_the_load():
        rows = cluster.nacre.json("overview")["images"]
        return any(row["image"] == "rbd/busy" and row["write_op_per_sec"] > (50 if check_times else 0) for row in rows)

    wait_until("iostat shows the load", iostat_shows_the_load)
    wait_until("the overview shows the load", overview_shows_the_load)
    fio.finish()


@pytest.mark.long
def test_slow_names_the_osd_that_delays_a_write(cluster, ceph):
    # Requests that osd.2 itself receives could not name it.
    cluster.nacre("osd", "primary-affinity", "osd.2", 0)
    cluster.nacre("osd", "set", "nodown")
    with ceph.connect() as connection, connection.open_ioctx("rbd") as pool, rbd.Image(pool, "busy") as image:
        image.write(bytes(512), 0)
        line = re.compile(r"^[0-9:]+ .* ms  write of 8 KiB at .*disks, osd\.2 last [0-9]{3,}", re.MULTILINE)

        def is_named():
            """A busy machine may start the write only after the stall, and the report of an OSD may come later."""
            write = cluster.stall("osd.2", lambda: image.aio_write(b"x" * 8192, 8192, lambda _: None))
            write.wait_for_complete_and_cb()
            return line.search(cluster.nacre("slow", "busy"))

        wait_until("osd.2 is named", is_named)
