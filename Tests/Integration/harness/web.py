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


def browser(workspace):
    """Headless Chromium, which reaches only loopback."""
    options = "--headless --no-sandbox --disable-gpu --disable-dev-shm-usage --window-size=1180,1000"
    offline = ("--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
    profile = f"--user-data-dir={workspace / 'browser'}"
    return Command(workspace, "chromium", *options.split(), *offline, profile, "--virtual-time-budget=4000")
