"""A cluster of Nacre, and a Kubernetes that uses it."""

import contextlib
import functools
import os
from pathlib import Path

from ..commands import Command
from ..hosts import Hosts
from .control_plane import ControlPlane, wait
from .controller import NativeController
from .images import Images
from .node import Node


class Site:
    """`api` is on host1, and `storage` is host2. The nodes host3 and host4 boot when they are first used."""

    def __init__(self, workspace, package, programs):
        self.workspace, self._package = workspace, package
        self._nodes = []
        self._sidecars = Path(os.environ["CSI_PROGRAMS"])
        self.images = Images(workspace, package)
        self._hosts = Hosts(workspace, 2)
        master, self.storage = self._hosts
        Command(workspace, "dpkg-deb", "--extract")(package, "installed")
        self.storage.program = workspace / "installed/usr/bin/nacre"
        self.storage.up("--mon-listen", self.storage.address, "--busy-poll", 0)
        self.rbd = self.storage.nacre.extended("rbd")
        self.api = ControlPlane(workspace, master, programs, ("host3", "host4"))
        self.api.add_snapshot_controller(self._sidecars)
        path = {"PATH": f"{self.storage.program.parent}:{programs}:{os.environ['PATH']}"}
        environment = path | self.storage.nacre.env | self.api.environment
        self.shell = Command(workspace, *self.storage.run.words, "bash", "-o", "pipefail", "-c", env=environment)

    def install(self, command):
        """Applies the manifest, and then again, as an upgrade does."""
        self.shell(command)
        self.shell(command)
        self.controller = NativeController(self.api)
        self.wait_for_plugin(self.first)
        self.controller.replace_pod(self.storage.program, self._sidecars)

    @functools.cached_property
    def first(self):
        return self._add_node(3)

    @functools.cached_property
    def second(self):
        return self._add_node(4)

    def _add_node(self, number):
        node = Node(self.api, self._hosts, number, self._package, self.images.path)
        self._nodes.append(node)
        node.start()
        return node

    def cut_power(self, node):
        """The node does not return."""
        node.cut_power()
        self._nodes.remove(node)

    def wait_for_plugin(self, node):
        """Returns the driver's pod on the node, once all its containers run and the kubelet knows it."""
        selection = ("pods", "-n", "nacre-csi", "-l", "app=node", f"--field-selector=spec.nodeName={node.name}")
        (pod,) = wait("the node has one pod", lambda: len(pods := self.api.items(*selection)) == 1 and pods)
        name = f"pod/{pod['metadata']['name']}"
        self.api.wait_for(name, '.status.conditions[?(@.type=="Ready")].status', "True", "-n", "nacre-csi")
        self.api.wait_for(f"csinode/{node.name}", ".spec.drivers[*].name", "csi.nacre")
        return name

    def image_of(self, claim):
        self.api.wait_for(f"pvc/{claim}", ".status.phase", "Bound")
        return self.api.get(f"pvc/{claim}")["spec"]["volumeName"]

    def run_in(self, pod, script):
        self.api.wait_for(f"pod/{pod}", ".status.phase", "Running")
        return self.api.kubectl("exec", pod, "--", "sh", "-ec", script)

    def remove_workloads(self):
        """Nothing may be left of their volumes."""
        self.api.delete("replicasets", "--all")
        self.api.delete("pods", "--all", "--grace-period=1")
        self.api.delete("pvc,volumesnapshots", "--all")
        wait("the volumes are gone", lambda: not self.api.items("pv,volumeattachments,volumesnapshotcontents"))
        wait("the images are gone", lambda: not self.rbd("ls") and not self.rbd("trash", "ls", "--all"))
        for node in self._nodes:
            node.wait_until_without_devices()

    def save_logs(self):
        (self.workspace.logs / "events.log").write_text(self.api.kubectl.attempt("get", "events", "-A").stdout)
        for node in self._nodes:
            # It may have failed to boot.
            with contextlib.suppress(AttributeError, OSError, ValueError):
                node.save_logs()
