"""The pools of a deployment, and a verifying client for each protocol."""

import contextlib
from functools import partial

from ..nvme import connect_lines, host_nqn
from ..s3 import s3_client, s3_url
from ..verifying.disks import NBD, DiskClient, Librbd, NVMe
from ..verifying.objects import S3, Files, ObjectClient, Swift
from ..verifying.virtio import VhostUser

# The type and the compression of each pool of images.
POOLS = {
    "plain": ("replicated", None),
    "lz4": ("replicated", "lz4"),
    "coded": ("erasure", None),
    "coded-zstd": ("erasure", "zstd"),
    "mirrored": ("replicated", "zstd"),
}
# The image whose gateway is cut off or frozen.
ABSENT_IMAGE = "plain/nbd"


class Work:
    """A client in `disks` has the name of its image. No client depends on the host that loses power."""

    def __init__(self, deployment, seed):
        self.deployment, self.nacre, self.rbd = deployment, deployment.nacre, deployment.rbd
        self._create_pools()
        self.conf = self._configure_ceph_clients()
        self.disks = [DiskClient(*each, seed=seed) for each in self._images()]
        self.clients = self.disks + [ObjectClient(*each, seed=seed, pause=0.5) for each in self._collections()]

    def _create_pools(self):
        pools = self.nacre.extended("osd", "pool")
        for pool, (kind, algorithm) in POOLS.items():
            pools("create", pool, 8, 8, kind)
            self.rbd("pool", "init", pool)
            if algorithm:
                pools("set", pool, "compression_algorithm", algorithm)
                pools("set", pool, "compression_mode", "force")
        pools("create", "cold", 8, 8, "erasure")
        pools("application", "enable", "cold", "s3")
        self.nacre("fs", "volume", "create", "files")
        for pool in "s3.data", "cephfs.files.data":
            pools("set", pool, "compression_mode", "force")

    def _configure_ceph_clients(self):
        conf = self.deployment.workspace / "ceph.conf"
        settings = f"admin_socket =\nlog_file =\nkeyring = {self.deployment.steady.data / 'keyring'}\n"
        conf.write_text(self.nacre("config", "generate-minimal-conf") + settings)
        return conf

    def _images(self):
        hosts = self.deployment
        for image, connector in {
            ABSENT_IMAGE: partial(self._nbd, hosts.absent),
            "coded-zstd/nbd": partial(self._nbd, hosts.lossy),
            "mirrored/nbd": partial(self._nbd, hosts.steady),
            "lz4/vhost-user": partial(self._vhost_user, hosts.slow),
            "coded/nvme": partial(self._nvme, hosts.slow),
            "mirrored/nvme": partial(self._nvme, hosts.lossy),
            "lz4/librbd": self._librbd,
            "coded/librbd": self._librbd,
        }.items():
            self.rbd("create", "--size", "8M", "--object-size", "1M", image)
            yield image, connector(image)

    def _nbd(self, system, image):
        return partial(NBD, f"nbd+unix:///{image}?socket={system.socket}")

    def _vhost_user(self, system, image):
        path = system.nacre("rbd", "device", "map", "-t", "vhost-user", image).strip()
        return partial(VhostUser, system.socket.replace("/run/nacre/nbd.sock", path))

    def _nvme(self, system, image):
        lines = connect_lines(self.rbd("attachment", "add", "--nvme", host_nqn(1), image))
        (line,) = (line for line in lines if line.address == f"{system.address}:4420")
        return partial(NVMe, self.deployment.workspace, line)

    def _librbd(self, image):
        return partial(Librbd, self.conf, *image.split("/"))

    def _collections(self):
        key = self.nacre.json("s3", "user", "create", "day")
        for bucket, kind, system in ("by-s3", S3, self.deployment.lossy), ("by-swift", Swift, self.deployment.slow):
            with contextlib.closing(s3_client(s3_url(system), key)) as client:
                client.create_bucket(Bucket=bucket)
            yield bucket, partial(kind, s3_url(system), key, bucket)
        self.nacre("s3", "bucket", "set", "by-s3", "--data-pool", "cold")
        yield "files", partial(Files, self.conf, "files")

    def start(self):
        for client in self.clients:
            client.start(self.deployment.workspace, self.deployment.client_host)

    def wait_for_progress(self):
        for client in self.clients:
            client.wait_for_progress(2)

    def check(self):
        """Reports each wrong answer and each failed request once."""
        found = []
        for client in self.clients:
            for pending in client.mismatches, client.failures:
                found += [f"{client.name}: {pending.pop(0)}" for _ in range(len(pending))]
        assert not found, found

    def check_compression(self):
        pools = {pool["name"]: pool["stats"] for pool in self.nacre.json("df", "detail")["pools"]}
        for pool, (_, algorithm) in POOLS.items():
            assert (pools[pool]["compress_bytes_used"] < pools[pool]["compress_under_bytes"]) == bool(algorithm), pool
