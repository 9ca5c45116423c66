"""Ceph's clients wait for space."""

import pytest
import rados
from harness.disks import MIB, QemuSession
from harness.processes import wait_until


def test_writes_wait_at_a_quota_while_all_else_goes_on(cluster, pool, ceph):
    image = f"{pool}/disk"
    uri = cluster.create_image(image)
    ceph.qemu_io("-c", "write -P 1 0 8M", f"rbd:{image}")
    ceph.ceph("osd", "pool", "set-quota", pool, "max_bytes", 4 * MIB)
    wait_until("the quota is reached", lambda: not ceph.qemu_io.succeeds("-c", "write 60M 4k", uri))

    ceph.qemu_io("-r", "-c", "read -P 1 0 8M", f"rbd:{image}")
    ceph.qemu_io("-c", "write -P 2 0 4k", "-c", "write -P 2 4M 4M", "-c", "discard 1M 1M", f"rbd:{image}")
    ceph.rbd("resize", "--allow-shrink", "--size", "32M", image)
    machine = QemuSession(ceph.qemu_io.extended("-t", "none"), f"rbd:{image}")
    machine.write(512)
    machine.start_write(16 * MIB, byte=3)
    with ceph.connect() as connection, connection.open_ioctx(pool) as ioctx:
        waiting = ioctx.aio_write_full("object", b"data")
        with pytest.raises(rados.ObjectNotFound):
            ioctx.stat("object")
        assert not waiting.is_complete()
        ceph.ceph("osd", "pool", "set-quota", pool, "max_bytes", 0)
        waiting.wait_for_complete()
        assert waiting.get_return_value() == 0
    machine.wait_for_write(16 * MIB)
    machine.close()
    ceph.qemu_io("-c", "read -P 2 4M 4M", "-c", "read -P 3 16M 512", uri)
