"""csi-sanity, against the controller and the node in an emulated machine. CSI_PROGRAMS names its directory."""

import json
import os
import re
from pathlib import Path

import pytest
from harness.csi_node import guest_node
from harness.disks import MIB
from harness.guest import GUEST_TIMEOUT
from harness.workspace import TOP

pytestmark = [pytest.mark.soak("csi-sanity"), pytest.mark.timeout(GUEST_TIMEOUT)]
LEFT_OUT = re.findall(r"^case (.*?)  ", (TOP / "Tests/Conformance/lists/csi-sanity.txt").read_text(), re.MULTILINE)


@pytest.mark.parametrize("access", ["mount", "block"])
def test_csi_sanity_passes(access):
    if not os.environ.get("CSI_PROGRAMS"):
        pytest.skip("CSI_PROGRAMS names no directory with csi-sanity")
    with guest_node(Path(os.environ["CSI_PROGRAMS"], "csi-sanity").resolve()) as node:
        node.sh(f"""
            echo 'rbd_qos_iops_limit: "5000"' >/run/limits.yaml
            csi-sanity --csi.endpoint /run/node.sock --csi.controllerendpoint /run/controller.sock \
                --csi.mountdir /kubelet/pod --csi.stagingdir /kubelet/stage --csi.testvolumeaccesstype {access} \
                --csi.testvolumesize {64 * MIB} --csi.testvolumemutableparameters /run/limits.yaml \
                --ginkgo.seed 1 --ginkgo.no-color --ginkgo.json-report /run/report.json \
                --ginkgo.skip '{"|".join(LEFT_OUT)}'
        """)
        cases = [
            case
            for case in json.loads(node.sh("cat /run/report.json"))[0]["SpecReports"]
            if case["LeafNodeType"] == "It"
        ]
        others = [" ".join([*c["ContainerHierarchyTexts"], c["LeafNodeText"]]) for c in cases if c["State"] != "passed"]
        print(f"{len(cases) - len(others)} of {len(cases)} cases have passed")
        assert [name for name in others if not any(part in name for part in LEFT_OUT)] == []
        assert [part for part in LEFT_OUT if not any(part in name for name in others)] == []
        node.assert_clean()
        assert node.rbd.json("ls") == node.rbd.json("trash", "ls") == []
