#!/usr/bin/python3
"""usage: commands.py NACRE: prints every command with each of its arguments and options, a line each, sorted."""

import json
import subprocess
import sys


def lines(command, parents=()):
    words = (*parents, command["commandName"])
    yield " ".join(words)
    for argument in command.get("arguments", []):
        names = ["-" * (1 if name["kind"] == "short" else 2) + name["name"] for name in argument.get("names", [])]
        for name in names or [f"<{argument.get('valueName')}>"]:
            yield " ".join((*words, name)) + (" VALUE" if argument["kind"] == "option" else "")
    for subcommand in command.get("subcommands", []):
        yield from lines(subcommand, words)


if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
    sys.exit(__doc__)
help_of_all = subprocess.run([sys.argv[1], "--experimental-dump-help"], check=True, capture_output=True).stdout
print("\n".join(sorted(set(lines(json.loads(help_of_all)["command"])))))
