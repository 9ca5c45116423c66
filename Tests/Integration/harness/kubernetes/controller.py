"""The containers of the controller's pod, as native processes. Under emulation, sidecars miss deadlines of a second."""

import base64
import json

from ..commands import Command
from .control_plane import wait

NAMESPACE = "nacre-csi"


class NativeController:
    """They get the arguments, the secret and the service account of the manifest, which must have been applied."""

    def __init__(self, api):
        self._api, self._workspace = api, api.workspace
        self._kubectl = api.kubectl.extended("-n", NAMESPACE)
        self._pod = api.get("deployment/controller", "-n", NAMESPACE)["spec"]["template"]["spec"]
        self._driver, *self._sidecars = self._pod["containers"]
        self.processes = []
        # Nodes have no images of the sidecars.
        patch = {"spec": {"template": {"spec": {"containers": [self._driver]}}}}
        self._kubectl("patch", "deployment/controller", "--type=merge", "-p", json.dumps(patch))

    def replace_pod(self, nacre, programs):
        """The driver must first have served in its real container."""
        wait("the controller serves in its pod", lambda: "ready csi" in self._kubectl("logs", "deployment/controller"))
        self._api.delete("deployment/controller", "-n", NAMESPACE, "--cascade=foreground")
        for name, content in self._api.get("secret/cluster", "-n", NAMESPACE)["data"].items():
            (self._workspace / name).touch(0o600)
            (self._workspace / name).write_bytes(base64.b64decode(content))
        token = self._kubectl("create", "token", self._pod["serviceAccountName"], "--duration=24h").strip()
        (self._workspace / "token").write_text(token)
        (self._workspace / "ca.crt").write_text(self._api.certificate.read_text())
        server = ("env", f"KUBERNETES_SERVICE_HOST={self._api.host.address}", "KUBERNETES_SERVICE_PORT=443")
        files = ("--conf=nacre.conf", "--keyring=keyring", f"--service-account={self._workspace.path}")
        self._spawn(self._driver, nacre, *files, prefix=server).wait_for_output("^ready")

        (self._workspace / "sidecars.conf").write_text(self._api.configuration(token, self._api.certificate))
        for sidecar in self._sidecars:
            name, version = sidecar["image"].rpartition("/")[2].split(":")
            assert Command(self._workspace, programs / name)("--version").split()[-1] == version
            options = ("--kubeconfig=sidecars.conf", f"--leader-election-namespace={NAMESPACE}")
            self._spawn(sidecar, programs / name, *options).wait_for_output("acquired lease")

    def _spawn(self, container, program, *options, prefix=()):
        arguments = (word.replace("=/csi/", f"={self._workspace.path}/") for word in container["args"])
        self.processes.append(self._api.host.run.spawn(container["name"], *prefix, program, *arguments, *options))
        return self.processes[-1]
