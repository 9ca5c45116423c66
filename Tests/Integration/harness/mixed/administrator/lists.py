"""The lists of commands that are left out, and of faults that are known."""

from pathlib import Path

from ...workspace import TOP


def read_list(path):
    """The reason for each entry. A line is `words: reason`, or a comment."""
    lines = [line for line in path.read_text().splitlines() if line and not line.startswith("#")]
    entries = dict(line.split(": ", 1) for line in lines)
    assert len(entries) == len(lines), f"{path} has an entry twice"
    return entries


def is_below(command, group):
    return f"{command} ".startswith(f"{group} ")


NOT_SIMULATED = read_list(TOP / "Tests/Simulation/excluded-commands.txt")
NOT_DRAWN = read_list(Path(__file__).with_name("not-drawn.txt"))
KNOWN_FAILURES = read_list(Path(__file__).with_name("known-failures.txt"))
