"""See `tools/bench dashboard --help`."""

import argparse
import socket
import statistics
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from harness.browser import Browser, Tab
from harness.cluster import Cluster
from harness.commands import Command
from harness.dashboard import Dashboard
from harness.processes import exit_on_signals
from harness.workspace import NACRE, Workspace

FIRST_SCREEN = ["/api/overview", "/api/history?range=day", "/api/images?sort=writes&limit=25", "/api/log?limit=8"]
OTHER_ROUTES = ["/api/images?filter=-99", "/api/image?name=rbd/vm-1", "/api/host?name=host0", "/api/schedules"]


def measure(name: str, action: Callable[[], object]) -> None:
    times = []
    for _ in range(11):
        start = time.monotonic()
        action()
        times.append(1000 * (time.monotonic() - start))
    print(f"{name:40} {statistics.median(times):5.0f} ms  ({min(times):.0f} to {max(times):.0f})", flush=True)


def measure_browser(browser: Browser, url: str) -> None:
    def load() -> None:
        tab.evaluate("document.body.remove()")
        tab.call("Page.reload", ignoreCache=True)
        while not tab.evaluate("['OSDs up', 'rbd/vm-'].every(text => document.body?.textContent.includes(text))"):
            time.sleep(0.02)

    tab = Tab(browser, url)
    tab.visit()
    tab.log_in("admin")
    measure("the first screen in Chromium", load)
    browser.close()


def enlarge(cluster: Cluster, osds: int, port: int) -> None:
    """The real OSDs get a root of their own, and keep the pool `rbd`. The others announce a port that we hold."""
    osd = cluster.nacre.extended("osd")
    cluster.stop("nbd")
    osd("set", "nodown")
    cluster.nacre("balancer", "off")
    osd("crush", "add-bucket", "real", "root")
    osd("crush", "move", cluster.nacre.json("host", "ls")[-1]["host"], "root=real")
    osd("crush", "rule", "create-replicated", "real", "real", "osd")
    osd("pool", "set", "rbd", "crush_rule", "real")
    bench = Command(cluster.workspace, Path(NACRE).with_name("bench"))
    keyring = cluster.nacre("auth", "get", "client.admin")
    process = bench.spawn("osds", "monitors", cluster.monitors["a"], "large", osds, f"127.0.0.1:{port}", keyring)
    process.wait_for_output("^ready", timeout=1800)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--osds", type=int, default=1000)
    osds = parser.parse_args().osds
    exit_on_signals()
    with Workspace() as workspace, socket.create_server(("127.0.0.1", 0)) as silent, ThreadPoolExecutor(4) as threads:
        cluster = Cluster(workspace, monitors=1, is_encrypted=False)
        cluster.start()
        dashboard = Dashboard(cluster)
        get = dashboard.admin.get
        enlarge(cluster, osds, silent.getsockname()[1])
        overview, images = get("/api/overview"), get("/api/images")["total"]
        print(f"{overview['osdmap']['num_up_osds']} OSDs, {images} images, {overview['pgmap']['num_pgs']} PGs")
        measure("the first screen's routes, together", lambda: list(threads.map(get, FIRST_SCREEN)))
        for route in FIRST_SCREEN + OTHER_ROUTES:
            measure(route, partial(get, route))
        measure("a small query of the monitor", partial(get, "/api/files"))
        overviews = threads.map(get, ["/api/overview"] * 40)
        measure("the same, during overviews", partial(get, "/api/files"))
        list(overviews)
        measure_browser(Browser(workspace), dashboard.url)


if __name__ == "__main__":
    main()
