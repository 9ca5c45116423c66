#!/usr/bin/python3
"""usage: answers.py NACRE FILE: asks what an earlier release was asked, and prints a line for each answer that lacks something.

FILE has pairs of a command's arguments and what it printed. An answer may say more than it did, and lay it out another way.
In JSON, every field keeps its value.
"""

import json
import re
import subprocess
import sys

# These depend on when the cluster is asked.
CHANGING = ("access_timestamp", "modify_timestamp", "current_num_bytes", "current_num_objects", "paths")
# Release 0.2 listed these for images that did not have them. See release 0.3 in CHANGELOG.md.
CORRECTED = r', object-map, fast-diff, deep-flatten|,"object-map","fast-diff","deep-flatten"'


def words(text):
    """The words of each line, without remarks in brackets, and sizes in one form."""
    plain = re.sub(rf"\(.*?\)|(?<={CHANGING[0]}).*|(?<={CHANGING[1]}).*", "", text)
    return [set(re.sub(r"\b(\d+)\.0\b", r"\1", line).replace(",", " ").split()) for line in plain.splitlines()]


def within(old, new):
    if isinstance(old, dict) and isinstance(new, dict):
        return all(key in new and (key in CHANGING or within(value, new[key])) for key, value in old.items())
    if isinstance(old, list) and isinstance(new, list):
        return len(old) == len(new) and all(map(within, old, new))
    return old == new


if len(sys.argv) != 3:
    sys.exit(__doc__)
program, path = sys.argv[1:]
with open(path, encoding="utf-8") as file:
    asked = json.load(file)
for arguments, printed in asked:
    expected = re.sub(CORRECTED, "", printed)
    result = subprocess.run([program, *arguments], capture_output=True, text=True, timeout=60, check=False)
    if arguments[-1] == "json":
        if result.returncode != 0 or not within(json.loads(expected), json.loads(result.stdout)):
            print(f"{' '.join(arguments)} answers differently: {(result.stdout + result.stderr)[:600]!r}")
        continue
    found = words(result.stdout)
    for line in words(expected):
        if not any(line <= other for other in found):
            print(f"{' '.join(arguments)} lacks '{' '.join(sorted(line))}': {(result.stdout + result.stderr)[:200]!r}")
