"""Questions for any NVMe target, so that the answers of two targets can be compared."""

import contextlib
import functools

from . import nvme
from .disks import MIB, random_bytes
from .nvme import Controller, NVMeError, Queue, command, number, range_command

SIZE = 16 * MIB

# Each field has an offset and a length. Names, counters and optional commands are left out.
CONTROLLER_FIELDS = {
    "CMIC": (76, 1), "MDTS": (77, 1), "VER": (80, 4), "OAES": (92, 4), "CTRATT": (96, 4), "CNTRLTYPE": (111, 1),
    "OACS": (256, 2), "AERL": (259, 1), "FRMW": (260, 1), "LPA": (261, 1), "KAS": (320, 2), "ANATT": (342, 1),
    "ANACAP": (343, 1), "SQES": (512, 1), "CQES": (513, 1), "MAXCMD": (514, 2), "NN": (516, 4), "ONCS": (520, 2),
    "FUSES": (522, 2), "VWC": (525, 1), "SGLS": (536, 4), "MNAN": (540, 4), "IOCCSZ": (1792, 4), "IORCSZ": (1796, 4),
    "ICDOFF": (1800, 2), "FCATT": (1802, 1), "MSDBD": (1803, 1),
}  # fmt: skip
DISCOVERY_FIELDS = {name: CONTROLLER_FIELDS[name] for name in ("OAES", "CNTRLTYPE", "LPA", "NN", "SGLS")}
NAMESPACE_FIELDS = {
    "NSZE": (0, 8), "NCAP": (8, 8), "NSFEAT": (24, 1), "NLBAF": (25, 1), "FLBAS": (26, 1), "DPS": (29, 1),
    "NMIC": (30, 1), "RESCAP": (31, 1), "DLFEAT": (33, 1), "ANAGRPID": (92, 4), "NSATTR": (99, 1), "LBAF0": (128, 4),
}  # fmt: skip
ENTRY_FIELDS = {
    "TRTYPE": (0, 1), "ADRFAM": (1, 1), "SUBTYPE": (2, 1), "TREQ": (3, 1), "CNTLID": (6, 2), "ASQSZ": (8, 2),
    "SECTYPE": (768, 1),
}  # fmt: skip
ANA_FIELDS = {"groups": (8, 2), "group": (16, 4), "namespaces": (20, 4), "state": (32, 1), "namespace": (48, 4)}

# A command, the data that it carries, and the length that it returns.
ADMIN_COMMANDS = {
    "unknown admin opcode": (command(0xC0),),
    "format": (command(0x80, 1),),
    "create queue": (command(0x05),),
    "keep alive": (command(nvme.KEEP_ALIVE),),
    "abort": (command(nvme.ABORT, 0, 0x770001),),
    "unknown fabrics command": (command(nvme.FABRICS, 0x70),),
    "get unknown property": (command(nvme.FABRICS, nvme.PROPERTY_GET, 0, 0x100),),
    "get half of CAP": (command(nvme.FABRICS, nvme.PROPERTY_GET, 0, nvme.CAP),),
    "set VS": (command(nvme.FABRICS, nvme.PROPERTY_SET, 0, nvme.VS, 1),),
    "identify unknown CNS": (command(nvme.IDENTIFY, 0, 0x7F), b"", 4096),
    "identify namespace 0": (command(nvme.IDENTIFY, 0, 0), b"", 4096),
    "identify namespace 5000": (command(nvme.IDENTIFY, 5000, 0), b"", 4096),
    "descriptors of namespace 5000": (command(nvme.IDENTIFY, 5000, 3), b"", 4096),
    "list after the last namespace": (command(nvme.IDENTIFY, nvme.ALL_NAMESPACES, 2), b"", 4096),
    "identify command set": (command(nvme.IDENTIFY, 0, 6), b"", 4096),
    "identify into a short buffer": (command(nvme.IDENTIFY, 0, 1), b"", 512),
    "log into a short buffer": (command(nvme.GET_LOG, nvme.ALL_NAMESPACES, 127 << 16 | 2), b"", 256),
    "get queues": (command(nvme.GET_FEATURES, 0, 0x07),),
    "get events": (command(nvme.GET_FEATURES, 0, 0x0B),),
    "get keep alive": (command(nvme.GET_FEATURES, 0, 0x0F),),
    "get unknown feature": (command(nvme.GET_FEATURES, 0, 0x70),),
    "set unknown feature": (command(nvme.SET_FEATURES, 0, 0x70),),
    "set unknown events": (command(nvme.SET_FEATURES, 0, 0x0B, 1 << 20),),
}
IO_COMMANDS = {
    "unknown I/O opcode": (command(0x7C, 1),),
    "compare": (range_command(0x05, 0, 512), bytes(512)),
    "reservation report": (command(0x0E, 1, 1023), b"", 4096),
    "flush": (command(nvme.FLUSH, 1),),
    "read namespace 0": (range_command(nvme.READ, 0, 512, nsid=0), b"", 512),
    "read namespace 2": (range_command(nvme.READ, 0, 512, nsid=2), b"", 512),
    "read the last block": (range_command(nvme.READ, SIZE - 512, 512), b"", 512),
    "read across the end": (range_command(nvme.READ, SIZE - 512, 1024), b"", 1024),
    "read into a short buffer": (range_command(nvme.READ, 0, 1024), b"", 512),
    "write after the end": (range_command(nvme.WRITE, SIZE, 512), bytes(512)),
    "write with too little data": (range_command(nvme.WRITE, 0, 1024), bytes(512)),
    "write with FUA": (range_command(nvme.WRITE, 0, 512, 1 << 30), bytes(512)),
    "zero after the end": (range_command(nvme.WRITE_ZEROES, SIZE, 512),),
    "hint without deallocation": (command(nvme.DATASET_MANAGEMENT, 1, 0, 1), bytes(16)),
    "discard with too few ranges": (command(nvme.DATASET_MANAGEMENT, 1, 1, 4), bytes(16)),
    "fused command": (b"\x02\x41" + range_command(nvme.READ, 0, 512)[2:], b"", 512),
    "command without SGL": (b"\x02\x00" + range_command(nvme.READ, 0, 512)[2:], b"", 512),
}
LOG_LENGTHS = {0x01: 64, 0x02: 512, 0x03: 512, 0x04: 4096, 0x05: 4096, 0x6F: 512, 0x70: 1024}


def outcome(action, *arguments, **options):
    try:
        action(*arguments, **options)
    except NVMeError as error:
        return str(error)
    except ConnectionError:
        return "closed"
    return "SUCCESS"


def fields(title, data, layout):
    return {f"{title} {name}": hex(number(data, *place)) for name, place in layout.items()}


def check_data(controller):
    for length in 512, 16384, 16896, MIB:
        data = random_bytes(length, length)
        nvme.retrying(functools.partial(controller.write, 512, data))
        assert controller.read(512, length) == data
    controller.zero(1024, 512)
    assert controller.read(512, 1536) == data[:512] + bytes(512) + data[1024:1536]
    controller.discard((0, 4 * MIB), (8 * MIB, 4 * MIB))
    assert controller.read(0, 4096) == bytes(4096)


def connect_answers(new_queue, subsystem, host, controller):
    changes = {
        "to an unknown subsystem": {"subsystem": "nqn.2020-01.org.example:none"},
        "as an unknown host": {"host": nvme.host_nqn(999)},
        "with another format": {"record_format": 1},
        "with a static controller": {"controller": 7},
        "with one entry": {"entries": 1},
        "a queue of an unknown controller": {"queue": 2, "controller": 0x7777},
        "a queue of another host": {"queue": 2, "controller": controller, "host": nvme.host_nqn(999)},
        "a queue beyond the last": {"queue": 1000, "controller": controller},
        "a queue twice": {"queue": 1, "controller": controller},
    }
    for name, change in changes.items():
        with contextlib.closing(new_queue()) as queue:
            yield f"connect {name}", outcome(queue.connect, **{"subsystem": subsystem, "host": host} | change)
    with contextlib.closing(new_queue()) as queue:
        yield "identify before Connect", outcome(queue.execute, command(nvme.IDENTIFY, 0, 1), length=4096)
    with contextlib.closing(new_queue()) as queue:
        queue.connect(subsystem, host)
        yield "identify while disabled", outcome(queue.execute, command(nvme.IDENTIFY, 0, 1), length=4096)


def answers(workspace, address, subsystem, host):
    """The subsystem must have one namespace of `SIZE` bytes, and be the host's only one."""
    controller = Controller(workspace, address, subsystem, host, queues=2, digests=True)
    check_data(controller)
    found = {"CAP": hex(controller.property(nvme.CAP)), "namespaces": controller.identify(2)[:8].hex()}
    found |= fields("controller", controller.identify(1), CONTROLLER_FIELDS)
    found |= fields("namespace", controller.identify(0, 1), NAMESPACE_FIELDS)
    found |= fields("ANA", controller.log(nvme.ANA_LOG, 52), ANA_FIELDS)
    found |= {f"log {page:#04x}": outcome(controller.log, page, length) for page, length in LOG_LENGTHS.items()}
    for queue, commands in (controller.queues[0], IO_COMMANDS), (controller.admin, ADMIN_COMMANDS):
        found |= {name: outcome(controller.execute, queue, *arguments) for name, arguments in commands.items()}
    found |= connect_answers(lambda: Queue(workspace, address), subsystem, host, controller.id)
    controller.disconnect()

    discovery = Controller(workspace, address, nvme.DISCOVERY, host)
    count = number(discovery.log(nvme.DISCOVERY_LOG, 1024), 8, 8)
    found |= fields("discovery", discovery.identify(1), DISCOVERY_FIELDS)
    found |= fields("entry", discovery.log(nvme.DISCOVERY_LOG, 1024, 1024 * count), ENTRY_FIELDS)
    found["namespace of discovery"] = outcome(discovery.identify, 0, 1)
    found["health of discovery"] = outcome(discovery.log, 2, 512)
    discovery.disconnect()
    assert {entry.subsystem for entry in nvme.discover(workspace, address, host)} == {subsystem}
    return found
