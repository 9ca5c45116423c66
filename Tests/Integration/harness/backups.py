"""Backups through `nacre backup`, and S3 servers for them."""

import contextlib
import http.client
import http.server
import itertools
import threading
import uuid

from .commands import Command
from .packages import need_packages
from .processes import wait_until
from .s3 import s3_client
from .web import request
from .workspace import NACRE

target_numbers = itertools.count()


class Target:
    """A target that a cluster knows. The names of images need no pool."""

    def __init__(self, images, location, *options):
        self.images, self.location, self.name = images, location, f"target{next(target_numbers)}"
        self.backup = images.nacre.extended("backup")
        self.backup("target", "add", self.name, location, *options)

    def spec(self, image):
        return f"{self.images.pool}/{image}"

    def create(self, image, name):
        """Returns the backup as `ls` shows it."""
        (row,) = self.backup.json("create", self.spec(image), "--to", self.name, "--as", name)
        return row

    def names(self, image):
        return [row["name"] for row in self.backup.json("ls", self.name, self.spec(image))]

    def remove(self, image, name):
        self.backup("rm", self.name, self.spec(image), "--at", name)

    def content(self, image, name):
        return self.backup("export", self.name, self.spec(image), "--at", name, "-", text=False)

    def files(self, kind):
        """The `blocks`, `commits` or `manifests` of a directory."""
        return sorted(path for path in self.location.glob(f"*/{kind}/**/*") if path.is_file())


def without_cluster(workspace):
    """`nacre backup`, with an address at which no monitor listens."""
    return Command(workspace, NACRE, "backup", env={"NACRE_MON": workspace.address()})


def s3_options(workspace, url, key):
    """The options for a bucket at this server."""
    file = workspace / f"credentials-{uuid.uuid4()}"
    file.write_text(
        f"[default]\naws_access_key_id = {key['access_key']}\naws_secret_access_key = {key['secret_key']}\n"
    )
    file.chmod(0o600)
    return "--endpoint", url, "--credentials", file


class Relay(http.server.ThreadingHTTPServer):
    """Passes requests to an S3 server. `fault(request)` may return the status and the code of another answer.
    If it returns bytes, they are the answer. If it returns "lose", the server's answer is dropped."""

    def __init__(self, workspace, upstream, tls=None):
        host, port = workspace.address().split(":")
        super().__init__((host, int(port)), RelayHandler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url, self.upstream = f"{'https' if tls else 'http'}://{host}:{port}", upstream
        self.fault = lambda _: None
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        workspace.callback(self.close)

    def close(self):
        self.shutdown()
        self.server_close()

    def handle_error(self, *_):
        """Clients hang up when one of their other requests has failed."""


class RelayHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def relay(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        fault = self.server.fault(self)
        passed = []
        if isinstance(fault, tuple):
            status, answer = fault[0], f"<Error><Code>{fault[1]}</Code></Error>".encode()
        elif isinstance(fault, bytes):
            status, answer = 200, fault
        else:
            with contextlib.closing(http.client.HTTPConnection(self.server.upstream)) as server:
                headers = {name: value for name, value in self.headers.items() if name != "Expect"}
                server.request(self.command, self.path, body, headers)
                response = server.getresponse()
                status, answer = response.status, response.read()
                passed = [header for header in response.getheaders() if header[0].lower().startswith("x-amz-")]
        if fault == "lose":
            self.close_connection = True
            return
        self.send_response(status)
        for name, value in *passed, ("Content-Length", str(len(answer))):
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(answer)

    do_GET = do_PUT = do_DELETE = relay  # noqa: N815

    def log_message(self, *_):
        pass


class RadosGateway:
    """Debian's radosgw, on a Ceph of one monitor and one OSD in memory."""

    def __init__(self, workspace):
        need_packages("ceph-mon", "ceph-osd", "radosgw")
        home, monitor, address = workspace / "ceph", workspace.address(), workspace.address()
        for name in ("mon", "osd"):
            (home / name).mkdir(parents=True)
        settings = {
            "fsid": uuid.uuid4(),
            "mon_host": f"v2:{monitor}",
            "public_network": "127.0.0.0/8",
            **{f"auth_{kind}_required": "none" for kind in ("cluster", "service", "client")},
            "ms_mon_client_mode": "crc",
            **{name: home / name.split("_")[0] for name in ("mon_data", "osd_data")},
            **dict.fromkeys(("run_dir", "rgw_data", "crash_dir"), home),
            **dict.fromkeys(("admin_socket", "log_file", "mon_cluster_log_file"), ""),
            "osd_objectstore": "memstore",
            "osd_crush_chooseleaf_type": 0,
            "osd_pool_default_size": 1,
            "osd_pool_default_pg_num": 2,
            "rgw_frontends": f"beast endpoint={address}",
            # Every listing has several pages.
            "rgw_max_listing_results": 3,
        }
        (home / "ceph.conf").write_text("[global]\n" + "".join(f"{k} = {v}\n" for k, v in settings.items()))
        run, osd = Command(workspace, env={"CEPH_CONF": home / "ceph.conf"}), uuid.uuid4()
        run("monmaptool", "--create", "--fsid", settings["fsid"], "--addv", "a", f"[v2:{monitor}]", home / "monmap")
        run("ceph-mon", "--mkfs", "-i", "a", "--monmap", home / "monmap")
        run.spawn("ceph-mon", "ceph-mon", "-i", "a", "-f")
        run("ceph", "osd", "new", osd)
        run("ceph-osd", "-i", 0, "--mkfs", "--osd-uuid", osd)
        run.spawn("ceph-osd", "ceph-osd", "-i", 0, "-f")
        run.spawn("radosgw", "radosgw", "-n", "client.rgw.a", "-f")
        self.url, self.key = f"http://{address}", {"access_key": "BACKUPS", "secret_key": str(uuid.uuid4())}
        wait_until("radosgw answers", lambda: request(self.url))
        keys = ("--access-key", self.key["access_key"], "--secret-key", self.key["secret_key"])
        run("radosgw-admin", "user", "create", "--uid", "backups", "--display-name", "backups", *keys)

    def client(self):
        return s3_client(self.url, self.key)
