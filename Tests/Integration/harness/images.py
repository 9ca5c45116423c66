"""The images of one pool, through `nacre rbd` and NBD."""

import contextlib
import subprocess
import urllib.parse

import nbd

from .commands import Command
from .disks import KIB, Fio, assert_same, qemu_io
from .processes import TIMEOUT, wait_until
from .truth import CheckedHandle
from .workspace import NACRE


class Images:
    """Names of images need no pool. Commands run in the directory of the workspace, so files need no path."""

    def __init__(self, cluster, pool, workspace):
        self.cluster, self.pool, self.workspace = cluster, pool, workspace
        self.nacre = Command(workspace, NACRE, env=cluster.env)
        self.rbd = self.nacre.extended("rbd", "--rbd-default-pool", pool)
        self.rados = self.nacre.extended("rados", "-p", pool)
        self.nbdinfo, self.nbdcopy = Command(workspace, "nbdinfo"), Command(workspace, "nbdcopy")

    def uri(self, name, gateway="nbd"):
        return self.cluster.uri(f"{self.pool}/{name}", gateway)

    def create(self, name, size="64M", data=None):
        """Creates an image that starts with the data, and returns its URI."""
        self.rbd("create", "--size", size, name)
        if data is not None:
            (self.workspace / "upload").write_bytes(data)
            self.nbdcopy("upload", self.uri(name))
        return self.uri(name)

    def clone(self, snapshot, name, *options):
        """Creates a clone by blocks. In the shared cluster that is not the default, because of Ceph's clients."""
        self.rbd("clone", "--by-blocks", snapshot, name, *options)

    def refused(self, status, text, *arguments):
        """`nacre rbd` must fail with this status, and print one line that contains the text."""
        __tracebackhide__ = True
        output = self.rbd.refused(*arguments, status=status)
        assert text in output and output.count("\n") == 1, output

    def io(self, name, *commands, read_only=False):
        """Runs commands of qemu-io, which fails if `read -P` finds other data."""
        options = [word for command in commands for word in ("-c", command)]
        qemu_io(self.workspace)(*(["-r"] if read_only else []), *options, self.uri(name))

    def read(self, name):
        return self.nbdcopy(self.uri(name), "-", text=False)

    def check(self, name, expected):
        """The gateway must serve this content."""
        __tracebackhide__ = True
        assert_same(self.read(name), expected)

    def check_pattern(self, name, byte, offset=0, length=64 * KIB):
        self.io(name, f"read -P {byte} {offset} {length}", read_only=True)

    def snapshots(self, name, *options):
        return [snapshot["name"] for snapshot in self.rbd.json("snap", "ls", *options, name)]

    def used_size(self, name):
        return self.rbd.json("du", name)["images"][-1]["used_size"]

    def data_objects(self, pool=None):
        names = self.nacre.lines("rados", "-p", pool or self.pool, "ls")
        return [name for name in names if name.startswith("rbd_data.")]

    def start_gateway(self, name, *options):
        """Starts a gateway that belongs to the test, and not to the cluster."""
        gateway = self.nacre.spawn(name, "nbd", "--metrics-listen", "none", *options)
        gateway.wait_for_output("^ready")
        return gateway

    def start_fio(self, name, start, *options, uri=None):
        """Starts an endless job, and waits for its first write. The image must be empty from `start` on."""

        def has_written():
            return any(int(each["offset"]) + int(each["length"]) > start for each in self.rbd.json("diff", name))

        assert not has_written()
        target = ("--ioengine=nbd", f"--uri={uri or self.uri(name)}", f"--offset={start}")
        fio = Fio(Command(self.workspace), *target, *options)
        wait_until("fio writes", has_written)
        return fio


@contextlib.contextmanager
def connect(uri):
    """A connection of libnbd."""
    handle = nbd.NBD()
    handle.connect_uri(uri)
    yield CheckedHandle(handle, urllib.parse.urlsplit(uri).netloc)
    handle.shutdown()


def pipe_into(command, data, *arguments):
    """Runs a command with the data in a pipe as its standard input. Requires success, and returns its output."""
    process = command.spawn("piped", *arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    output, _ = process.child.communicate(data, TIMEOUT)
    assert process.wait() == 0
    return output


def used_bytes(cluster):
    """The space that all OSDs use. They report it with a delay."""
    return KIB * sum(node["kb_used"] for node in cluster.nacre.json("osd", "df")["nodes"] if node["type"] == "osd")
