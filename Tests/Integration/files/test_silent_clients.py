"""Clients that pause while others need their files."""

import os
import time

import pytest
from harness.commands import Command

pytestmark = pytest.mark.soak("file-clients")


def test_client_reads_its_own_writes_while_another_does_not_answer(files):
    path, process = files.mount(buffers=True)
    (path / "other").write_text("other")
    with files.library() as writer:
        file = writer.open("/counter", os.O_RDWR | os.O_CREAT, 0o644)
        writer.write(file, b"0", 0)
        writer.fsync(file, 0)
        with files.library() as reader:
            assert reader.read(reader.open("/counter", "r"), 0, 1) == b"0"
            (path / "counter").stat()
            process.freeze()
        for _ in range(5):
            writer.write(file, b"%d" % (int(writer.read(file, 0, 1)) + 1), 0)
            writer.fsync(file, 1)
        process.resume()
    assert (path / "counter").read_text() == "5"


READ = """
import cephfs, sys
client = cephfs.LibCephFS(conffile=sys.argv[1])
client.mount()
print("has read", client.read(client.open("/file", "r"), 0, 100).decode())
client.shutdown()
"""


@pytest.mark.only_nacre("it tests Nacre's workaround for a fault of libcephfs")
def test_revocation_completes_if_the_writer_flushes_while_its_session_has_expired(files):
    """libcephfs confirms such a revocation only if the server repeats it after the next renewal."""
    files.shorten_timeout()
    conf = files.clients.conf
    conf.write_text(conf.read_text() + "client_oc_max_dirty_age = 3600\n")
    with files.library() as writer:
        file = writer.open("/file", "w", 0o644)
        writer.write(file, b"buffered", 0)
        # Both pauses wait for timers of the client. Its first renewal must have the short timeout.
        time.sleep(3)
        # The session still expires after the short timeout, but the client renews it only after a third of this one.
        files.fs("set", "files", "session_timeout", 60)
        time.sleep(files.shortest_timeout + 2)
        files.python("reader", READ, conf).wait_for_output("has read buffered")


def start_reader(files):
    """Returns a mount that has cached /tree and its file, and its process."""
    files.create_tree("/tree")
    with files.library() as client:
        client.write(client.open("/tree/file", "w", 0o644), b"old", 0)
    path, process = files.mount(buffers=True)
    assert os.listdir(path / "tree") == ["file"] and (path / "tree/file").read_text() == "old"
    return path, process


def test_paused_reader_keeps_its_mount_and_sees_the_changes(files):
    files.shorten_timeout()
    (reader, process), (writer, _) = start_reader(files), files.mount()
    with open(reader / "tree/file", "rb", buffering=0) as held:
        for text in b"two", b"six":
            process.freeze()
            with open(writer / "tree/file", "r+b") as file:
                file.write(text)
            (writer / "tree" / text.decode()).touch()
            process.resume()
            assert os.pread(held.fileno(), 9, 0) == text
            assert text.decode() in os.listdir(reader / "tree")
    (reader / "tree/file").write_text("back")
    files.fail_over()
    assert (writer / "tree/file").read_text() == "back"
    assert len(files.sessions()) == 2


def test_snapshot_does_not_wait_for_a_paused_reader(files):
    files.fs("set", "files", "session_timeout", 3600)
    (reader, process), (other, _) = start_reader(files), files.mount()
    process.freeze()
    Command(files.workspace, "mkdir")(other / "tree/.snap/s")
    process.resume()
    (reader / "tree/file").write_text("new")
    assert (other / "tree/.snap/s/file").read_text() == "old"


def test_reader_that_misses_a_takeover_is_evicted(files):
    files.shorten_timeout()
    (reader, process), (writer, _) = start_reader(files), files.mount()
    process.freeze()
    (writer / "tree/file").write_text("new")
    files.fail_over()
    assert len(files.sessions()) == 1
    process.resume()
    run = Command(files.workspace, "timeout", "-s", "KILL", 10)
    assert run.attempt("cat", reader / "tree/file").stdout == ""
    assert not run.succeeds("rm", reader / "tree/file")
    assert (writer / "tree/file").read_text() == "new"
