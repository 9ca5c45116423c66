"""Finds suites that take twice their recorded processor time."""

import re
import statistics
from collections.abc import Mapping
from pathlib import Path

from .record import Record

# Shorter times vary too much.
MINIMUM_SECONDS = 20
# So many suites show how fast a machine is.
MINIMUM_SAMPLE = 5


def processor_name() -> str:
    """With family and model, because hypervisors give different processors the same name."""
    text = Path("/proc/cpuinfo").read_text()
    fields = [re.search(rf"^{key}\s*: (.*)$", text, re.MULTILINE) for key in ("model name", "cpu family", "model")]
    name, family, model = (field[1] if field else "unknown" for field in fields)
    return f"{name}, family {family}, model {model}"


def doubled(processor_seconds: Mapping[str, int], record: Record, processor: str) -> dict[str, str]:
    """A line for each such suite. A machine that makes all suites slower is not the fault of one."""
    known = {name: record[name] for name in processor_seconds if name in record and record[name].processor}
    ratios = {name: processor_seconds[name] / max(entry.processor_seconds, 1) for name, entry in known.items()}
    lines = {}
    for name, entry in known.items():
        peers = [
            ratios[peer]
            for peer, other in known.items()
            if other.processor == entry.processor and other.processor_seconds >= MINIMUM_SECONDS
        ]
        if entry.processor != processor and len(peers) < MINIMUM_SAMPLE:
            continue
        slowdown = statistics.median(peers) if len(peers) >= MINIMUM_SAMPLE else 1
        expected = entry.processor_seconds * slowdown
        if processor_seconds[name] >= max(2 * expected, MINIMUM_SECONDS):
            lines[name] = f"{name} has doubled: {processor_seconds[name]} processor s instead of about {expected:.0f}"
    return lines
