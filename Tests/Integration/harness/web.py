"""HTTP requests to servers on loopback."""

import json
import urllib.error
import urllib.request

from .commands import Command
from .processes import TIMEOUT

direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def request(url, method=None, headers=None, body=None):
    """Returns the status and the text of the response."""
    try:
        response = direct.open(urllib.request.Request(url, body, headers or {}, method=method), timeout=TIMEOUT)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, response.read().decode()


def get_json(url):
    with direct.open(url, timeout=TIMEOUT) as response:
        return json.load(response)


def chromium(workspace, reachable="127.0.0.1"):
    """Headless Chromium, which reaches only this address."""
    options = "--headless --no-sandbox --disable-gpu --disable-dev-shm-usage --window-size=1180,1000 --no-first-run"
    offline = "--no-proxy-server --disable-background-networking --disable-component-update --disable-sync --no-pings"
    rules = f"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE {reachable}"
    profile = f"--user-data-dir={workspace / 'browser'}"
    return Command(workspace, "chromium", *options.split(), *offline.split(), rules, profile)


def browser(workspace):
    """Chromium, which lets a page run for a while before it prints it."""
    return chromium(workspace).extended("--virtual-time-budget=4000")
