"""NBD connections from chosen addresses, and links that hold packets back."""

import contextlib
import os
import socket
import threading

import nbd

from .truth import Request

BLOCK = 4096


def connect_from(source, address):
    """`source` is an address of the loopback network, which a gateway takes for another machine."""
    host, port = address.split(":")
    connection = socket.create_connection((host, int(port)), source_address=(source, 0))
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


class Connection:
    """A connection of libnbd in this process, which reads and writes whole blocks."""

    def __init__(self, workspace, address, export, source="127.0.0.1"):
        self.socket = workspace.enter_context(connect_from(source, address))
        self.address, self.requests = address, {}
        self.handle = nbd.NBD()
        self.handle.set_export_name(export)
        self.handle.set_strict_mode(0)
        self.handle.connect_socket(os.dup(self.socket.fileno()))
        workspace.callback(self.lose)

    def start_write(self, byte, offset=0, length=BLOCK):
        """Returns the request, once all of it is sent."""
        request = self.handle.aio_pwrite(nbd.Buffer.from_bytearray(bytearray([byte]) * length), offset)
        self.requests[request] = Request(self.address)
        while self.handle.aio_get_direction() & nbd.AIO_DIRECTION_WRITE:
            self.handle.poll(-1)
        return request

    def is_answered(self, request):
        self.handle.poll(0)
        return self.handle.aio_command_completed(request)

    def finish(self, request):
        """Returns "ok", or the name of the error."""
        try:
            with self.requests.pop(request).awaited(is_write=True):
                while not self.handle.aio_command_completed(request):
                    self.handle.poll(-1)
        except nbd.Error as error:
            return error.errno
        return "ok"

    def write(self, byte, offset=0, length=BLOCK):
        return self.finish(self.start_write(byte, offset, length))

    def read(self, offset=0):
        return self.handle.pread(BLOCK, offset)[0]

    def disconnect(self):
        self.handle.shutdown()

    def lose(self):
        """Ends the connection without a disconnect request."""
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)


class Link:
    """Forwards connections to a gateway, from the address `source`. It can hold back what the clients send."""

    def __init__(self, workspace, gateway, source="127.0.0.1"):
        self.address, self.gateway, self.source = workspace.address(), gateway, source
        self.passes = threading.Event()
        self.passes.set()
        host, port = self.address.split(":")
        self.listener = workspace.enter_context(socket.create_server((host, int(port))))
        workspace.callback(self.listener.shutdown, socket.SHUT_RDWR)
        workspace.callback(self.release)
        threading.Thread(target=self._accept, daemon=True).start()

    def hold(self):
        self.passes.clear()

    def release(self):
        self.passes.set()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self.listener.accept()[0],), daemon=True).start()

    def _serve(self, client):
        with client, contextlib.suppress(OSError), connect_from(self.source, self.gateway) as server:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            replies = threading.Thread(target=self._forward, args=(server, client, lambda: None), daemon=True)
            replies.start()
            self._forward(client, server, self.passes.wait)
            replies.join()

    @staticmethod
    def _forward(source, target, wait):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                wait()
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_WR)
