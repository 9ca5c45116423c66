"""Does what an error message recommends."""

import re
import shlex
from typing import NamedTuple

from .messages import quotations
from .processes import wait_until

PLACEHOLDER = re.compile(r"(?<!\S)[A-Z]{3,}(?:[:=][A-Z]+)?\b")


def recommended(message, command, *arguments):
    """The words with which the message recommends a command. The arguments replace its placeholders, in their order.
    They are appended only if the message just names the command: a line with some arguments must have all."""
    __tracebackhide__ = True
    # Messages about images may leave out `rbd`.
    lines = [start + line.removeprefix("nacre ") for line in quotations(message) for start in ("", "rbd ")]
    line = next((line for line in lines if f"{line} ".startswith(f"{command} ")), None)
    assert line, f"`{command}` is not recommended: {message}"
    values = [str(argument) for argument in arguments]
    if line == command:
        return line.split() + values
    assert len(PLACEHOLDER.findall(line)) == len(values), f"the placeholders of `{line}` do not fit {values}"
    return shlex.split(PLACEHOLDER.sub(lambda _: values.pop(0), line))


def follow(program, message, command, *arguments):
    """Runs the recommended command, and returns its output."""
    __tracebackhide__ = True
    return program(*recommended(message, command, *arguments))


def printed(program, *arguments):
    """All output of a command that succeeds, with its warnings."""
    result = program.attempt(*arguments)
    assert result.returncode == 0, result.stderr
    return result.stdout + result.stderr


def eventual_refusal(program, text, *arguments):
    """Repeats a command until it is refused with this text, and returns the message."""
    return wait_until(f"it says '{text}'", lambda: text in (message := program.refused(*arguments)) and message)


class Case(NamedTuple):
    """An error and the way out. Each field has commands of `nacre`, with semicolons between them."""

    before: str
    refused: str
    # The recommended commands. The arguments for `recommended` follow a colon.
    advice: str
    # What must succeed afterwards, if that is not just the refused command.
    then: str = "{refused}"

    def run(self, nacre, **names):
        def lines(text):
            return filter(None, text.replace("{refused}", self.refused).format(**names).split("; "))

        for line in lines(self.before):
            nacre(*shlex.split(line))
        message = nacre.refused(*shlex.split(self.refused.format(**names)))
        for line in lines(self.advice):
            command, _, arguments = line.partition(": ")
            follow(nacre, message, command, *shlex.split(arguments))
        for line in lines(self.then):
            nacre(*shlex.split(line))
