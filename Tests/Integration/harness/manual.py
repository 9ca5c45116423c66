"""The commands of the pages in docs."""

import os
import re

from .commands import Command
from .workspace import NACRE, TOP


class Page:
    """A page whose examples, such as an address, are replaced with `values`. Its introduction has the title ""."""

    def __init__(self, name, values=None):
        parts = ["", *re.split(r"^##+ (.*)\n", (TOP / "docs" / name).read_text(), flags=re.MULTILINE)]
        self.sections = dict(zip(parts[::2], parts[1::2], strict=True))
        self.values = values or {}

    def blocks(self, *titles):
        """The code blocks of these sections, as lists of lines without their explanations."""
        blocks = [block for title in titles for block in self.sections[title].split("```\n")[1::2]]
        return [[self._command(line) for line in block.replace("\\\n  ", "").splitlines()] for block in blocks]

    def line(self, title, words):
        """The only line with these words in the blocks of a section."""
        (line,) = (line for block in self.blocks(title) for line in block if words in line)
        return line

    def file(self, title, start):
        """The only block of a section that starts with these words, as one text with its indentation."""
        (block,) = (block for block in self.sections[title].split("```\n")[1::2] if block.startswith(start))
        return self._with_values(block)

    def _command(self, line):
        return self._with_values(line.partition("  ")[0])

    def _with_values(self, text):
        examples = "|".join(map(re.escape, self.values))
        return re.sub(examples, lambda example: self.values[example[0]], text) if examples else text


class Shells(dict):
    """A shell for each prompt of a page. The line `a$ nacre status` has the prompt "a"."""

    def add(self, prompt, run, env=None):
        """Adds a shell for a host without the package. `run` chooses the host."""
        directory = run.workspace / "bin"
        if not directory.exists():
            directory.mkdir()
            (directory / "nacre").symlink_to(NACRE)
        path = {"PATH": f"{directory}:{os.environ['PATH']}"}
        self[prompt] = Command(run.workspace, *run.words, "sh", "-c", env=path | (env or {}))

    def run(self, lines):
        """Requires that all succeed, and returns their output."""
        return "".join(self[prompt](command) for prompt, command in (line.split("$ ", 1) for line in lines))

    def spawn(self, name, line):
        prompt, command = line.split("$ ", 1)
        return self[prompt].spawn(name, f"exec {command}")
