"""Runs the table, and compares the costs at two sizes."""

from collections import Counter
from functools import partial

from .counts import COUNTS, OMAP_KEYS, REQUESTS
from .scene import SNAPSHOTS, Scene, Sizes
from .table import Row, Work

FACTOR = 10
LIMIT = 1.5
# Small counts vary with the PGs into which the objects fall. Services poll for a few seconds more or less.
SLACK, POLLING_SLACK = 4, 100

Costs = dict[Row, Counter[str]]


def enlarged(sizes: Sizes, axis: str) -> Sizes:
    return sizes | {axis: FACTOR * sizes[axis]}


def measure(scene: Scene, steps: list[Row | Work]) -> Costs:
    def run(work: Work) -> None:
        scene.run(work) if isinstance(work, str) else work(scene)

    costs: Costs = {}
    totals: Counter[str] | None = None
    for step in steps:
        if isinstance(step, Row):
            costs[step], totals = scene.meter.measure(partial(run, step.work), totals or scene.meter.totals())
        else:
            run(step)
            totals = None
    return costs


def degree(row: Row, axis: str, count: str) -> int:
    """0 for a constant, 1 for a linear count. Each step reads the image's header, which has a key for each snapshot."""
    return (axis in row.linear) + ((axis, count) == (SNAPSHOTS, OMAP_KEYS))


def excesses(small: Costs, large: Costs, axis: str) -> list[str]:
    """A line for each count that grows more than it may."""
    lines = []
    for row in small:
        for count in COUNTS:
            limit = LIMIT * FACTOR ** degree(row, axis, count)
            slack = POLLING_SLACK if row.polls and count in (REQUESTS, OMAP_KEYS) else SLACK
            if large[row][count] > limit * small[row][count] + slack:
                lines.append(f"{row.name}: {small[row][count]} and {large[row][count]} {count} along the {axis}")
    return lines
