"""A displaced device may write again once all its users have closed it."""

import nbd
import pytest
from harness.csi_node import GATEWAY, guest_node
from harness.images import connect
from harness.processes import wait_until


def describe(cluster, name):
    handle = nbd.NBD()
    handle.set_opt_mode(True)
    handle.set_full_info(True)
    handle.connect_uri(cluster.uri(name))
    handle.opt_info()
    return handle.get_export_description()


def test_only_connections_after_the_close_may_write(cluster, pool):
    image = f"{pool}/disk"
    cluster.create_image(image)

    def device(name, number, option=""):
        return f"{image}@@device={name}.{number}{option}"

    def write(name, number):
        with connect(cluster.uri(device(name, number))) as handle:
            handle.pwrite(name.encode() * 512, 0)

    for turn in 10, 20:
        write("a", turn)
        describe(cluster, device("b", turn, ",closed"))
        write("b", turn + 1)
        assert "; displaced;" in describe(cluster, device("a", turn + 2))
        with pytest.raises(nbd.Error):
            write("a", turn + 3)
        describe(cluster, device("a", turn + 5, ",closed"))
        with pytest.raises(nbd.Error):
            write("a", turn + 4)
    write("a", 30)
    assert cluster.read_image(image)[:1] == b"a"


@pytest.mark.soak("csi-node")
def test_kernel_device_writes_again_only_after_its_last_user():
    with guest_node() as node:
        node.rbd("create", "--size", "4M", "vm")
        device = node.sh(f"nacre rbd device map --gateway {GATEWAY} vm")
        write = f"echo own | dd of={device} bs=4k seek=1 conv=sync,fsync"
        for byte in "AB":
            # Under another name, the open file does not show in the list of the device's users.
            node.sh(f"{write}; rm -f /dev/alias; cp -a {device} /dev/alias")
            user = node.sh("exec 3</dev/alias; head -c 1 <&3 >/dev/null; sleep 9999 >/dev/null 2>&1 & echo $!")
            node.host.run("qemu-io", "-f", "raw", "-c", f"write -P {ord(byte)} 0 4k", "nbd://127.0.0.1/rbd/vm")
            # The size shows that the supervisor has looked at the displaced device twice.
            for _ in range(2):
                size = node.rbd.json("info", "vm")["size"] + (1 << 20)
                node.rbd("resize", "--size", f"{size}B", "vm")
                wait_until("it grows", lambda size=size: int(node.sh(f"blockdev --getsize64 {device}")) == size)
            node.fails(write)
            node.sh(f"kill {user}")
            wait_until("the device writes", lambda: "wrote" in node.sh(f"{write} && echo wrote || :"))
            assert node.sh(f"head -c 1 {device}") == byte
        node.sh("nacre rbd device unmap --all")
