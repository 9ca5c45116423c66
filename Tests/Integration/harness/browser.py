"""Chromium, driven through its DevTools protocol, and the dashboard in it."""

import base64
import contextlib
import itertools
import json
import socket
import urllib.parse

from .dashboard import PASSWORD
from .processes import TIMEOUT, CommandError, wait_until
from .web import chromium

KEY_CODES = {"Tab": 9, "Enter": 13, "Escape": 27}

# The page redraws at any time, so each of these finds an element and uses it in one step.
CLICK = """(label, near) => {
  const all = (document.querySelector('dialog[open]') ?? document).querySelectorAll('a, button:enabled');
  const found = [...all].find(each => each.innerText === label && each.checkVisibility()
    && (!near || each.closest('tr, .check, section')?.innerText.includes(near)));
  found?.focus();
  found?.click();
  return Boolean(found);
}"""
SELECT = """selector => {
  const field = (document.querySelector('dialog[open]') ?? document).querySelector(selector);
  field?.focus();
  field?.select();
  return Boolean(field);
}"""


class Browser:
    """Accepts any certificate. `errors` has the uncaught exceptions and the violations of the security policy."""

    def __init__(self, workspace, reachable="127.0.0.1"):
        self.errors, self._numbers, self._received = [], itertools.count(1), b""
        self._socket, theirs = socket.socketpair()
        workspace.enter_context(self._socket).settimeout(TIMEOUT)
        words = (*chromium(workspace, reachable).words, "--remote-debugging-pipe", "--ignore-certificate-errors")
        with theirs:
            with_pipes = ("sh", "-c", 'exec "$@" 3<&0 4>&0', "sh")
            self._process = workspace.spawn("chromium", *with_pipes, *words, "about:blank", stdin=theirs)

    def close(self):
        """Chromium exits when its pipe closes. If it were killed, its children would still write to the profile."""
        self._socket.close()
        self._process.wait()

    def call(self, method, session=None, **parameters):
        request = {"id": next(self._numbers), "method": method, "params": parameters}
        self._socket.sendall(json.dumps(request | ({"sessionId": session} if session else {})).encode() + b"\0")
        while (message := self._receive()).get("id") != request["id"]:
            event = message.get("params", {})
            if "exceptionDetails" in event or event.get("entry", {}).get("source") == "security":
                self.errors.append(event)
        if "error" in message:
            raise CommandError(f"{method}: {message['error']}")
        return message["result"]

    def _receive(self):
        while b"\0" not in self._received:
            data = self._socket.recv(1 << 20)
            assert data, "Chromium has exited"
            self._received += data
        message, _, self._received = self._received.partition(b"\0")
        return json.loads(message)


class Tab:
    """A tab with the dashboard. Its methods wait for the element that they use."""

    def __init__(self, browser, url):
        self.browser, self.url = browser, url
        self._target = browser.call("Target.createTarget", url="about:blank")["targetId"]
        self._session = browser.call("Target.attachToTarget", targetId=self._target, flatten=True)["sessionId"]
        self.call("Runtime.enable")
        self.call("Log.enable")
        self.call("Emulation.setFocusEmulationEnabled", enabled=True)

    def close(self):
        self.browser.call("Target.closeTarget", targetId=self._target)

    def call(self, method, **parameters):
        return self.browser.call(method, self._session, **parameters)

    def evaluate(self, expression):
        answer = self.call("Runtime.evaluate", expression=expression, returnByValue=True)
        assert "exceptionDetails" not in answer, answer
        return answer["result"].get("value")

    def wait(self, what, expression):
        def value():
            assert not self.browser.errors
            if result := self.evaluate(expression):
                return result
            raise CommandError(self.text())

        return wait_until(what, value)

    def text(self, selector="body"):
        return self.evaluate(f"document.querySelector({json.dumps(selector)})?.innerText ?? ''")

    def shows(self, *texts, within="main"):
        element = f"document.querySelector({json.dumps(within)})"
        self.wait(f"{within} shows {texts}", f"{json.dumps(texts)}.every(text => {element}?.innerText.includes(text))")

    def visit(self, screen="", **query):
        fragment = f"#/{screen}?{urllib.parse.urlencode(query)}"
        self.call("Page.navigate", url=f"{self.url}/{fragment}")
        self.wait(f"{fragment} is drawn", f"document.querySelector('main[data-key=\"{fragment}\"], .login') !== null")

    def click(self, label, near=""):
        """Uses the link or button with this label, in the row, notice or section that has the text `near`."""
        self.wait(f"'{label}' can be clicked", f"({CLICK})(...{json.dumps([label, near])})")

    def type(self, text):
        self.call("Input.insertText", text=str(text))

    def type_into(self, selector, text):
        self.wait(f"there is {selector}", f"({SELECT})({json.dumps(selector)})")
        self.type(text)

    def fill(self, **fields):
        for name, text in fields.items():
            self.type_into(f"input[name={name}]", text)

    def press(self, key):
        event = {"key": key, "windowsVirtualKeyCode": KEY_CODES[key]}
        self.call("Input.dispatchKeyEvent", type="keyDown", text="\r" if key == "Enter" else "", **event)
        self.call("Input.dispatchKeyEvent", type="keyUp", **event)

    def log_in(self, name):
        self.fill(name=name, password=PASSWORD)
        self.press("Enter")
        self.shows(name, within="header")

    def submit(self, **fields):
        """Fills in the open dialog, and sends it."""
        self.fill(**fields)
        self.click(self.wait("the form is drawn", "document.querySelector('dialog .primary')?.innerText"))

    def finish(self, **fields):
        """Like `submit`, and requires success."""
        self.submit(**fields)
        error = "document.querySelector('dialog .error')?.innerText"
        assert self.wait("the change ends", f"!document.querySelector('dialog').open || {error}") is True

    def change(self, label, near="", **fields):
        self.click(label, near)
        self.finish(**fields)

    def emulate(self, width, height, scheme="light", scale=1):
        self.call(
            "Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=scale, mobile=False
        )
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def screenshot(self, file):
        file.write_bytes(base64.b64decode(self.call("Page.captureScreenshot")["data"]))


def status_page(workspace, url, *texts):
    """The markup of the status page, once it shows these texts. KEEP=1 keeps a picture of it."""
    with contextlib.closing(Browser(workspace)) as browser:
        tab = Tab(browser, url)
        tab.call("Page.navigate", url=url)
        tab.shows(*texts)
        tab.screenshot(workspace / "page.png")
        return tab.evaluate("document.documentElement.outerHTML")
