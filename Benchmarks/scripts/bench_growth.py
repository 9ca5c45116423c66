#!/usr/bin/python3
"""The work of tools/bench growth commands."""

import argparse
import multiprocessing
import sys
from collections import Counter

from harness.cluster import Cluster
from harness.growth.comparison import Costs, degree, enlarged, excesses, measure
from harness.growth.counts import COUNTS
from harness.growth.scene import AXES, Scene, Sizes
from harness.growth.table import FULL, Row
from harness.processes import FAILURES, exit_on_signals
from harness.workspace import standalone_workspace

DEFAULT_SIZES = dict(zip(AXES, (1000, 100, 20, 20), strict=True))
ROWS = [step for step in FULL if isinstance(step, Row)]


def costs_at(sizes: Sizes) -> list[Counter[str]]:
    try:
        with standalone_workspace(command_timeout=600) as workspace:
            cluster = Cluster(workspace, monitors=1, is_encrypted=False)
            cluster.start()
            return list(measure(Scene(cluster, sizes), FULL).values())
    except FAILURES as failure:
        raise RuntimeError(f"at {sizes}: {failure}") from None


def cell(row: Row, axis: str, small: Costs, large: Costs) -> str:
    """The largest ratio of the counts that should stay the same. In brackets, that of the counts that may grow."""

    def largest(linear: bool) -> float:
        counts = [count for count in COUNTS if degree(row, axis, count) == linear]
        return max((large[row][count] / max(small[row][count], 1) for count in counts), default=0)

    return f"({largest(True):.1f})" if axis in row.linear else f"{largest(False):.1f}"


def main() -> None:
    parser = argparse.ArgumentParser(prog="tools/bench growth commands")
    for axis, size in DEFAULT_SIZES.items():
        parser.add_argument(f"--{axis}", type=int, default=size)
    sizes = vars(parser.parse_args())
    if min(sizes.values()) < 1:
        sys.exit("give sizes above 0")
    exit_on_signals()
    # The counts do not depend on load, and the clusters wait for the same full minutes.
    with multiprocessing.Pool(1 + len(AXES)) as workers:
        results = workers.map(costs_at, [sizes, *(enlarged(sizes, axis) for axis in AXES)])
    small, *others = (dict(zip(ROWS, result, strict=True)) for result in results)
    large = dict(zip(AXES, others, strict=True))
    print(f"| | {' | '.join(COUNTS)} | {' | '.join(f'{axis}: 10 × {sizes[axis]}' for axis in AXES)} |")
    print("|---" * (1 + len(COUNTS) + len(AXES)) + "|")
    for row in ROWS:
        cells = [*(str(small[row][count]) for count in COUNTS), *(cell(row, a, small, large[a]) for a in AXES)]
        print(f"| {row.name} | {' | '.join(cells)} |")
    if lines := [line for axis in AXES for line in excesses(small, large[axis], axis)]:
        sys.exit("\n".join(["These counts grow too much:", *lines]))


if __name__ == "__main__":
    main()
