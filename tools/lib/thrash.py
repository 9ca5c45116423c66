#!/usr/bin/python3
"""Disturbs a cluster of real processes under clients that verify what they read; the work of tools/thrash."""

import argparse
import json
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

from thrash_actions import ACTIONS, SETTLE, Thrasher
from thrash_clients import FIO_JOBS, FIO_SIZE, Clients
from thrash_cluster import Cluster, Trouble, run, wait_for

OSDS = 5
EARLIER_RELEASE = os.path.join(os.path.dirname(__file__), "../../Tests/Integration/ceph/earlier_release.tar.zst")


class Run:
    """One run: a cluster, clients, disturbances, and the checks at the end."""

    def __init__(self, args):
        self.args = args
        self.began = time.monotonic()
        self.lines = []
        base = os.environ.get("TMPDIR", "/var/tmp")
        self.directory = tempfile.mkdtemp(prefix="nacre-thrash.", dir=base)
        self.cluster = Cluster(self.directory, args.nacre, max(OSDS, sum(args.erasure or ()) + 1))
        self.clients = Clients(self.cluster, args.seed, self.note)
        self.thrasher = Thrasher(self.cluster, self.clients, random.Random(args.seed), self.note, args.only, args.erasure)

    def note(self, text):
        line = f"{time.monotonic() - self.began:7.1f} s  {text}"
        self.lines.append(line)
        if self.args.verbose:
            print(line, flush=True)

    def start(self):
        if self.args.convert:
            subprocess.run(["tar", "-C", self.directory, "-xf", EARLIER_RELEASE], check=True)
            os.rename(os.path.join(self.directory, "mon.a"), os.path.join(self.directory, "mon"))
        self.cluster.start()
        if self.args.convert:
            # Two delays pass before the level of the new format.
            self.cluster.must("config", "set", "mon", "mon_level_delay", int(self.args.seconds / 8))
        if self.args.erasure:
            self.create_erasure_pool(*self.args.erasure)
        self.cluster.must("rbd", "create", "--size", "96M", f"{self.cluster.pool}/model")
        self.cluster.must("rbd", "create", "--size", f"{FIO_JOBS * FIO_SIZE >> 20}M", f"{self.cluster.pool}/fio")
        self.clients.start()
        self.note(f"{len(self.cluster.osds)} OSDs, fio with {FIO_JOBS} jobs, and the model client")

    def create_erasure_pool(self, k, m):
        """It becomes the only pool, because three copies do not survive every m."""
        must = self.cluster.must
        must("osd", "pool", "delete", "rbd", "rbd", "--yes-i-really-really-mean-it")
        self.cluster.pool = pool = "coded"
        must("osd", "erasure-code-profile", "set", pool, f"k={k}", f"m={m}", "crush-failure-domain=osd")
        must("osd", "pool", "create", pool, 32, 32, "erasure", pool)
        must("rbd", "pool", "init", pool)

    def thrash(self):
        end = time.monotonic() + self.args.seconds
        while time.monotonic() < end:
            self.thrasher.spend(self.thrasher.dice.choice((0, 0.2, 1, 2, 4)))
            if time.monotonic() < end:
                self.thrasher.step()
        if self.args.erasure and "wipe" in self.args.only and "wipe" not in self.thrasher.counts:
            self.thrasher.do("wipe")
        self.thrasher.undo_all()
        self.thrasher.await_clean(SETTLE, "the end")

    def check(self):
        if self.args.convert:
            self.await_conversion()
        self.clients.end_fio()
        self.clients.order("check")
        self.note("every block of the model is there, and all that fio wrote in its last pass")
        self.read_every_copy()
        self.scrub()
        wait_for(30, "HEALTH_OK", self.is_healthy)
        self.note("HEALTH_OK")
        self.clients.order("quit")
        self.model_said = self.clients.last_word()
        self.stop_and_fsck()

    def await_conversion(self):
        converted = self.converted()
        if not converted:
            raise Trouble("no store was converted while OSDs were disturbed: give more --seconds")
        wait_for(120, "all stores to be converted",
                 lambda: self.converted() == OSDS and "converting" not in self.cluster.report("versions"))
        self.note(f"{converted} stores had the new format when the disturbances ended, and now all have it")

    def converted(self):
        def version(osd):
            with open(os.path.join(osd.directory, "block"), "rb") as file:
                return file.read(9)[8]

        return sum(version(osd) == 6 for osd in self.cluster.osds)

    def is_healthy(self):
        return self.cluster.report("health")["status"] == "HEALTH_OK"

    def read_every_copy(self):
        """Each OSD leads every group that it has a copy of for a while: so each copy is read by the clients that know."""
        numbers = sorted(osd.number for osd in self.cluster.osds)
        for number in numbers:
            for other in numbers:
                self.cluster.must("osd", "primary-affinity", other, 1 if other == number else 0)

            def leads():
                self.thrasher.look()
                groups = self.cluster.groups()
                return all(group["state"] == "active+clean" and
                           (number not in group["acting"] or group["acting_primary"] == number) for group in groups)

            wait_for(60, f"osd.{number} to lead all groups it has", leads)
            self.clients.order("check")
            self.clients.verify_fio()
        for number in numbers:
            self.cluster.must("osd", "primary-affinity", number, 1)
        self.thrasher.await_clean(60, "after reading every copy")
        self.note("every copy was read through its OSD as leader, and is the same")

    def scrub(self):
        """Deep scrub of every group finds nothing."""
        groups = [group["pgid"] for group in self.cluster.groups()]

        def stamp(group):
            return self.cluster.report("pg", "query", group)["scrub"]["last_deep_scrub_stamp"]

        before = {group: stamp(group) for group in groups}
        for group in groups:
            self.cluster.must("pg", "deep-scrub", group)

        def scrubbed():
            self.thrasher.look()
            for group in [group for group in before if stamp(group) > before[group]]:
                del before[group]
            return not before

        wait_for(180, "the deep scrub of every group", scrubbed)
        for group in groups:
            found = self.cluster.report("pg", "list-inconsistent", group)["inconsistents"]
            if found:
                raise Trouble(f"deep scrub of {group} found {json.dumps(found)[:400]}")
        self.note(f"deep scrub of {len(groups)} groups found nothing")

    def stop_and_fsck(self):
        self.cluster.gateway.halt()
        for osd in self.cluster.osds:
            osd.halt()
        self.cluster.monitor.halt()
        for osd in self.cluster.osds:
            status, text = run([self.args.nacre, "osd", "store", "fsck", osd.directory], 120)
            if status:
                raise Trouble(f"fsck of {osd}: exit status {status}: {text[:400]}")
        self.note("fsck of every store found nothing")

    def negative(self):
        """All disks go back to what they were before acknowledged writes: the model client must say so."""
        wait_for(60, "a clean cluster", lambda: not self.cluster.unclean())
        self.thrasher.spend(3)
        self.clients.end_fio()
        self.clients.order("pause")
        copies = {}

        def all_stopped(what):
            for osd in self.cluster.osds:
                osd.halt()
            what()
            for osd in self.cluster.osds:
                osd.start()
            for osd in self.cluster.osds:
                osd.await_ready()
            wait_for(60, "a clean cluster", lambda: not self.cluster.unclean())

        def keep():
            for osd in self.cluster.osds:
                copies[osd] = osd.directory + ".before"
                subprocess.run(["cp", "-a", "--sparse=always", "--reflink=auto", osd.directory, copies[osd]], check=True)

        def restore():
            for osd, copy in copies.items():
                shutil.rmtree(osd.directory)
                os.rename(copy, osd.directory)

        all_stopped(keep)
        self.clients.order("check")
        self.clients.order("go")
        self.thrasher.spend(3)
        self.clients.order("pause")
        all_stopped(restore)
        try:
            self.clients.order("check")
        except Trouble as trouble:
            self.note(f"as it must: {trouble}")
            return
        raise Trouble("acknowledged writes were taken back on all disks, and the model client noticed nothing")

    def explain(self, trouble):
        """Everything that helps to see why."""
        print(f"FAILED: seed {self.args.seed}: {trouble}\n\nwhat was done:", file=sys.stderr)
        for line in self.lines:
            print(line, file=sys.stderr)
        if self.cluster.monitor.running:
            for question in (("status",), ("health", "detail"), ("pg", "dump"), ("osd", "dump")):
                text = self.cluster.ask(*question, timeout=10)[1]
                if question == ("pg", "dump"):
                    text = "\n".join(line for line in text.splitlines() if " active+clean " not in line)
                print(f"\n---- nacre {' '.join(question)}\n{text}", file=sys.stderr)
        for daemon in self.cluster.daemons:
            if daemon.log:
                with open(daemon.log, encoding="utf-8", errors="replace") as log:
                    end = log.read().splitlines()[-12:]
                print(f"\n---- the end of {os.path.basename(daemon.log)}", *[l[:300] for l in end], sep="\n",
                      file=sys.stderr)
        # Once more: of a long output often only the end is kept.
        print("\nlast done:\n" + "\n".join(self.lines[-8:]), file=sys.stderr)
        print(f"FAILED: seed {self.args.seed}: {trouble}", file=sys.stderr)

    def end(self, failed):
        self.clients.end()
        self.cluster.end()
        if not failed and not self.args.keep:
            shutil.rmtree(self.directory)
            return
        with open(os.path.join(self.cluster.logs, "timeline.txt"), "w", encoding="utf-8") as file:
            file.write("\n".join([f"seed {self.args.seed}", *self.lines, ""]))
        if not self.args.keep:
            for name in os.listdir(self.directory):
                path = os.path.join(self.directory, name)
                if name != "log":
                    shutil.rmtree(path) if os.path.isdir(path) else os.remove(path)
        print(f"logs are in {self.cluster.logs}", file=sys.stderr)


def erasure_code(text):
    if not re.fullmatch(r"\d+\+\d+", text):
        raise argparse.ArgumentTypeError(f"'{text}': give data and parity shards, such as 4+2")
    return tuple(map(int, text.split("+")))


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--nacre", required=True)
    parser.add_argument("--seconds", type=float, default=600)
    parser.add_argument("--seed", type=int)
    parser.add_argument("--only", type=lambda text: text.split(","))
    parser.add_argument("--convert", action="store_true")
    parser.add_argument("--erasure", type=erasure_code, nargs="?", const=(2, 2))
    parser.add_argument("--negative", action="store_true")
    parser.add_argument("--keep", action="store_true")
    parser.add_argument("--verbose", action="store_true")
    args = parser.parse_args()
    if args.erasure and args.convert:
        parser.error("the stores of --convert are too old for --erasure: give one of them")
    args.only = args.only or [name for name in ACTIONS if args.erasure or name != "fold"]
    if unknown := set(args.only) - set(ACTIONS):
        parser.error(f"--only: no {', '.join(sorted(unknown))}; there are {', '.join(ACTIONS)}")
    if args.seed is None:
        args.seed = random.SystemRandom().randrange(1 << 31)
    print(f"seed {args.seed}", flush=True)

    def interrupted(number, _):
        # Once: what was begun is ended, whoever repeats himself.
        for other in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(other, signal.SIG_IGN)
        raise KeyboardInterrupt(signal.Signals(number).name)

    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, interrupted)
    run = Run(args)
    failed = True
    try:
        run.start()
        if args.negative:
            run.negative()
        else:
            run.thrash()
            run.check()
        failed = False
    except Trouble as trouble:
        run.explain(trouble)
    except KeyboardInterrupt as interruption:
        print(f"interrupted by {interruption}", file=sys.stderr)
    except BaseException as error:
        run.explain(f"{type(error).__name__}: {error}")
        raise
    finally:
        run.end(failed)
    if failed:
        sys.exit(1)
    if args.negative:
        print(f"ok     {run.lines[-1].split('  ', 1)[1].strip()}")
        return
    done = ", ".join(f"{count} {name}" for name, count in sorted(run.thrasher.counts.items()))
    print(f"ok     {args.seconds:.0f} s of disturbance ({done}); {run.clients.passes} passes of fio; the model client's {run.model_said}")


main()
