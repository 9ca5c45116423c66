#!/usr/bin/python3
"""What scripts get from commands: exit statuses, and the fields of JSON answers with their types.

usage: results.py record NACRE COMMANDS   runs each line of the file COMMANDS, and prints its result on a line
       results.py compare NACRE RECORD    runs the commands of a record, and prints what scripts would miss

NACRE_MON names a new cluster. A command begins with the name under which the program runs.
"""

import json
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any


def fields(value: Any, path: str = "") -> Iterator[str]:
    """Each as PATH:TYPE. Keys that are numbers stand for any number. A null promises only that the field exists."""
    if isinstance(value, dict):
        for key, member in value.items():
            name = f"{path}.{'N' if key.isdigit() else key}"
            yield name
            yield from fields(member, name)
    elif isinstance(value, list):
        yield f"{path}[]"
        for member in value:
            yield from fields(member, f"{path}[]")
    elif value is not None:
        yield f"{path}:{ {bool: 'boolean', str: 'string'}.get(type(value), 'number') }"


def run(program: str, command: str) -> dict[str, Any]:
    words = shlex.split(command)
    done = subprocess.run(
        words, executable=program, stdin=subprocess.DEVNULL, capture_output=True, timeout=120, check=False
    )
    try:
        found = set(fields(json.loads(done.stdout))) if words[-1] == "json" else set()
    except ValueError:
        found = set()
    return {"command": command, "status": done.returncode, "fields": sorted(found)}


def record(program: str, commands: list[str]) -> None:
    for command in commands:
        if command and not command.startswith("#"):
            result = run(program, command)
            if command.startswith("ceph status"):
                # As in Ceph, it has a rate only while that is not zero.
                result["fields"] = [each for each in result["fields"] if "_sec" not in each]
            # A field with a type or with members needs no entry of its own.
            result["fields"] = [
                each
                for each in result["fields"]
                if not any(other.startswith((f"{each}:", f"{each}.", f"{each}[")) for other in result["fields"])
            ]
            print(json.dumps(result))


def compare(program: str, lines: list[str]) -> None:
    deadline = time.monotonic() + 120
    for old in map(json.loads, lines):
        new = run(program, old["command"])
        # Some fields appear only when the OSDs have reported. A command that answers in JSON changes nothing.
        while not set(old["fields"]) <= set(new["fields"]) and time.monotonic() < deadline:
            new = run(program, old["command"])
        if new["status"] != old["status"]:
            print(f"`{old['command']}` exits with {new['status']} instead of {old['status']}")
        elif lost := sorted(set(old["fields"]) - set(new["fields"])):
            print(f"`{old['command']}` lacks {', '.join(lost)}")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["record", nacre, file]:
            record(nacre, Path(file).read_text().splitlines())
        case ["compare", nacre, file]:
            compare(nacre, Path(file).read_text().splitlines())
        case _:
            sys.exit(__doc__)
