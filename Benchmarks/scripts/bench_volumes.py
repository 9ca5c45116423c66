"""Measures the CSI controller's calls with few and with many volumes; the work of tools/bench volumes."""

import argparse
import sys
import time
from typing import Any

from comparison import Results, log, print_table
from harness.cluster import Cluster
from harness.csi import Driver
from harness.csi_client import capability
from harness.processes import FAILURES, exit_on_signals
from harness.workspace import standalone_workspace

FEW_SIBLINGS = 20


def measure(controller: Driver, count: int) -> dict[str, float]:
    """The milliseconds for each volume, by call."""
    times: dict[str, float] = {}

    def call(method: str, row: str = "", **fields: Any) -> Any:
        start = time.monotonic()
        reply = controller.call(method, **fields)
        times[row or method] = times.get(row or method, 0) + (time.monotonic() - start) * 1000 / count
        return reply

    replies = [call("CreateVolume", name=f"pvc-{n}", volume_capabilities=[capability()]) for n in range(count)]
    volumes = [reply["volume"]["volume_id"] for reply in replies]
    for volume in volumes:
        call("ControllerPublishVolume", volume_id=volume, node_id="node", volume_capability=capability())
    for method in ("ControllerUnpublishVolume", "DeleteVolume"):
        for volume in volumes:
            call(method, volume_id=volume)
    times["together"] = sum(times.values())

    request: dict[str, Any] = {"volume_capabilities": [capability()], "capacity_range": {"required_bytes": 1 << 30}}
    source = controller.call("CreateVolume", name="source", **request)["volume"]["volume_id"]
    request["volume_content_source"] = {"volume": {"volume_id": source}}
    for reply in [call("CreateVolume", "a clone is created", name=f"clone-{n}", **request) for n in range(count)]:
        call("DeleteVolume", "a clone is deleted", volume_id=reply["volume"]["volume_id"])
    controller.call("DeleteVolume", volume_id=source)
    return times


def measure_siblings(controller: Driver, counts: tuple[int, int]) -> Results:
    """The milliseconds that one more clone takes beside so many others. Each count has its own pool."""

    def create(pool: str, name: str, source: str = "") -> str:
        fields = {"volume_content_source": {"volume": {"volume_id": source}}} if source else {}
        request = {"volume_capabilities": [capability()], "parameters": {"pool": pool}, **fields}
        return str(controller.call("CreateVolume", name=f"{pool}-{name}", **request)["volume"]["volume_id"])

    sources = {}
    for count in counts:
        pool = f"beside{count}"
        controller.cluster.create_pool(pool)
        sources[count] = create(pool, "source")
        for number in range(count):
            create(pool, str(number), sources[count])
        assert len(controller.cluster.rbd.json("snap", "ls", "--all", f"{pool}/{pool}-source")) == 1
    results: Results = {"a clone is created": {}, "a clone is deleted": {}}
    for _ in range(51):
        for count in counts:
            start = time.monotonic()
            clone = create(f"beside{count}", "one-more", sources[count])
            middle = time.monotonic()
            controller.call("DeleteVolume", volume_id=clone)
            for row, seconds in zip(results.values(), (middle - start, time.monotonic() - middle), strict=True):
                row.setdefault(f"ms beside {count}", []).append(1000 * seconds)
    return results


def main() -> None:
    parser = argparse.ArgumentParser("tools/bench volumes")
    parser.add_argument("--volumes", type=int, default=100)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--siblings", type=int)
    args = parser.parse_args()
    if min(args.volumes, args.rounds) < 1:
        sys.exit("--volumes and --rounds: give whole numbers above 0")
    if args.siblings is not None and args.siblings <= FEW_SIBLINGS:
        sys.exit(f"--siblings: give a whole number above {FEW_SIBLINGS}")
    exit_on_signals()
    counts = (args.volumes, 10 * args.volumes)
    columns = [*(f"ms each of {count}" for count in counts), "ratio"]
    results: Results = {}
    try:
        with standalone_workspace() as workspace:
            cluster = Cluster(workspace, monitors=1, is_encrypted=False)
            cluster.start()
            controller = Driver(workspace, cluster, "controller", "--pool", "rbd")
            if args.siblings:
                results = measure_siblings(controller, (FEW_SIBLINGS, args.siblings))
                print_table(list(results["a clone is deleted"]), results)
                return
            # The first calls wait for the PGs, and for connections.
            measure(controller, 20)
            for number in range(args.rounds):
                log(f"round {number + 1}")
                few, many = (measure(controller, count) for count in counts)
                for row in few:
                    for column, value in zip(columns, (few[row], many[row], many[row] / few[row]), strict=True):
                        results.setdefault(row, {}).setdefault(column, []).append(value)
    except FAILURES as failure:
        sys.exit(f"FAILED: {failure}")
    print_table(columns, results)


if __name__ == "__main__":
    main()
