"""The paths in scripts exist. Many of these scripts run only in the soak tier, or as benchmarks."""

import os
import re
import subprocess

from suites import table
from suites.table import TOP

FOLDERS = "tools", "Tests/System", "Tests/Conformance", "Benchmarks/scripts"


def is_shell_script(path):
    if path.is_symlink() or not path.is_file():
        return False
    with path.open("rb") as file:
        return path.suffix == ".sh" or file.readline(80) == b"#!/usr/bin/env bash\n"


def named_paths(script):
    """The paths below $top, and those below $here if that is the script's folder."""
    text = script.read_text()
    paths = [TOP / name for name in re.findall(r"(?:\$top/|shellcheck source=)((?:tools|Tests)/[\w./-]+)", text)]
    if re.search(r"^here=[^/\n]*$", text, re.MULTILINE):
        paths += [script.parent / name for name in re.findall(r"\$here/([\w./-]+)", text)]
    return paths


def test_paths_in_shell_scripts_exist():
    scripts = [path for folder in FOLDERS for path in (TOP / folder).rglob("*") if is_shell_script(path)]
    paths = [(script, path) for script in scripts for path in named_paths(script)]
    assert paths
    assert [(script, path) for script, path in paths if not path.exists()] == []


def test_commands_of_suites_are_executable():
    names = {name for suite in table.load() for name in re.findall(r"\b(?:tools|Tests)/[\w./-]+", suite.command)}
    assert names
    assert [name for name in names if not os.access(TOP / name, os.R_OK if name.endswith(".plan") else os.X_OK)] == []


def test_runners_of_suites_load_their_libraries_from_any_directory(tmp_path):
    scripts = [path for folder in ("System", "Conformance") for path in (TOP / "Tests" / folder).iterdir()]
    runners = [path for path in scripts if is_shell_script(path) and "--help" in path.read_text()]
    assert runners
    for path in runners:
        assert f"usage: {path.relative_to(TOP)}" in subprocess.check_output([path, "--help"], cwd=tmp_path, text=True)


def test_scripts_that_are_not_linted_exist():
    names = (TOP / "tools/lib/not-linted.txt").read_text().splitlines()[1:]
    assert [name for name in names if not (TOP / name).exists()] == []
