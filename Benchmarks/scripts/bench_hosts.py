"""Measures running clusters in turns, row by row; the work of tools/bench hosts."""

import argparse
import contextlib
import json
import shutil
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import NamedTuple, NoReturn

from comparison import Results, Value, log, peer, print_table, shown, some_of
from harness.processes import FAILURES, exit_on_signals
from harness.workspace import NACRE, Workspace, standalone_workspace
from host_loads import RATE, Figures, Meter, Template, timed_job, vhost_user_reads
from host_systems import Ceph, Nacre, NacreThroughLibrbd, RBDSystem, System, Vitastor


class Row(NamedTuple):
    title: str
    image: str = ""
    fio_options: str = ""


# In the order in which they are measured. Reads have their own image, so that they do not depend on the other rows.
ROWS = {
    "idle": Row("idle"),
    "read1": Row("4 KiB reads, one at a time", "reads", "--rw=randread --bs=4k --iodepth=1"),
    "vhost": Row("4 KiB reads over vhost-user", "reads"),
    "read32": Row("4 KiB reads, 32 in flight", "reads", "--rw=randread --bs=4k --iodepth=32"),
    "write1": Row("4 KiB writes, one at a time", "writes", "--rw=randwrite --bs=4k --iodepth=1"),
    "write32": Row("4 KiB writes, 32 in flight", "writes", "--rw=randwrite --bs=4k --iodepth=32"),
    "write1m": Row("1 MiB writes", "writes", "--rw=write --bs=1m --iodepth=8"),
    "read1m": Row("1 MiB reads", "reads", "--rw=read --bs=1m --iodepth=8"),
    "boot": Row("twenty clones", Template.name),
    "boot-uncached": Row("twenty clones, cache off", Template.name),
    "boot-copyup": Row("twenty clones with copy-ups", Template.name),
}
POLLING = {"on": ["on"], "off": ["off"], "both": ["on", "off"]}


class Column:
    """A system, and its figures of each row and round. It appears in the tables of the modes in `polling`."""

    def __init__(self, name: str, polling: str, system: System, args: argparse.Namespace) -> None:
        self.name, self.polling, self.system, self.args = name, polling, system, args
        self.rounds: dict[str, list[Figures]] = {row: [] for row in args.rows}
        self.template = Template(args.mib)

    def __str__(self) -> str:
        return f"{self.name} without polling" if self.polling == "off" else self.name

    def create_images(self) -> None:
        for image in sorted({ROWS[row].image for row in self.rounds} - {""}):
            if image == self.template.name:
                self.template.create(self.system)
            else:
                self.system.create_filled_image(image, self.args.mib)
        self.system.settle(most_seconds=60)

    def measure(self, row: str) -> Figures:
        """Has no figures if the system lacks what the row needs."""
        system, mib, seconds = self.system, self.args.mib, self.args.runtime
        _, image, fio_options = ROWS[row]
        if fio_options:
            return timed_job(system, image, seconds, f"--size={mib}m", *fio_options.split())
        if row == "vhost":
            return vhost_user_reads(system, image, seconds, mib) if isinstance(system, Nacre) else {}
        if not isinstance(system, RBDSystem):
            return {}
        if row == "boot-uncached":
            if isinstance(system, Nacre) and system.has_parent_cache:
                with system.without_parent_cache():
                    return self.template.boot(system)
            log(f"  {row}: {self} has no cache of parents")
            if "boot" in self.rounds:
                return self.rounds["boot"][-1]
        return self.template.boot(system, copies_up=row == "boot-copyup")


def starters(args: argparse.Namespace) -> Iterator[tuple[str, str, Callable[[Workspace], System]]]:
    """The name of each column, its polling, and what starts its system."""
    for name in dict.fromkeys(["Nacre", *args.peer]):
        if name == "Ceph":
            yield name, "both", partial(Ceph, hosts=args.hosts)
            continue
        nacre = partial(Nacre, program=NACRE if name == "Nacre" else Path(name), hosts=args.hosts, is_small=args.quick)
        for polling in POLLING[args.polling]:
            yield name, polling, partial(nacre, polls=polling == "on")
    if args.librbd:
        yield "librbd on Nacre", "on", partial(NacreThroughLibrbd, hosts=args.hosts)
    if args.vitastor:
        yield (
            "Vitastor",
            "both",
            partial(Vitastor, directory=args.vitastor, hosts=args.hosts, disk_mib=1024 + 3 * args.mib),
        )


def measure_row(row: str, columns: list[Column], seconds: int) -> None:
    if row == "idle":
        meters = [Meter(column.system) for column in columns]
        time.sleep(seconds)
        results = [meter.per_second() for meter in meters]
    else:
        results = [column.measure(row) for column in columns]
    for column, figures in zip(columns, results, strict=True):
        column.rounds[row].append(figures)
        log(f"  {row}: {column}: {'; '.join(f'{name} {shown(value)}' for name, value in figures.items()) or '–'}")


def measure(args: argparse.Namespace) -> list[Column]:
    with contextlib.ExitStack() as workspaces:
        columns = []
        for name, polling, start in starters(args):
            log(f"starting {name}")
            workspace = workspaces.enter_context(standalone_workspace(command_timeout=900))
            columns.append(Column(name, polling, start(workspace), args))
            columns[-1].create_images()
        for number in range(1, args.rounds + 1):
            log(f"round {number} of {args.rounds}")
            for row in args.rows:
                measure_row(row, columns if number % 2 else columns[::-1], args.runtime)
            for column in columns:
                if not column.system.is_whole():
                    log(f"warning: {column} has a daemon that is down or slow: do not rely on this round")
    return columns


def ratios(ours: list[Value], theirs: list[Value]) -> list[Value]:
    return [float(one) / float(other) for one, other in zip(ours, theirs, strict=True) if other]


def table(columns: list[Column]) -> Results:
    """The figures, and the ratios of Nacre to each peer."""
    results: Results = {}
    for row in columns[0].rounds:
        for column in columns:
            for figures in column.rounds[row]:
                for name, value in figures.items():
                    results.setdefault(f"{ROWS[row].title}: {name}", {}).setdefault(column.name, []).append(value)
    vhost, single = (results.get(f"{ROWS[row].title}: {RATE}") for row in ("vhost", "read1"))
    if vhost and single:
        results[f"single reads, only Nacre over vhost-user: {RATE}"] = single | {"Nacre": vhost["Nacre"]}
    for line in results.values():
        line |= {f"Nacre / {name}": ratios(line["Nacre"], values) for name, values in line.items() if name != "Nacre"}
    return results


def number_in(least: int, most: int) -> Callable[[str], int]:
    def number(text: str) -> int:
        if not (text.isdecimal() and least <= int(text) <= most):
            raise argparse.ArgumentTypeError(f"'{text}': give a whole number from {least} to {most}")
        return int(text)

    return number


def built_vitastor(text: str) -> Path:
    if not Path(text, Vitastor.ENGINE).is_file():
        raise argparse.ArgumentTypeError(f"'{text}' has no {Vitastor.ENGINE}: give a Vitastor that is already built")
    for program in "etcd", "etcdctl", "node", "lp_solve":
        if not shutil.which(program):
            raise argparse.ArgumentTypeError(f"{program} is missing: install the packages that --help names")
    return Path(text).resolve()


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        self.exit(2, f"{self.prog}: {message}\n")


def parse_arguments() -> argparse.Namespace:
    parser = Parser(prog="tools/bench hosts", allow_abbrev=False)
    parser.add_argument("--hosts", type=int, choices=[3, 1], default=3)
    parser.add_argument("--rows", type=some_of(ROWS), default=[row for row in ROWS if row != "boot-copyup"])
    parser.add_argument("--peer", type=peer, action="append", default=[])
    parser.add_argument("--librbd", action="store_true")
    parser.add_argument("--vitastor", type=built_vitastor)
    parser.add_argument("--polling", choices=POLLING, default="on")
    parser.add_argument("--rounds", type=number_in(1, 100), default=5)
    parser.add_argument("--runtime", type=number_in(1, 600), default=2)
    parser.add_argument("--mib", type=number_in(32, 4096), default=512)
    parser.add_argument("--json", action="store_true")
    parser.add_argument("--quick", action="store_true")
    if parser.parse_args().quick:
        parser.set_defaults(rounds=1, runtime=1, mib=64)
    return parser.parse_args()


def main() -> None:
    args = parse_arguments()
    exit_on_signals()
    try:
        columns = measure(args)
    except FAILURES as failure:
        sys.exit(f"FAILED: {failure}")
    tables = {
        f"polling {mode}": table([column for column in columns if mode in POLLING[column.polling]])
        for mode in POLLING[args.polling]
    }
    if args.json:
        print(json.dumps(tables, indent=2, ensure_ascii=False))
        return
    for title, results in tables.items():
        print(f"\n{'Three hosts' if args.hosts == 3 else 'One host'}, {title}:\n")
        fullest_line = max(results.values(), key=len)
        print_table(list(fullest_line), results)


if __name__ == "__main__":
    main()
