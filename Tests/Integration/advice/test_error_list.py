"""Each command in a message exists, and errors.txt says which test follows it."""

import re
from pathlib import Path

import pytest
from harness.description import all_commands, option_names
from harness.messages import SwiftFile, quotations, source_texts
from harness.workspace import TOP, Workspace

OPTION = re.compile(r"(?<![\w-])--?[a-zA-Z][\w-]*")
WORD = re.compile("[a-z][a-z0-9_-]*")
# health.txt has the advice of health checks.
HEALTH = "/MonitorModel/Health/"


def read_list():
    lines = Path(__file__).with_name("errors.txt").read_text().splitlines()
    rows = [re.split("  +", line, maxsplit=1) for line in lines if line and not line.startswith("#")]
    return [(key, proof) for keys, proof in rows for key in keys.split(", ")]


def subcommand(command, word):
    choices = command.get("subcommands", [])
    return next((each for each in choices if word in (each["commandName"], *each.get("aliases", []))), None)


def descend(command, words):
    """The commands that the first words name, and the remaining words."""
    # Some names have two words.
    for count in 2, 1:
        if found := subcommand(command, " ".join(words[:count])):
            below, rest = descend(found, words[count:])
            return [found, *below], rest
    return [], words


def look_up(program, quotation):
    """The quotation's key in the list, and those of its words that the program lacks."""
    first, *others = words = quotation.split()
    # Messages may leave out `nacre`, and then also `rbd` or `rados`.
    readings = [others] if first == "nacre" else [words, ["rbd", *words], ["rados", *words]]
    path, rest = min((descend(program, each) for each in readings), key=lambda found: len(found[1]))
    if rest == words:
        return first, []
    command = [program, *path][-1]
    default = subcommand(command, command.get("defaultSubcommand")) or {}
    options = [word for word in rest if OPTION.fullmatch(word)]
    unknown = [word for word in options if word not in option_names(command) | option_names(default)]
    if rest and WORD.fullmatch(rest[0]):
        takes_words = any(argument["kind"] == "positional" for argument in command.get("arguments", []))
        unknown += [] if takes_words else rest[:1]
    return " ".join([each["commandName"] for each in path] + options) or first, unknown


@pytest.fixture(scope="module")
def commands():
    with Workspace() as workspace:
        return all_commands(workspace)


@pytest.fixture(scope="module")
def texts():
    return list(source_texts())


def test_messages_and_list_agree_with_the_program(commands, texts):
    """This is one test, so that only one worker has to ask for the program's description."""
    program, listed = commands["nacre",], dict(read_list())
    options = {name for command in commands.values() for name in option_names(command)}
    faults, found = [], {}
    for text in texts:
        is_error = not text.is_help and HEALTH not in text.place
        for quotation in filter(None, quotations(text.words)):
            key, unknown = look_up(program, quotation)
            if not text.is_help or quotation.startswith("nacre "):
                faults += [f"{text.place}: `{quotation}`: the program lacks {word}" for word in unknown]
            if is_error:
                found[key] = text.place
        if is_error:
            advised = re.findall(r"\b(?:add|give|use|with|out|or|and|see) (--[a-z][\w-]*)", text.words)
            faults += [f"{text.place}: no command has {word}" for word in advised if word not in options]
    faults += [f"{place}: errors.txt lacks `{key}`" for key, place in found.items() if key not in listed]
    faults += [f"errors.txt: no message has `{key}`" for key in listed if key not in found]
    assert not faults, "\n".join(faults)

    for quotation in "nacre wrong", "osd pool wrong", "snap wrong", "rbd mirror wrong", "osd ls --wrong":
        assert look_up(program, quotation)[1] == quotation.split()[-1:]


def test_listed_tests_exist():
    for key, proof in read_list():
        if not re.fullmatch("shows|no advice|untested: .+", proof):
            file, *names = proof.split()
            (path,) = (TOP / "Tests").rglob(file)
            assert names, f"`{key}` names no test"
            for name in names:
                assert re.search(rf'(def|func) {name}\(|"{name}": ', path.read_text()), f"{file} lacks {name}"


def test_commands_are_found_in_all_forms_of_literals():
    source = r'''
        // "`comment`"
        @Flag(help: "As `help` does.") var flag
        fail("image '\(show(name, "`inner`"))': run `nacre osd "
            + "out \(id)`, or the pool's 'snap purge'", #"\(`raw`"#, """
            see `gateway \
            rm`
            """)
    '''
    found = [each for text in SwiftFile("", source).texts if not text.is_help for each in quotations(text.words)]
    assert found == ["inner", "nacre osd out …", "snap purge", "raw", "gateway rm"]
