"""Decides in which order suites start, and which of them run at the same time."""

from collections.abc import Collection, Mapping

from .table import Kind, Suite

# The suites of each queue start in their order.
QUEUES = (Kind.QUIET, Kind.ALONE, Kind.SHARED), (Kind.WAITING,), (Kind.BACKGROUND,)


def soak_order(suites: list[Suite], failures: Mapping[str, int]) -> list[Suite]:
    """Those that failed most often come first. Among equals, long shared suites do, so that pairs end together."""
    return sorted(suites, key=lambda suite: (-failures.get(suite.name, 0), suite.kind != Kind.SHARED, -suite.minutes))


def fits(suite: Suite, running: Collection[Suite], processors: int) -> bool:
    kinds = [each.kind for each in running]
    if Kind.QUIET in kinds:
        return False
    match suite.kind:
        case Kind.QUIET:
            return not kinds
        case Kind.ALONE:
            return Kind.ALONE not in kinds and Kind.SHARED not in kinds
        case Kind.SHARED:
            return Kind.ALONE not in kinds and kinds.count(Kind.SHARED) < processors
        case Kind.WAITING:
            return Kind.WAITING not in kinds
        case Kind.BACKGROUND:
            # The second one uses the processors while the first one links, or waits for its last seed.
            return kinds.count(Kind.BACKGROUND) < 2


def next_suite(waiting: list[Suite], running: Collection[Suite], processors: int) -> Suite | None:
    """The suite that may start now. One that waits for a build lets others pass. One that waits for room does not."""
    # Quiet suites go first, because later they would wait for hours of work in the background.
    if quiet := [suite for suite in waiting if suite.kind == Kind.QUIET]:
        waiting = [suite for suite in waiting if suite in quiet or any(suite.name in each.needs for each in quiet)]
    unfinished = {suite.name for suite in (*waiting, *running)}
    ready = [suite for suite in waiting if not suite.needs & unfinished]
    heads = (next((suite for suite in ready if suite.kind in queue), None) for queue in QUEUES)
    return next((suite for suite in heads if suite and fits(suite, running, processors)), None)
