"""Keeps the tables of all commands in docs/reference/commands.md as the program describes itself.

usage: nacre --experimental-dump-help | commands_page.py PAGE            writes them anew
       nacre --experimental-dump-help | commands_page.py --check PAGE    exits with 1 if they are not up to date
"""

import json
import re
import sys

MARK = "<!-- Below this line: tools/lib/commands_page.py -->\n"


def commands(command, words):
    """The name and the purpose of each command. The commands of a group, such as `rbd snap`, share a row."""
    below = [c for c in command.get("subcommands", []) if c["commandName"] != "help"]
    if not below:
        yield " ".join(words), command.get("abstract", "")
    leaves = [c for c in below if c.get("shouldDisplay", True) and not c.get("subcommands")]
    if len(words) > 1 and len(leaves) > 1:
        names = ", ".join(sorted(f"`{c['commandName']}`" for c in leaves))
        yield " ".join(words), f"{command['abstract'].rstrip('.')}: {names}."
        below = [c for c in below if c not in leaves]
    for other in below:
        if other.get("shouldDisplay", True):
            yield from commands(other, (*words, other["commandName"]))


def tables(root):
    families, single = [], []
    for command in root["subcommands"]:
        name = command["commandName"]
        if name == "help" or not command.get("shouldDisplay", True):
            continue
        rows = list(commands(command, (name,)))
        if len(rows) == 1:
            single += rows
        else:
            families.append((f"nacre {name}", command.get("abstract", ""), rows))
    for title, about, rows in [("Daemons and the cluster", "", single), *families]:
        yield f"\n## {title}\n\n" + (f"{about}\n\n" if about else "") + "| command | what it does |\n|---|---|\n"
        for words, purpose in sorted(rows):
            purpose = re.sub(r"\s+", " ", purpose).replace("|", "\\|")
            yield f"| `{words}` | {purpose} |\n"


arguments = sys.argv[1:]
is_check = arguments[:1] == ["--check"]
if len(arguments) != 1 + is_check:
    sys.exit(__doc__)
with open(arguments[-1], encoding="utf-8") as file:
    page = file.read()
head, mark, _ = page.partition(MARK)
if not mark:
    sys.exit(f"{arguments[-1]} lacks the line {MARK!r}")
new = head + MARK + "".join(tables(json.load(sys.stdin)["command"]))
if is_check:
    if new != page:
        sys.exit(f"{arguments[-1]} is out of date: nacre --experimental-dump-help | python3 tools/lib/commands_page.py {arguments[-1]}")
else:
    with open(arguments[-1], "w", encoding="utf-8") as file:
        file.write(new)
