"""Health must name each fault for as long as it lasts, and must report nothing else."""

import contextlib
import re
import time

from ..health import REPORT_INTERVAL, wait_for_check
from ..truth import WAIT_LIMITS
from .findings import say

# Each detail of these checks is about the first OSD or host that it names.
BLAMING = {"OSD_DOWN", "OSD_SLOW", "OSD_DISK_FAILED", "MON_DOWN", "GATEWAY_DOWN"}
SUBJECT = re.compile(r"osd\.\d+|host\d|10\.77\.1\.\d")


class HealthWatch:
    def __init__(self, deployment, clients, findings):
        self.nacre, self.clients, self.findings = deployment.nacre, clients, findings
        self.systems = deployment.systems
        self.fault, self.bystanders, self.last = None, set(), {}

    @contextlib.contextmanager
    def expecting(self, fault):
        """The block must last until the cluster has healed."""
        others = [system for system in self.systems if system is not fault.system]
        self.bystanders = {name for each in others for name in (f"osd.{each.only_osd()}", each.name, each.address)}
        self.fault = fault
        try:
            yield
        finally:
            self.fault = None

    def require_symptom(self, seconds):
        wait_for_check(self.nacre, self.fault.symptom)
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            time.sleep(REPORT_INTERVAL)
            assert self.fault.symptom in self._checks(), "health has forgotten the fault"

    def check(self):
        start, fault, checks = time.time(), self.fault, self._checks()
        fault = fault or self.fault
        if checks.keys() != self.last.keys():
            say(f"health: {' '.join(checks) or 'OK'}")
        self.last = checks
        for name, details in checks.items():
            if not fault or not fault.explains(name, details):
                self.findings.add(f"{name} with the fault {fault}", details[:3])
            elif name in BLAMING and any(SUBJECT.search(line)[0] in self.bystanders for line in details):
                self.findings.add(f"{name} blames others for {fault}", details)
        for client in self.clients:
            if not checks and start - (client.waits_since or start) > WAIT_LIMITS[True]:
                self.findings.add("a client waits under HEALTH_OK", client.name)

    def _checks(self):
        checks = self.nacre.json("health", "detail")["checks"]
        return {name: [line["message"] for line in check["detail"]] for name, check in checks.items()}
