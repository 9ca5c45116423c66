"""Commands with fixed first arguments."""

import json
from subprocess import CompletedProcess
from typing import Any

import pytest

from .processes import CommandError, Process
from .workspace import Environment, Workspace


class Command:
    """A program, with its first arguments and its environment. Calling it requires success, and returns its output."""

    def __init__(self, workspace: Workspace, *words: object, env: Environment = None) -> None:
        self.workspace = workspace
        self.words = words
        self.env = env

    def extended(self, *words: object) -> "Command":
        return Command(self.workspace, *self.words, *words, env=self.env)

    def attempt(self, *arguments: object, text: bool = True) -> CompletedProcess[Any]:
        return self.workspace.attempt(*self.words, *arguments, env=self.env, text=text)

    def succeeds(self, *arguments: object) -> bool:
        return self.attempt(*arguments).returncode == 0

    def __call__(self, *arguments: object, text: bool = True) -> Any:
        __tracebackhide__ = True
        result = self.attempt(*arguments, text=text)
        if result.returncode != 0:
            output = f"{result.stdout[:2000]}{result.stderr}"
            raise CommandError(f"{' '.join(result.args)}: exit status {result.returncode}\n{output}")
        return result.stdout

    def json(self, *arguments: object) -> Any:
        return json.loads(self(*arguments, "--format", "json"))

    def lines(self, *arguments: object) -> list[str]:
        return self(*arguments).splitlines()

    def refused(self, *arguments: object, status: int | None = None) -> str:
        """Requires a failure, with this exit status if one is given. Returns everything that was printed."""
        __tracebackhide__ = True
        result = self._failure(arguments, status)
        return result.stdout + result.stderr

    def error(self, *arguments: object, status: int | None = None) -> str:
        """Like `refused`, but standard error must have exactly one line. Returns that line."""
        __tracebackhide__ = True
        result = self._failure(arguments, status)
        assert result.stderr.count("\n") == 1, f"{' '.join(result.args)}: the error is not one line"
        return result.stderr.rstrip("\n")

    def _failure(self, arguments: tuple[object, ...], status: int | None) -> CompletedProcess[str]:
        __tracebackhide__ = True
        result = self.attempt(*arguments)
        if result.returncode <= 0 or status not in (None, result.returncode):
            expected, output = status or "an error", result.stdout + result.stderr
            pytest.fail(f"{' '.join(result.args)}: exit status {result.returncode} instead of {expected}\n{output}")
        return result

    def spawn(self, name: str, *arguments: object, **options: Any) -> Process:
        return self.workspace.spawn(name, *self.words, *arguments, env=self.env, **options)


def delete_pool(nacre: Command, name: str) -> None:
    """Deletes the pool of a test. Attachments may be left, but no clients and no dependents in other pools."""
    words = ("osd", "pool", "delete", name, name, "--yes-i-really-really-mean-it")
    result = nacre.attempt(*words)
    if result.returncode != 0:
        others = ("is in use by", "shows data of", "keeps its data", "part of a migration")
        is_only_attached = "is attached to" in result.stderr and not any(each in result.stderr for each in others)
        assert is_only_attached, result.stderr
        nacre(*words, "--without-check")
