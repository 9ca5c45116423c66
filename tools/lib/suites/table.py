"""Reads tools/suites, and chooses suites from it."""

from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

TOP = Path(__file__).resolve().parents[3]
TABLE = TOP / "tools/suites"
# All other areas use these, so each suite that tests an area also tests them.
FOUNDATIONS = frozenset({"Base", "Cluster"})
# Each part of the long tests takes about as long as a slice.
LONG_PARTS = 6
# CI and areas leave this build out, and with it the suites that need it. Their optimised build has the same checks.
DEBUG_BUILD = "debug-build"


class Tier(StrEnum):
    BUILD = "build"
    QUICK = "quick"
    CORE = "core"
    LONG = "long"
    SLICE = "slice"
    SOAK = "soak"


class Kind(StrEnum):
    QUIET = "quiet"
    ALONE = "alone"
    SHARED = "shared"
    WAITING = "waiting"
    BACKGROUND = "background"


@dataclass(frozen=True)
class Suite:
    name: str
    tier: Tier
    kind: Kind
    minutes: int
    areas: frozenset[str]
    # The builds that its line names.
    uses: frozenset[str]
    # These, and the builds that they need.
    needs: frozenset[str]
    command: str


def all_areas() -> frozenset[str]:
    return frozenset(path.name for path in (TOP / "Sources").iterdir() if path.is_dir())


def parse_areas(text: str) -> frozenset[str]:
    if text in ("*", "-"):
        return all_areas() if text == "*" else frozenset()
    areas = frozenset(text.split(","))
    if unknown := areas - all_areas():
        raise ValueError(f"Sources has no area {min(unknown)}")
    return areas | FOUNDATIONS


def parse_needs(text: str, above: list[Suite]) -> tuple[frozenset[str], frozenset[str]]:
    builds = {suite.name: suite for suite in above if suite.tier == Tier.BUILD}
    names = frozenset() if text == "-" else frozenset(f"{word}-build" for word in text.split(","))
    if unknown := names - builds.keys():
        raise ValueError(f"no line above defines {min(unknown)}")
    return names, names.union(*(builds[name].needs for name in names))


def parse(text: str) -> list[Suite]:
    suites: list[Suite] = []
    for number, line in enumerate(text.splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue
        try:
            name, tier, kind, minutes, areas, needs, command = line.split(maxsplit=6)
            if any(suite.name == name for suite in suites):
                raise ValueError(f"{name} is defined twice")
            builds = parse_needs(needs, suites)
            suites.append(Suite(name, Tier(tier), Kind(kind), int(minutes), parse_areas(areas), *builds, command))
        except ValueError as error:
            raise ValueError(f"tools/suites, line {number}: {error}") from None
    return suites


def load() -> list[Suite]:
    return parse(TABLE.read_text())


def of_tier(suites: list[Suite], tier: Tier) -> list[Suite]:
    return [suite for suite in suites if suite.tier == tier]


def long_part(suites: list[Suite], commit: str) -> int:
    """The part of the long tests that a commit runs, from 1 on. It is 0 if the commit runs a slice instead."""
    slices = len(of_tier(suites, Tier.SLICE))
    return max(0, int(commit, 16) % (slices + LONG_PARTS) + 1 - slices)


def of_commit(suites: list[Suite], commit: str) -> list[Suite]:
    """What CI runs for a commit: the core, and either one slice or one part of the long suites."""
    slices, long = of_tier(suites, Tier.SLICE), of_tier(suites, Tier.LONG)
    part = long_part(suites, commit)
    chosen = long[part - 1 :: LONG_PARTS] if part else [slices[int(commit, 16) % (len(slices) + LONG_PARTS)]]
    always = [suite for suite in suites if suite.tier in (Tier.QUICK, Tier.CORE) and DEBUG_BUILD not in suite.needs]
    return [suite for suite in suites if suite in always or suite in chosen]


def by_names(suites: list[Suite], names: list[str]) -> list[Suite]:
    """The named suites in the order of the names, or the suites of the named areas in the order of the table."""
    named = {suite.name: suite for suite in suites}
    if all(name in named for name in names):
        return [named[name] for name in dict.fromkeys(names)]
    areas = {area.lower(): area for area in all_areas()}
    for name in names:
        if name not in named and name.lower() not in areas:
            known = ", ".join(sorted(areas.values()))
            raise ValueError(f"there is no suite or area {name}: give one of {known}, or see tools/test --soak --list")
    wanted = {areas[name.lower()] for name in names if name not in named}
    return [
        suite for suite in suites if (suite.areas & wanted and DEBUG_BUILD not in suite.needs) or suite.name in names
    ]


def with_builds(suites: list[Suite], chosen: list[Suite]) -> list[Suite]:
    """The chosen suites, with each build before the first suite that needs it."""
    ordered: list[Suite] = []
    for suite in chosen:
        ordered += [build for build in suites if build.name in suite.needs] + [suite]
    return list(dict.fromkeys(ordered))
