"""What all modes share: the timeline, the last checks and the failure report."""

import argparse
import json
import sys
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator
from typing import Any

from harness.commands import Command
from harness.workspace import NACRE

from .cluster import ThrashCluster, wait_strictly


class Run(ABC):
    def __init__(self, args: argparse.Namespace, cluster: ThrashCluster) -> None:
        self.args = args
        self.cluster = cluster
        self._start_time = time.monotonic()
        self._timeline = cluster.workspace.logs / "timeline.txt"
        self._timeline.write_text(f"seed {args.seed}\n")

    @abstractmethod
    def perform(self) -> str:
        """Does the whole run, and returns its summary."""

    @abstractmethod
    def check_processes(self) -> None:
        """Fails if a daemon or a client has failed."""

    def log(self, text: str) -> None:
        line = f"{time.monotonic() - self._start_time:7.1f} s  {text}"
        with self._timeline.open("a") as timeline:
            print(line, file=timeline)
        if self.args.verbose:
            print(line, flush=True)

    def scrub(self, is_deep: bool = True) -> None:
        """Scrubs every PG. No scrub may find an inconsistency."""
        nacre = self.cluster.nacre
        kind = "deep-scrub" if is_deep else "scrub"
        pgs = [pg["pgid"] for pg in self.cluster.pgs()]

        def stamp(pg: str) -> Any:
            return nacre.json("pg", "query", pg)["scrub"]["last_deep_scrub_stamp" if is_deep else "last_scrub_stamp"]

        def are_scrubbed() -> bool:
            self.check_processes()
            for pg in [pg for pg in pending if stamp(pg) > pending[pg]]:
                del pending[pg]
            return not pending

        pending = {pg: stamp(pg) for pg in pgs}
        for pg in pgs:
            nacre("pg", kind, pg)
        wait_strictly(f"the {kind} of every PG ends", are_scrubbed, 180)
        for pg in pgs:
            found = nacre.json("pg", "list-inconsistent", pg)["inconsistents"]
            assert not found, f"{kind} of {pg} found {json.dumps(found)[:400]}"
        self.log(f"{kind} of {len(pgs)} PGs found nothing")

    def stop_and_fsck(self) -> None:
        self.cluster.stop(*self.cluster.daemons)
        for osd in self.cluster.all_osds:
            self.cluster.nacre("osd", "store", "fsck", osd.directory)
        self.log("fsck of every store found nothing")

    def report_failure(self, reason: object) -> None:
        headline = f"FAILED: seed {self.args.seed}: {reason}"
        print(headline, file=sys.stderr)
        for title, lines in self._report_sections():
            print(f"\n---- {title}", *lines, sep="\n", file=sys.stderr)
        # CI may keep only the end of a long output.
        print(headline, file=sys.stderr)

    def _report_sections(self) -> Iterator[tuple[str, list[str]]]:
        cluster, timeline = self.cluster, self._timeline.read_text().splitlines()
        yield "timeline", timeline
        if cluster.daemons and cluster.monitor.is_running:
            nacre = Command(cluster.workspace, "timeout", 10, NACRE, env=cluster.env)
            for query in "status", "health detail", "pg dump", "osd dump", "osd df":
                result = nacre.attempt(*query.split())
                lines = (result.stdout + result.stderr).splitlines()
                yield f"nacre {query}", [line for line in lines if query != "pg dump" or " active+clean " not in line]
        for daemon in cluster.daemons.values():
            yield f"end of {daemon.log.name}", [line[:300] for line in daemon.output.splitlines()[-12:]]
        yield "end of the timeline", timeline[-8:]
