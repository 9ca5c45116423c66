"""The CSI driver in an emulated machine, without Kubernetes. The cluster and the gateway run outside."""

import contextlib
import itertools
import re
import shutil
import socket

from .commands import Command
from .csi_client import CSIClient, CSIError, capability
from .disks import MIB
from .guest import GUEST_TIMEOUT, GuestSystem, run_in_shell
from .hosts import Hosts
from .processes import CommandError, wait_until
from .workspace import NACRE, Workspace

GATEWAY_PORT = 10810
GATEWAY = f"10.0.2.2:{GATEWAY_PORT}"
# On the loopback of the host's network namespace, and in the guest.
PORTS = {"shell": 7000, "controller": 7001, "node": 7002}
OPTIONS = {"controller": "--pool rbd", "node": f"--node-id guest --gateway {GATEWAY}"}
KERNEL_FAULTS = r"WARNING:|BUG:|Oops|Corruption|EXT4-fs error|I/O error"

# The mounts in /kubelet propagate to /peer in another namespace, as they do from a container to its host.
SCRIPT = f"""
ip route add default via 10.0.2.2
mkdir -p /run /kubelet /override
mount -t tmpfs kubelet /kubelet
mount --make-shared /kubelet
unshare -m --propagation slave sleep 86400 &
ln -s /proc/$!/root/kubelet /peer
export PATH=/override:$PATH
nacre rbd device keep --wait &
socat TCP-LISTEN:{PORTS["controller"]},fork,nodelay UNIX:/run/controller.sock &
socat TCP-LISTEN:{PORTS["node"]},fork,nodelay UNIX:/run/node.sock &
socat -t {GUEST_TIMEOUT} TCP-LISTEN:{PORTS["shell"]},fork EXEC:sh,stderr &
until [ "$(netstat -ltn | grep -c LISTEN)" = {len(PORTS)} ]; do sleep 0.1; done
echo "guest: listens"
wait
"""


class GuestNode:
    """`clients` has connections to the "controller" and the "node". `programs` are added to the guest."""

    def __init__(self, workspace, host, programs):
        self.workspace, self.host = workspace, host
        self.rbd = host.nacre.extended("rbd")
        self.clients = {}
        host.up("--mon-listen", host.address, "--osds", 3)
        self.start_gateway()
        forwards = "".join(f",hostfwd=tcp:127.0.0.1:{port}-:{port}" for port in PORTS.values())
        self._system(programs).boot(host.run, "guest", SCRIPT, network=forwards).wait_for("listens")
        for name, port in PORTS.items():
            ends = (f"UNIX-LISTEN:{workspace / name},fork", f"TCP:127.0.0.1:{port},nodelay")
            host.run.spawn(f"relay-{name}", "socat", "-d", "-d", *ends).wait_for_output("listening on")
        for service in OPTIONS:
            self.start(service)

    def _system(self, programs):
        system = GuestSystem(self.workspace)
        Command(self.workspace, "strip")("-o", self.workspace / "nacre", NACRE)
        for program in (self.workspace / "nacre", "socat", "/sbin/mkfs.xfs", "/usr/sbin/xfs_growfs", *programs):
            system.add_program(program)
        for library in ("libssl.so.3", "libnghttp2.so.14"):
            system.add_library(library)
        settings = system.files / "etc/nacre"
        settings.mkdir(parents=True)
        shutil.copy(self.host.path / "cluster.conf", settings / "nacre.conf")
        rights = ("mon", "profile rbd", "osd", "profile rbd pool=rbd")
        (settings / "keyring").write_text(self.host.nacre("auth", "get-or-create", "client.csi", *rights))
        (settings / "keyring").chmod(0o600)
        return system

    def start_gateway(self):
        options = ("--listen", f"127.0.0.1:{GATEWAY_PORT}", "--metrics-listen", "none")
        self.gateway = self.host.nacre.spawn("nbd", "nbd", *options)
        self.gateway.wait_for_output("^ready")

    def start(self, service):
        self.sh(f"""
            : >/run/{service}.log
            nacre csi {service} --socket /run/{service}.sock --id csi {OPTIONS[service]} >>/run/{service}.log 2>&1 &
            echo $! >/run/{service}.pid
            until grep -q ^ready /run/{service}.log; do
                kill -0 $! || {{ cat /run/{service}.log; exit 1; }}
                sleep 0.2
            done
        """)
        self.clients[service] = CSIClient(self.workspace / service)
        self.workspace.callback(self.clients[service].close)

    def replace_driver(self):
        """Kills the node's driver, but not its children, and starts another."""
        self.sh("pid=$(cat /run/node.pid); kill -9 $pid; while [ -e /proc/$pid ]; do sleep 0.1; done")
        self.start("node")

    def sh(self, script):
        """Runs a script in the guest, requires success, and returns its output."""
        __tracebackhide__ = True
        with socket.socket(socket.AF_UNIX) as shell:
            shell.connect(str(self.workspace / "shell"))
            return run_in_shell(shell, script)

    def fails(self, script):
        """Requires a failure, and returns the output."""
        return self.sh(f"if ({script}); then exit 1; fi")

    def call(self, method, **fields):
        __tracebackhide__ = True
        return self.clients["node" if method.startswith("Node") else "controller"].call(method, **fields)

    def devices(self):
        return re.findall(r"nbd\d+", self.sh("echo /sys/block/nbd*/pid"))

    def kernel_log(self):
        """The messages since the last call."""
        return self.sh("dmesg -c")

    def load_xfs(self):
        self.sh("[ -e /sys/fs/xfs ] || insmod /lib/modules/xfs.ko")

    def leftovers(self):
        return self.devices() + re.findall(r"/kubelet/\S+", self.sh("cat /proc/mounts"))

    def assert_clean(self, earlier=()):
        """`earlier` are the leftovers of tests that have failed."""
        log = self.kernel_log()
        assert set(self.leftovers()) <= set(earlier)
        assert not re.search(KERNEL_FAULTS, log), log


@contextlib.contextmanager
def guest_node(*programs):
    with Workspace() as workspace:
        hosts = Hosts(workspace, 1)
        node = GuestNode(workspace, hosts[0], programs)
        node.kernel_log()
        yield node
        hosts.stop()


class Volume:
    """A new volume, attached to the guest. The methods send the calls of the kubelet and the sidecars."""

    _numbers = itertools.count()

    def __init__(self, node, prefix, kind="ext4", size=320 * MIB, mode="SINGLE_NODE_MULTI_WRITER", **fields):
        name = f"{prefix}-{next(self._numbers)}"
        self.node, self.name, self.capability = node, name, capability(kind, mode)
        self.staging, self.path = f"/kubelet/{name}/stage", f"/kubelet/{name}/pod"
        fields |= {"capacity_range": {"required_bytes": size}, "volume_capabilities": [self.capability]}
        created = node.call("CreateVolume", name=name, **fields)["volume"]
        self.id, self.attributes = created["volume_id"], created["volume_context"]
        node.sh(f"mkdir -p '{self.staging}'")
        if kind == "xfs":
            node.load_xfs()
        self.attach()

    def call(self, method, **fields):
        """Repeats the call while the driver asks for that, as Kubernetes does."""

        def attempt():
            try:
                return [self.node.call(method, volume_id=self.id, **fields)]
            except CSIError as error:
                if error.code in ("UNAVAILABLE", "ABORTED") or "end the processes" in error.message:
                    raise CommandError(error) from None
                raise

        return wait_until(f"{method} has a final result", attempt)[0]

    def attach(self):
        answer = self.call("ControllerPublishVolume", node_id="guest", volume_capability=self.capability)
        self.context = answer["publish_context"]

    def detach(self):
        self.call("ControllerUnpublishVolume", node_id="guest")

    @property
    def stage_fields(self):
        return {
            "staging_target_path": self.staging,
            "volume_capability": self.capability,
            "publish_context": self.context,
            "volume_context": self.attributes,
        }

    def stage(self):
        self.call("NodeStageVolume", **self.stage_fields)

    def unstage(self):
        self.call("NodeUnstageVolume", staging_target_path=self.staging)

    def publish(self, path=None, readonly=False):
        self.call("NodePublishVolume", target_path=path or self.path, readonly=readonly, **self.stage_fields)

    def unpublish(self, path=None):
        self.call("NodeUnpublishVolume", target_path=path or self.path)

    def set_up(self):
        self.stage()
        self.publish()
        return self

    def tear_down(self):
        self.unpublish()
        self.unstage()

    def grow(self, size):
        wanted = {"required_bytes": size}
        self.call("ControllerExpandVolume", capacity_range=wanted)
        assert self.call("NodeExpandVolume", volume_path=self.path, capacity_range=wanted)["capacity_bytes"] == size

    def usage(self, unit="BYTES"):
        """On a busy machine, the file system may not answer in time."""

        def answer():
            stats = self.call("NodeGetVolumeStats", volume_path=self.path)
            return not stats["volume_condition"]["abnormal"] and stats["usage"]

        return next(entry for entry in wait_until("the volume is normal", answer) if entry["unit"] == unit)

    def wait_for_condition(self, text):
        def has_condition():
            stats = self.call("NodeGetVolumeStats", volume_path=self.path)
            assert stats["usage"]
            return stats["volume_condition"]["abnormal"] and text in stats["volume_condition"]["message"]

        wait_until(f"the condition says '{text}'", has_condition)
