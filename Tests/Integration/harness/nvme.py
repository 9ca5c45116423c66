"""A host for NVMe over TCP. It has no threads: it reads from a controller only while the caller waits for that one."""

import base64
import contextlib
import dataclasses
import enum
import functools
import hmac
import itertools
import re
import select
import socket
import struct
import uuid

from .connections import connect_from
from .processes import TIMEOUT, wait_until

DISCOVERY = "nqn.2014-08.org.nvmexpress.discovery"
SECTOR = 512
ALL_NAMESPACES = 0xFFFFFFFF

IC_REQUEST, IC_RESPONSE, TERMINATION, CAPSULE, RESPONSE, HOST_DATA, CONTROLLER_DATA, R2T = 0, 1, 3, 4, 5, 6, 7, 9
HEADER_DIGEST, DATA_DIGEST, LAST_PDU = 1, 2, 4
FLUSH, WRITE, READ, WRITE_ZEROES, DATASET_MANAGEMENT = 0, 1, 2, 8, 9
GET_LOG, IDENTIFY, ABORT, SET_FEATURES, GET_FEATURES, EVENT_REQUEST, KEEP_ALIVE, FABRICS = 2, 6, 8, 9, 10, 12, 24, 127
PROPERTY_SET, CONNECT, PROPERTY_GET = 0, 1, 4
CAP, VS, CC, CSTS = 0, 0x8, 0x14, 0x1C
CHANGED_NAMESPACES_LOG, ANA_LOG, DISCOVERY_LOG = 0x04, 0x0C, 0x70
CC_ENABLED, CC_SHUTDOWN = 0x460001, 0x4000


class Status(enum.IntEnum):
    """The type of a status in the high byte, and its code in the low byte."""

    SUCCESS = 0x000
    INVALID_OPCODE = 0x001
    INVALID_FIELD = 0x002
    INTERNAL_ERROR = 0x006
    INVALID_NAMESPACE = 0x00B
    SEQUENCE_ERROR = 0x00C
    INVALID_DATA_LENGTH = 0x00F
    ACCESS_DENIED = 0x286
    WRITE_PROTECTED = 0x020
    OUT_OF_RANGE = 0x080
    CAPACITY_EXCEEDED = 0x081
    TOO_MANY_EVENT_REQUESTS = 0x105
    INVALID_LOG_PAGE = 0x109
    INCOMPATIBLE_FORMAT = 0x180
    CONTROLLER_BUSY = 0x181
    INVALID_PARAMETERS = 0x182
    INVALID_HOST = 0x184
    ANA_TRANSITION = 0x303


class NVMeError(Exception):
    """`is_final` is the bit "do not retry"."""

    def __init__(self, field, result):
        self.status, self.is_final, self.result = field >> 1 & 0x7FF, bool(field >> 15), result
        name = next((each.name for each in Status if each == self.status), f"{self.status:#05x}")
        super().__init__(name if self.is_final else f"{name}, retry")


def retrying(action):
    """Repeats the action while its path is in transition, as Linux does."""

    def attempt():
        try:
            return [action()]
        except NVMeError as error:
            if error.status != Status.ANA_TRANSITION:
                raise
            return None

    return wait_until("the path accepts the command", attempt)[0]


def host_nqn(number):
    return f"nqn.2014-08.org.nvmexpress:uuid:{uuid.UUID(int=number, version=4)}"


class ConnectLine:
    """A command `nvme connect`."""

    def __init__(self, text):
        self.text = text
        self.address = f"{self._option('-a|--traddr')}:{self._option('-s|--trsvcid') or 4420}"
        self.subsystem, self.host = self._option("-n|--nqn"), self._option("-q|--hostnqn")

    def _option(self, names):
        found = re.search(rf" (?:{names})[ =](\S+)", self.text)
        return found and found[1].strip("'")


def connect_lines(output):
    return [ConnectLine(line) for line in re.findall(r"^\s*(nvme connect .*)", output, re.MULTILINE)]


CRC_TABLE = [functools.reduce(lambda crc, _: crc >> 1 ^ 0x82F63B78 * (crc & 1), range(8), byte) for byte in range(256)]


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = crc >> 8 ^ CRC_TABLE[crc & 0xFF ^ byte]
    return struct.pack("<I", crc ^ 0xFFFFFFFF)


def number(data, offset, length):
    return int.from_bytes(data[offset : offset + length], "little")


def text(data, offset, length):
    return bytes(data[offset : offset + length]).rstrip(b"\0 ").decode()


def command(opcode, nsid=0, *words):
    """The words begin with the tenth. A fabrics command has its type in the place of the namespace."""
    return struct.pack(f"<BBxxI32x{len(words)}I", opcode, 0x40, nsid, *words).ljust(64, b"\0")


def range_command(opcode, offset, length, flags=0, nsid=1):
    assert offset % SECTOR == length % SECTOR == 0
    high, low = divmod(offset // SECTOR, 1 << 32)
    return command(opcode, nsid, low, high, length // SECTOR - 1 | flags)


def tls_credentials(key, host, subsystem):
    """The identity and the secret of a connection, for a key with SHA-256 in the interchange format."""

    def derive(secret, label, context):
        fields = b"".join(bytes([len(each)]) + each.encode() for each in (f"tls13 {label}", context))
        return hmac.digest(hmac.digest(bytes(32), secret, "sha256"), b"\0\x20" + fields + b"\1", "sha256")

    _, transformation, encoded, _ = key.strip().split(":")
    configured = base64.b64decode(encoded)[:-4]
    retained = configured if transformation == "00" else derive(configured, "HostNQN", host)
    digest = base64.b64encode(hmac.digest(retained, f"{host} {subsystem} NVMe-over-Fabrics".encode(), "sha256"))
    return f"NVMe1R01 {host} {subsystem} {digest.decode()}", derive(retained, "nvme-tls-psk", f"01 {digest.decode()}")


def connect_with_tls(workspace, source, address, identity, secret):
    """Python's own TLS has no pre-shared keys."""
    ours, theirs = socket.socketpair()
    options = ("-quiet", "-no_ign_eof", "-nocommands", "-tls1_3", "-psk_identity", identity, "-psk", secret.hex())
    ends = ("-bind", f"{source}:0", "-connect", address)
    with theirs:
        workspace.spawn("tls", "openssl", "s_client", *options, *ends, stdin=theirs, stdout=theirs)
    return ours


@dataclasses.dataclass
class Request:
    outgoing: bytes
    length: int
    data: bytes = b""
    result: int = 0
    status_field: int | None = None

    @property
    def is_answered(self):
        return self.status_field is not None

    def checked(self):
        if self.status_field >> 1:
            raise NVMeError(self.status_field, self.result)
        assert len(self.data) == self.length
        return self


class Queue:
    """One connection. `tls` is a result of `tls_credentials`."""

    def __init__(self, workspace, address, source="127.0.0.1", digests=False, tls=None, host_id=None):
        self.host_id = host_id
        self.socket = connect_with_tls(workspace, source, address, *tls) if tls else connect_from(source, address)
        workspace.enter_context(self.socket).settimeout(TIMEOUT)
        self.digests, self.capsule_limit = digests, 8192
        self.requests, self._ids = {}, itertools.count()
        wanted = HEADER_DIGEST | DATA_DIGEST if digests else 0
        self.socket.sendall(struct.pack("<BBBBIHBB116x", IC_REQUEST, 0, 128, 0, 128, 0, 0, wanted))
        *fields, self.data_limit = struct.unpack("<BBBBIHBBI112x", self._read(128))
        assert fields == [IC_RESPONSE, 0, 128, 0, 128, 0, 0, wanted]

    def fileno(self):
        return self.socket.fileno()

    def _read(self, count):
        data = bytearray()
        while len(data) < count:
            if not (part := self.socket.recv(count - len(data))):
                raise ConnectionError("the controller has closed the connection")
            data += part
        return bytes(data)

    def _with_digest(self, part):
        return part + crc32c(part) if part and self.digests else part

    def send(self, kind, fields, data=b"", flags=0):
        if self.digests:
            flags |= HEADER_DIGEST | (DATA_DIGEST if data else 0)
        body, size = self._with_digest(bytes(data)), 8 + len(fields)
        start = size + 4 * self.digests
        header = struct.pack("<BBBBI", kind, flags, size, start if data else 0, start + len(body)) + fields
        self.socket.sendall(self._with_digest(header) + body)

    def start(self, entry, data=b"", length=0):
        """Sends a command that carries `data`, or that returns `length` bytes."""
        identifier = next(each % 0xFFFF for each in self._ids if each % 0xFFFF not in self.requests)
        inline = data if len(data) <= self.capsule_limit else b""
        entry = bytearray(entry)
        struct.pack_into("<H", entry, 2, identifier)
        struct.pack_into("<I3xB", entry, 32, len(data) or length, 0x01 if inline else 0x5A)
        self.requests[identifier] = Request(data, length)
        self.send(CAPSULE, entry, inline)
        return self.requests[identifier]

    def receive(self):
        """Handles one PDU."""
        pdu = self._read(8)
        kind, flags, size, start, total = struct.unpack("<BBBBI", pdu)
        pdu += self._read(total - 8)
        if kind == TERMINATION:
            raise ConnectionError(f"the controller has ended the connection with the error {number(pdu, 8, 2)}")
        assert size == 24 and bool(flags & HEADER_DIGEST) == self.digests
        assert pdu[: start or total] == self._with_digest(pdu[:size])
        if kind == RESPONSE:
            request = self.requests.pop(number(pdu, 20, 2))
            request.result, request.status_field = number(pdu, 8, 8), number(pdu, 22, 2)
            return
        identifier, tag, offset, length = struct.unpack_from("<HHII", pdu, 8)
        request, end = self.requests[identifier], offset + length
        if kind == CONTROLLER_DATA:
            data = pdu[start : start + length]
            assert offset == len(request.data) and pdu[start:] == self._with_digest(data)
            assert flags & ~HEADER_DIGEST == DATA_DIGEST * self.digests | LAST_PDU * (end == request.length)
            request.data += data
            return
        assert kind == R2T and end <= len(request.outgoing)
        for at in range(offset, end, self.data_limit):
            part = request.outgoing[at : min(end, at + self.data_limit)]
            fields = struct.pack("<HHII4x", identifier, tag, at, len(part))
            self.send(HOST_DATA, fields, part, LAST_PDU * (at + len(part) == end))

    def execute(self, entry, data=b"", length=0):
        request = self.start(entry, data, length)
        while not request.is_answered:
            self.receive()
        return request.checked()

    def connect(self, subsystem, host, queue=0, controller=0xFFFF, keep_alive=0, entries=32, record_format=0):
        """Returns the id of the controller."""
        host_id = (self.host_id or uuid.uuid5(uuid.NAMESPACE_OID, host)).bytes
        data = struct.pack("<16sH238x256s256s256x", host_id, controller, subsystem.encode(), host.encode())
        entry = command(FABRICS, CONNECT, queue << 16 | record_format, entries - 1, keep_alive)
        return self.execute(entry, data).result & 0xFFFF

    def close(self):
        self.socket.close()


class Controller:
    """An enabled controller. Offsets and lengths are in bytes. `events` has the log page of each event so far.

    While `rearms` is true, the host answers each event with a new Asynchronous Event Request.
    """

    def __init__(self, workspace, address, subsystem, host, queues=1, keep_alive=0, key=None, rearms=True, **options):
        """The options are those of `Queue`."""
        if key:
            options["tls"] = tls_credentials(key, host, subsystem)
        self.rearms, self.events, self.queues, self._event_request = rearms, [], [], None
        self.admin = Queue(workspace, address, **options)
        self.id = self.admin.connect(subsystem, host, keep_alive=keep_alive)
        self.admin.execute(command(FABRICS, PROPERTY_SET, 0, CC, CC_ENABLED))
        wait_until("the controller is ready", lambda: self.property(CSTS) & 1)
        if subsystem == DISCOVERY:
            return
        identity = self.identify(1)
        self.admin.execute(command(SET_FEATURES, 0, 0x07, max(queues - 1, 0) * 0x10001))
        entries = min(128, (self.property(CAP) & 0xFFFF) + 1)
        for index in range(queues):
            queue = Queue(workspace, address, **options)
            queue.connect(subsystem, host, index + 1, self.id, entries=entries)
            queue.capsule_limit = number(identity, 1792, 4) * 16 - 64
            self.queues.append(queue)
        self.enable_events()

    def enable_events(self):
        self.admin.execute(command(SET_FEATURES, 0, 0x0B, number(self.identify(1), 92, 4) & 0x80000900))
        self._event_request = self.admin.start(command(EVENT_REQUEST))

    def _handle_events(self):
        if self._event_request and self._event_request.is_answered:
            self.events.append(self._event_request.checked().result >> 16 & 0xFF)
            self._event_request = None
        if self.events and self.rearms and not self._event_request:
            self.log(self.events[-1], 4096 if self.events[-1] == CHANGED_NAMESPACES_LOG else 52)
            self._event_request = self.admin.start(command(EVENT_REQUEST))

    def poll(self, timeout=0):
        """Returns whether something has arrived."""
        self._handle_events()
        ready = select.select([*self.queues, self.admin], [], [], timeout)[0]
        if ready:
            ready[0].receive()
            self._handle_events()
        return bool(ready)

    def is_answered(self, request):
        while not request.is_answered and self.poll():
            pass
        return request.is_answered

    def finish(self, request):
        while not request.is_answered:
            assert self.poll(TIMEOUT), "the controller does not answer"
        return request.checked()

    def wait_for_event(self, page, count=1):
        self._handle_events()
        while self.events.count(page) < count:
            assert self.poll(TIMEOUT), "the controller reports no event"

    def execute(self, queue, entry, data=b"", length=0):
        return self.finish(queue.start(entry, data, length))

    def property(self, offset):
        return self.admin.execute(command(FABRICS, PROPERTY_GET, offset == CAP, offset)).result

    def identify(self, cns, nsid=0):
        return self.admin.execute(command(IDENTIFY, nsid, cns), length=4096).data

    def log(self, page, length, offset=0):
        high, low = divmod(length // 4 - 1, 1 << 16)
        return self.admin.execute(command(GET_LOG, ALL_NAMESPACES, low << 16 | page, high, offset), length=length).data

    def size(self):
        return number(self.identify(0, 1), 0, 8) * SECTOR

    def used(self):
        return number(self.identify(0, 1), 16, 8) * SECTOR

    def is_read_only(self):
        return bool(self.identify(0, 1)[99] & 1)

    def ana_state(self):
        return self.log(ANA_LOG, 52)[32]

    def read(self, offset, length):
        return self.execute(self.queues[-1], range_command(READ, offset, length), length=length).data

    def start_write(self, offset, data):
        return self.queues[0].start(range_command(WRITE, offset, len(data)), data)

    def write(self, offset, data):
        self.finish(self.start_write(offset, data))

    def zero(self, offset, length, deallocate=False):
        self.execute(self.queues[0], range_command(WRITE_ZEROES, offset, length, deallocate << 25))

    def discard(self, *ranges):
        data = b"".join(struct.pack("<4xIQ", length // SECTOR, offset // SECTOR) for offset, length in ranges)
        self.execute(self.queues[0], command(DATASET_MANAGEMENT, 1, len(ranges) - 1, 4), data)

    def flush(self):
        self.execute(self.queues[0], command(FLUSH, 1))

    def disconnect(self):
        """Like Linux, this closes the I/O queues before the shutdown."""
        for queue in self.queues:
            queue.close()
        self.admin.execute(command(FABRICS, PROPERTY_SET, 0, CC, CC_ENABLED | CC_SHUTDOWN))
        wait_until("the shutdown is complete", lambda: self.property(CSTS) & 0xC == 8)
        self.admin.close()

    def lose(self):
        """Ends the connections without a shutdown."""
        for queue in *self.queues, self.admin:
            queue.close()


class DiscoveryEntry:
    def __init__(self, data):
        self.subsystem, self.address = text(data, 256, 256), f"{text(data, 512, 256)}:{text(data, 32, 32)}"
        self.requirements, self.port_id, self.security = data[3], number(data, 4, 2), data[768]


def discover(workspace, address, host, **options):
    """The entries of the subsystems that have namespaces."""
    controller = Controller(workspace, address, DISCOVERY, host, **options)
    with contextlib.closing(controller.admin):
        count = number(controller.log(DISCOVERY_LOG, 1024), 8, 8)
        entries = [controller.log(DISCOVERY_LOG, 1024, 1024 * (index + 1)) for index in range(count)]
    return [DiscoveryEntry(entry) for entry in entries if entry[2] == 2]
