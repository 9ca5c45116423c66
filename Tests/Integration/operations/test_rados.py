"""`nacre rados` has the commands and the output of Ceph's `rados`."""

import errno
import re
import subprocess

import pytest
from harness.disks import assert_same, random_bytes
from harness.processes import wait_until
from harness.redirections import reading, writing

OMAP_DUMP = """\
key
value (5 bytes) :
00000000  76 61 6c 75 65                                    |value|
00000005

other
value (6 bytes) :
00000000  61 20 66 69 6c 65                                 |a file|
00000006"""


@pytest.fixture
def rados(cluster, pool):
    return cluster.nacre.extended("rados", "-p", pool)


def with_input(command, data):
    (command.workspace / "input").write_bytes(data)
    return reading(command, "input")


def watchers(rados):
    return re.findall(r"^watcher=.* (client\.[0-9a-f]+) cookie=\d+$", rados("listwatchers", "watched"), re.MULTILINE)


def start_two_watchers(rados):
    rados("create", "watched")
    processes = [rados.spawn("watch", "watch", "watched", stdin=subprocess.PIPE, bufsize=0) for _ in range(2)]
    wait_until("both clients watch", lambda: len(watchers(rados)) == 2)
    return processes


def test_object_reads_back_through_files_and_standard_streams(rados, workspace):
    data = random_bytes(10_000_000)
    (workspace / "data").write_bytes(data)
    rados("put", "big", workspace / "data")
    rados("get", "big", workspace / "back")
    assert_same((workspace / "back").read_bytes(), data)
    reading(rados, workspace / "data")("put", "-", "-")
    assert_same(rados("get", "-", "-", text=False), data)


def test_append_offset_and_truncate_change_an_object(rados, pool):
    with_input(rados, b"hello")("put", "text", "-")
    with_input(rados, b" world")("append", "text", "-")
    assert rados("get", "text", "-") == "hello world"
    with_input(rados, b"XY")("put", "text", "-", "--offset", 3)
    assert rados("get", "text", "-") == "helXY world"
    rados("truncate", "text", 5)
    assert rados("get", "text", "-") == "helXY"

    assert re.fullmatch(rf"{pool}/text mtime [0-9T:.-]+[+-]\d{{4}}, size 5\n", rados("stat", "text"))
    stat = rados.json("stat", "text")
    assert (stat["name"], stat["size"]) == ("text", 5)


@pytest.mark.parametrize("size", [0, 100, 4 << 20, 5_000_000])
def test_copy_replaces_all_that_the_destination_had(rados, size):
    data = random_bytes(size)
    for name, content in ("source", data), ("copy", b"x" * 1000):
        with_input(rados, content)("put", name, "-")
        for command in "setxattr", "setomapval":
            rados(command, name, f"of-{name}", "value")
        rados("setxattr", name, "both", name)
    rados("cp", "source", "copy")
    assert_same(rados("get", "copy", "-", text=False), data)
    assert rados.lines("listxattr", "copy") == ["both", "of-source"]
    assert rados.lines("getxattr", "copy", "both") == ["source"]
    assert rados.lines("listomapkeys", "copy") == ["of-source"]


def test_objects_are_listed_until_they_are_removed(rados):
    names = ["-", "big", "empty", "text"]
    for name in names:
        rados("create", name)
    assert sorted(rados.lines("ls")) == names
    assert sorted(entry["name"] for entry in rados.json("ls")) == names
    rados("rm", "big", "empty", "-")
    assert rados.lines("ls") == ["text"]


def test_listing_to_a_full_disk_fails(rados):
    rados("create", "text")
    assert writing(rados, "/dev/full").refused("ls", status=errno.ENOSPC).endswith("No space left on device\n")


def test_attributes_are_set_listed_and_removed(rados):
    rados("create", "text")
    rados("setxattr", "text", "colour", "red")
    with_input(rados, b"from stdin")("setxattr", "text", "long")
    assert rados.lines("listxattr", "text") == ["colour", "long"]
    assert rados.lines("getxattr", "text", "colour") == ["red"]
    rados("rmxattr", "text", "long")
    assert rados.lines("listxattr", "text") == ["colour"]


def test_omap_values_are_set_listed_and_removed(rados, workspace):
    rados("create", "text")
    rados("setomapval", "text", "key", "value")
    (workspace / "value").write_text("a file")
    rados("setomapval", "text", "other", "--input-file", workspace / "value")
    assert rados.lines("listomapkeys", "text") == ["key", "other"]
    assert rados("listomapvals", "text").rstrip("\n") == OMAP_DUMP
    rados("getomapval", "text", "other", workspace / "back")
    assert (workspace / "back").read_text() == "a file"
    rados("rmomapkey", "text", "key")
    assert rados.lines("listomapkeys", "text") == ["other"]
    rados("clearomap", "text")
    assert rados("listomapkeys", "text") == ""


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("stat nothing", "error stat-ing {}/nothing: (2) No such file or directory"),
        ("rm nothing", "error removing {}/nothing: (2) No such file or directory"),
        ("create text", "error creating {}/text: (17) File exists"),
        ("getxattr text none", "error getting xattr {}/text/none: (61) No data available"),
        ("getomapval text none", "No such key: {}/text/none"),
        ("bench 1 seq", "use bench write --no-cleanup"),
    ],
)
def test_error_has_the_message_and_status_of_ceph(rados, pool, line, message):
    rados("create", "text")
    assert rados.error(*line.split(), status=1).endswith(message.format(pool))


def test_failed_get_leaves_no_file(rados, pool, workspace):
    message = rados.error("get", "nothing", workspace / "back", status=1)
    assert message.endswith(f"error getting {pool}/nothing: (2) No such file or directory")
    assert not (workspace / "back").exists()


def test_missing_pool_is_refused(cluster):
    message = cluster.nacre.error("rados", "-p", "none", "ls", status=1)
    assert message.endswith("error opening pool none: (2) No such file or directory")


def test_watchers_reply_to_notifications_until_enter_is_pressed(rados):
    processes = start_two_watchers(rados)
    replies = rados("notify", "watched", "hey")
    assert len(re.findall(r"^reply client\.[0-9a-f]+ cookie \d+ : 3 bytes$", replies, re.MULTILINE)) == 2
    for process in processes:
        process.wait_for_output(r"^NOTIFY cookie \d+ notify_id \d+ from client\.")
        process.child.stdin.write(b"\n")
    wait_until("no client watches", lambda: not watchers(rados))
    assert rados("notify", "watched", "hey") == ""


@pytest.mark.long
def test_blocklisted_client_loses_its_watch(own_cluster):
    nacre = own_cluster().nacre
    rados, blocklist = nacre.extended("rados", "-p", "rbd"), nacre.extended("osd", "blocklist")
    processes = start_two_watchers(rados)
    client, other = watchers(rados)

    assert re.match(rf"blocklisting {client} until .*\(100 sec\)", blocklist("add", client, 100))
    assert re.search(f"^{client} ", blocklist("ls"), re.MULTILINE)
    wait_until("its watch ends", lambda: watchers(rados) == [other])
    error = re.compile(rf"ERROR cookie \d+ err \({errno.ESHUTDOWN}\)")
    wait_until("it reports the error", lambda: any(error.search(process.output) for process in processes))
    blocklist("rm", client)
    assert blocklist("ls") == "listed 0 entries\n"


def test_read_benchmarks_find_the_objects_of_a_write_benchmark(rados):
    report = rados("bench", 1, "write", "-b", 65536, "--no-cleanup")
    assert re.search("^Total writes made: +[1-9]", report, re.MULTILINE)
    assert "\nAverage Latency(s): " in report
    reads = rados.json("bench", 1, "rand", "-t", 4)
    assert reads["total_made"] > 0 and reads["size"] == 65536
    assert re.search("^Total reads made: +[1-9]", rados("bench", 1, "seq"), re.MULTILINE)

    before = len(rados.lines("ls"))
    rados("bench", 1, "write", "-b", 4096)
    assert len(rados.lines("ls")) == before, "a benchmark without --no-cleanup has left objects"
