"""Receivers of webhook calls and of e-mail, on loopback."""

import email
import email.policy
import http.server
import json
import socketserver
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

    def __init__(self, workspace, statuses=(204,), login="", retry_after=None):
        self.calls = calls = []
        ended = threading.Event()

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                status = statuses[min(len(calls), len(statuses) - 1)]
                text = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
                calls.append(Call(self.path, dict(self.headers), text))
                if status is None:
                    ended.wait()
                    return
                self.send_response(status)
                self.send_header("Location", "/moved")
                if retry_after:
                    self.send_header("Retry-After", retry_after)
                self.end_headers()

            do_GET = do_POST

        server = workspace.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        workspace.callback(server.shutdown)
        workspace.callback(ended.set)
        self.file = workspace / workspace.unused_name("url")
        self.file.write_text(f"http://{login}127.0.0.1:{server.server_port}/{TOKEN}\n")

    def wait_for(self, text):
        """The first call with this text."""
        return wait_until(f"the webhook gets '{text}'", lambda: next((c for c in self.calls if text in c.text), None))


class MailServer:
    """Takes mail for all but `gone@`. It offers a login, but no TLS. `commands` has all lines outside of mails."""

    def __init__(self, workspace, login=""):
        self.commands, self.mails = commands, mails = [], []

        class Handler(socketserver.StreamRequestHandler):
            def handle(self):
                self.wfile.write(b"220 test\r\n")
                for line in self.rfile:
                    commands.append(line.decode().strip())
                    if line.startswith(b"DATA"):
                        self.wfile.write(b"354 go on\r\n")
                        text = b"".join(iter(self.rfile.readline, b".\r\n"))
                        mails.append(email.message_from_bytes(text, policy=email.policy.strict))
                    reply = b"550 no such user" if b"<gone@" in line else b"250 ok"
                    self.wfile.write((b"250-test\r\n250 AUTH PLAIN" if line.startswith(b"EHLO") else reply) + b"\r\n")

        server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)
        server.daemon_threads = True
        workspace.enter_context(server)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        workspace.callback(server.shutdown)
        self.file = workspace / workspace.unused_name("url")
        self.file.write_text(f"smtp://{login}127.0.0.1:{server.server_address[1]}\n")
