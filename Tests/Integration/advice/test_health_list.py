"""health.txt has each command that a health check recommends, and names tests that exist."""

import ast
import re
from pathlib import Path

from harness.health_advice import commands_in, name_of
from harness.workspace import TOP

HERE = Path(__file__).parent
# Files with one of these make the details of checks.
MAKES_DETAILS = re.compile(
    r"\bAddCheck\b|ServiceReport\.Problem|\b(beacon|report|outcome)\.problems\b|\bBackupFinding\(|\bvar longestWait\b"
)
# What these files quote for other purposes.
NO_ADVICE = {("BackupCatalog", "backup ls")}


def code_of(path):
    """Swift without comments. Strings that are added to each other are joined, and each interpolation is `X`."""
    code = re.sub(r"(?m)^\s*//.*", "", path.read_text())
    code = re.sub(r'"\s*\+\s*"|\\\n\s*', "", code)
    return re.sub(r"\\\((?:[^()]|\([^()]*\))*\)", "X", code)


def names_in(code):
    return {name_of(command) for command in commands_in(code)} - {""}


def recommended():
    """Pairs of a check and a command of its advice, and of a file and a command of its details."""
    found = set()
    for path in (TOP / "Sources").rglob("*.swift"):
        if path.stem == "HealthAdvice":
            constants, table = code_of(path).split("return [")
            texts = dict(re.findall(r'let (\w+) =\s*(".*")', constants))
            _, *entries = re.split(r'"([A-Z0-9_]+)":', table)
            for check, text in zip(entries[::2], entries[1::2], strict=True):
                used = [texts[word] for word in re.findall(r"\w+", re.sub(r'".*"', "", text))]
                found |= {(check, name) for name in names_in(text + "".join(used))}
        elif MAKES_DETAILS.search(path.read_text()):
            found |= {(path.stem, name) for name in names_in(code_of(path))}
    return found - NO_ADVICE


def listed():
    """The check, the place of the text, the command and the test of each entry."""
    for line in (HERE / "health.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            place, commands, test = re.split(r"  +", line)
            check, _, file = place.partition("/")
            for command in commands.split(", "):
                yield check, file or check, command, test


def python_tests(topic):
    tree = ast.parse((HERE / f"test_health_{topic}.py").read_text())
    return {node.name: ast.unparse(node) for node in tree.body if isinstance(node, ast.FunctionDef)}


def test_list_has_the_commands_of_the_sources():
    assert {(place, command) for _, place, command, _ in listed()} == recommended()


def test_listed_tests_exist():
    for check, _, command, test in listed():
        if test.startswith("untested: "):
            continue
        file, name = test.split("::")
        if file.endswith(".swift"):
            assert f"func {name}(" in (TOP / "Tests" / file).read_text(), f"there is no {test}"
        else:
            code = python_tests(file).get(name, "")
            assert f"'{check}'" in code and f"'{command}" in code, f"no {test} follows `{command}` for {check}"
