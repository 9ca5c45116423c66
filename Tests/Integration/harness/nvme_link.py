"""A network that delivers a host's write after the host has given up its path."""

import contextlib
import socket

from .connections import Link


class LateLink(Link):
    """The gateway never learns that the host has closed a connection."""

    def __init__(self, workspace, gateway, source):
        self.clients, self.is_cut, self.held, self.late_replies, self.was_closed = [], False, b"", b"", False
        super().__init__(workspace, gateway, source)

    def cut(self):
        """Ends the connections for the host, and accepts no others."""
        self.is_cut = True
        for client in self.clients:
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

    def _serve(self, client):
        if self.is_cut:
            client.close()
        else:
            self.clients.append(client)
            super()._serve(client)

    def _forward(self, source, target, wait):
        if source in self.clients:
            self._forward_commands(source, target, wait)
        else:
            self._forward_replies(source, target)

    def _forward_commands(self, host, gateway, wait):
        with contextlib.suppress(OSError), host.makefile("rb") as stream:
            while header := stream.read(8):
                pdu = header + stream.read(int.from_bytes(header[4:], "little") - 8)
                if not self.passes.is_set():
                    self.held += pdu
                wait()
                gateway.sendall(pdu)

    def _forward_replies(self, gateway, host):
        with contextlib.suppress(OSError):
            while data := gateway.recv(1 << 16):
                if not self.is_cut:
                    host.sendall(data)
                elif host is not self.clients[0]:
                    self.late_replies += data
        self.was_closed = True
