"""A receiver of webhook calls on loopback."""

import http.server
import json
import threading
from typing import NamedTuple

from .processes import wait_until

TOKEN = "T0ken-0f-the-h00k"


class Call(NamedTuple):
    path: str
    headers: dict
    text: str

    @property
    def json(self):
        return json.loads(self.text)


class Receiver:
    """Answers with `statuses`, of which the last one repeats. None never answers. `file` has the URL."""

    def __init__(self, workspace, statuses=(204,), login=""):
        self.calls = calls = []
        ended = threading.Event()

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                status = statuses[min(len(calls), len(statuses) - 1)]
                text = self.rfile.read(int(self.headers["Content-Length"])).decode()
                calls.append(Call(self.path, dict(self.headers), text))
                if status is None:
                    ended.wait()
                    return
                self.send_response(status)
                self.send_header("Location", "/moved")
                self.end_headers()

        server = workspace.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        workspace.callback(server.shutdown)
        workspace.callback(ended.set)
        self.file = workspace / workspace.unused_name("url")
        self.file.write_text(f"http://{login}127.0.0.1:{server.server_port}/{TOKEN}\n")

    def wait_for(self, text):
        """The first call with this text."""
        return wait_until(f"the webhook gets '{text}'", lambda: next((c for c in self.calls if text in c.text), None))
