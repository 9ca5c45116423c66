"""The status page in a browser, and `nacre top` in a terminal."""

import base64
import html
import re
import threading

import nbd
import pytest
from harness.browser import status_page
from harness.commands import Command
from harness.processes import wait_until
from harness.single_host import SingleHost
from harness.web import get_json, request
from harness.workspace import NACRE, Workspace

MARKUP = "<img src=x onerror=document.title=1>"
IMAGE = f"<img>/{MARKUP}"


def start(host):
    host.up()
    wait_until("the listener serves metrics", lambda: request(f"http://{host.metrics}/metrics")[0] == 200)


def write_until(done, gateway):
    handle = nbd.NBD()
    handle.set_export_name(IMAGE)
    handle.connect_tcp(*gateway.split(":"))
    while not done.wait(0.01):
        handle.pwrite(bytes(4096), 0)
    handle.shutdown()


@pytest.fixture(scope="module")
def host():
    """It has a pool, a busy image and a log entry whose names are HTML."""
    with Workspace() as workspace:
        host = SingleHost(workspace, "--osds", 3)
        start(host)
        host.nacre("pool", "create", "<img>", 8, "--application", "rbd")
        host.nacre("rbd", "create", "--size", "64M", IMAGE)
        host.nacre("log", "write", MARKUP)
        host.nacre("config", "set", "mon", "cluster_name", f"lab {MARKUP}")
        host.nacre("rbd", "namespace", "create", "rbd/team")
        host.nacre("rbd", "create", "--size", "3G", "rbd/team/idle")
        host.nacre("rbd", "snap", "create", "rbd/team/idle@one")
        done = threading.Event()
        writer = threading.Thread(target=write_until, args=(done, host.gateway), daemon=True)
        writer.start()

        def is_busy():
            images = get_json(f"http://{host.metrics}/overview.json")["images"]
            return images and images[0]["image"] == IMAGE and images[0]["write_op_per_sec"] > 0

        wait_until("the overview shows writes to the image", is_busy)
        yield host
        done.set()
        writer.join()
        host.process.stop()


def test_foreign_host_name_is_refused(host):
    assert request(f"http://{host.metrics}/overview.json", headers={"Host": "elsewhere.example"})[0] == 403


def test_post_is_refused(host):
    assert request(f"http://{host.metrics}/", "POST")[0] == 405


@pytest.mark.long
def test_browser_shows_names_as_text(host, workspace):
    page = status_page(workspace, f"http://{host.metrics}/", "rbd/team/idle")
    assert f"<title>lab {html.escape(MARKUP)} · " in page
    assert "<td>rbd/team/idle</td><td>3 GiB</td><td>1</td>" in page
    assert "can still be stored" in page
    assert page.count(html.escape(MARKUP)) >= 2
    assert "<img" not in page
    assert (workspace / "page.png").stat().st_size > 0


def test_top_shows_names_as_text_and_obeys_keys(host, workspace):
    tmux = Command(workspace, "tmux", "-S", workspace / "tmux.sock", "-f", "/dev/null")
    tmux.spawn("tmux", "-D")
    wait_until("tmux listens", (workspace / "tmux.sock").exists)
    script = '"$0" top -m "$1"; echo ended with $?; read -r _'
    tmux("-N", "new-session", "-d", "-x", 120, "-y", 40, "sh", "-c", script, NACRE, host.monitor)

    def wait_for(text):
        wait_until(f"the terminal shows '{text}'", lambda: text in tmux("capture-pane", "-p"))

    wait_for(IMAGE)
    wait_for(f"  {MARKUP}")
    tmux("send-keys", "s")
    wait_for("sorted by slowest")
    tmux("send-keys", "q")
    wait_for("ended with 0")


@pytest.mark.long
def test_page_needs_a_key_once_the_cluster_does(workspace):
    host, keyring = SingleHost(workspace, "--osds", 3), workspace / "keyring"
    start(host)
    host.nacre("auth", "enable", "--keyring", keyring)
    host.process.stop()
    host.env["NACRE_KEYRING"] = keyring
    start(host)
    for path in "", "overview.json", "images.json":
        assert request(f"http://{host.metrics}/{path}")[0] == 401
    key = re.search(r"key = (\S+)", keyring.read_text())[1]
    login = {"Authorization": "Basic " + base64.b64encode(f"admin:{key}".encode()).decode()}
    assert request(f"http://{host.metrics}/overview.json", headers=login)[0] == 200
    host.process.stop()
