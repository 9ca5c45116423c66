#!/usr/bin/python3 -B
"""Prints the modules whose tests cover a module that has none. Reads the output of `swift package dump-package`."""

import json
import sys
from typing import Any

PROGRAM = "nacre"


def tested_with(package: dict[str, Any], module: str) -> list[str]:
    """Of the tests that depend on the module: the nearest ones, and all in its area. Without any, the program."""
    targets = {target["name"]: target for target in package["targets"]}
    if module not in targets:
        raise ValueError(f"there is no module {module}: name a folder in an area of Sources or Tests")
    uses = {name: {use["byName"][0] for use in targets[name]["dependencies"] if "byName" in use} for name in targets}
    areas = {name: targets[name]["path"].split("/")[1] for name in targets}
    reached = {module}
    found: set[str] = set()
    while users := {name for name in targets if uses[name] & reached} - reached:
        reached |= users
        found |= {
            name for name in users if targets[name]["type"] == "test" and (not found or areas[name] == areas[module])
        }
    if not found and PROGRAM not in reached:
        raise ValueError(f"no test depends on {module}: tools/test --soak --list shows the suites that use it")
    return sorted(name.removesuffix("Tests") for name in found) or [PROGRAM]


if __name__ == "__main__":
    try:
        print(*tested_with(json.load(sys.stdin), sys.argv[1]), sep="\n")
    except ValueError as error:
        sys.exit(str(error))
