"""A verifying client of a bucket or a directory, and its connections. These return None for a missing name."""

import contextlib
import http.client
import os
from urllib.parse import urlsplit

from ..disks import KIB
from ..processes import TIMEOUT
from ..s3 import all_keys, read, s3_client
from .client import Client

NAMES = [f"item-{number}" for number in range(40)]


class ObjectClient(Client):
    """Writes, replaces, removes and lists the objects of a bucket, or the files of a directory. It must be empty."""

    def __init__(self, name, connect, **options):
        super().__init__(name, connect, **options)
        self.contents = {}

    def step(self):
        # The last names keep their data for long.
        name = NAMES[int(len(NAMES) * self.random.random() ** 3)]
        self._check(name)
        if name in self.contents and self.random.random() < 0.2:
            self.request("remove", name)
            del self.contents[name]
            self._check_names()
        else:
            data = self.new_data(self.random.randrange(self.random.choice((1, 16, 16, 64, 512)) * KIB))
            self.request("put", name, data)
            self.contents[name] = data

    def verify(self):
        self._check_names()
        for name in NAMES:
            self._check(name)

    def _check(self, name):
        self.compare(name, self.request("get", name), self.contents.get(name))

    def _check_names(self):
        self.compare("the listing", sorted(self.request("names")), sorted(self.contents))


class S3:
    """`key` is the result of `nacre s3 user create`. The bucket must exist."""

    def __init__(self, url, key, bucket):
        self.client, self.bucket = s3_client(url, key), bucket
        self.close = self.client.close

    def get(self, name):
        with contextlib.suppress(self.client.exceptions.NoSuchKey):
            return read(self.client, self.bucket, name)

    def put(self, name, data):
        self.client.put_object(Bucket=self.bucket, Key=name, Body=data)

    def remove(self, name):
        self.client.delete_object(Bucket=self.bucket, Key=name)

    def names(self):
        return all_keys(self.client, self.bucket)


class Swift:
    """It has the arguments of `S3`. Each request has a connection of its own."""

    def __init__(self, url, key, bucket):
        self.address = urlsplit(url).netloc
        self.headers = {"X-Auth-User": f"{key['user']}:swift", "X-Auth-Key": key["secret_key"]}
        login = self._send("GET", "/auth/v1.0", (200, 204))[0].headers
        self.headers = {"X-Auth-Token": login["X-Auth-Token"]}
        self.path = f"{urlsplit(login['X-Storage-Url']).path}/{bucket}"

    def _send(self, method, path, statuses, body=None):
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=TIMEOUT)) as connection:
            connection.request(method, path, body, self.headers)
            response = connection.getresponse()
            content = response.read()
        if response.status not in statuses:
            raise http.client.HTTPException(f"{method} {path}: {response.status} {content[:200]}")
        return response, content

    def get(self, name):
        response, content = self._send("GET", f"{self.path}/{name}", (200, 404))
        return content if response.status == 200 else None

    def put(self, name, data):
        self._send("PUT", f"{self.path}/{name}", (201,), data)

    def remove(self, name):
        self._send("DELETE", f"{self.path}/{name}", (204, 404))

    def names(self):
        return self._send("GET", self.path, (200, 204))[1].decode().split()

    def close(self):
        """Nothing is open."""


class Files:
    """One mount of libcephfs writes, and another one reads. `conf` must name the keyring of client.admin."""

    def __init__(self, conf, file_system, directory="/verified"):
        import cephfs  # The smoke tests run without it.

        self.if_present = contextlib.suppress(cephfs.ObjectNotFound)
        self.writer, self.reader = (cephfs.LibCephFS(conffile=str(conf), conf={"client_oc": "false"}) for _ in range(2))
        for mount in self.writer, self.reader:
            mount.mount(b"/", file_system.encode())
            with contextlib.suppress(cephfs.ObjectExists):
                mount.mkdir(directory, 0o755)
            mount.chdir(directory)

    @contextlib.contextmanager
    def _open(self, mount, name, flags):
        file = mount.open(name, flags, 0o644)
        try:
            yield file
        finally:
            mount.close(file)

    def get(self, name):
        with self.if_present, self._open(self.reader, name, os.O_RDONLY) as file:
            return self.reader.read(file, 0, self.reader.fstat(file).st_size + 1)

    def put(self, name, data):
        with self._open(self.writer, "new", os.O_WRONLY | os.O_CREAT | os.O_TRUNC) as file:
            # Without its cache, libcephfs aborts at an empty write.
            if data:
                self.writer.write(file, data, 0)
            self.writer.fsync(file, False)
        self.writer.rename("new", name)

    def remove(self, name):
        with self.if_present:
            self.writer.unlink(name)

    def names(self):
        with self.reader.opendir(".") as directory:
            return [entry.d_name.decode() for entry in iter(directory.readdir, None) if entry.is_file()]

    def close(self):
        for mount in self.writer, self.reader:
            mount.shutdown()
