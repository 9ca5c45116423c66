"""The command line of tools/thrash."""

import argparse
import random
import re
import sys

from harness.processes import FAILURES, exit_on_signals
from harness.workspace import standalone_workspace

from .faults import FAULTS
from .full.run import FULL_FAULTS, FullRun
from .standard_run import StandardRun


def erasure_code(text: str) -> tuple[int, ...]:
    if not re.fullmatch(r"\d+\+\d+", text):
        raise argparse.ArgumentTypeError(f"'{text}': give data and parity shards, such as 4+2")
    return tuple(map(int, text.split("+")))


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tools/thrash")
    parser.add_argument("--seconds", type=float, default=600)
    parser.add_argument("--seed", type=int)
    parser.add_argument("--only", type=lambda text: text.split(","))
    parser.add_argument("--convert", action="store_true")
    parser.add_argument("--erasure", type=erasure_code, nargs="?", const=(2, 2))
    parser.add_argument("--compression", choices=("lz4", "zstd"), nargs="?", const="lz4")
    parser.add_argument("--full", action="store_true")
    parser.add_argument("--negative", action="store_true")
    parser.add_argument("--keep", action="store_true")
    parser.add_argument("--verbose", action="store_true")
    args = parser.parse_args()
    if args.erasure and args.convert:
        parser.error("the stores of --convert are too old for --erasure: give one of them")
    if args.compression and args.convert:
        parser.error("the stores of --convert are too old for --compression: give one of them")
    if args.full and (args.convert or args.negative):
        parser.error("--full works with neither --convert nor --negative: give one of them")
    faults = FULL_FAULTS if args.full else list(FAULTS)
    applies = {"fold": args.erasure, "recompress": args.compression}
    args.only = args.only or [name for name in faults if applies.get(name, True)]
    if unknown := set(args.only) - set(faults):
        parser.error(f"--only: no {', '.join(sorted(unknown))}; there are {', '.join(faults)}")
    if args.seed is None:
        args.seed = random.SystemRandom().randrange(1 << 31)
    return args


def main() -> None:
    args = parse_arguments()
    print(f"seed {args.seed}", flush=True)
    exit_on_signals()
    with standalone_workspace(args.keep) as workspace:
        run = FullRun(args, workspace) if args.full else StandardRun(args, workspace)
        try:
            summary = run.perform()
        except FAILURES as failure:
            run.report_failure(failure)
            sys.exit(1)
        except Exception as error:
            run.report_failure(repr(error))
            raise
    print(f"ok     {summary}")


if __name__ == "__main__":
    main()
