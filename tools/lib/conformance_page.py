#!/usr/bin/python3 -B
"""Checks that the record of results fits tools/suites, and generates docs/reference/conformance.md from it."""

import argparse
import sys

from suites import page, record, table


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="only check that the page is up to date")
    arguments = parser.parse_args()
    results, suites = record.load(), table.load()
    if problems := record.problems(results, suites):
        sys.exit("\n".join(problems))
    text = page.text(results, suites)
    if not arguments.check:
        page.PAGE.write_text(text)
    elif text != page.PAGE.read_text():
        sys.exit(f"{page.PAGE} is out of date: run tools/lint --fix")


if __name__ == "__main__":
    main()
