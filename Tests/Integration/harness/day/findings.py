"""The violations of a long test. They are collected, so that the first one does not hide the others."""

import collections
import contextlib
import time

import pytest

from ..writers import Loop


def say(text):
    print(f"{time.strftime('%T')} {text}\n", end="", flush=True)


class Findings:
    def __init__(self, workspace):
        self.workspace, self.by_topic, self.loops = workspace, collections.defaultdict(list), []

    def add(self, topic, detail):
        self.by_topic[topic].append(detail)
        say(f"VIOLATION {topic}: {detail}")

    @contextlib.contextmanager
    def collected(self, topic):
        """An exception ends only the block."""
        try:
            yield
        except (Exception, pytest.fail.Exception) as error:
            self.add(topic, f"{type(error).__name__}: {error!s:.1500}")

    def repeat(self, check, pause):
        """Runs a check in the background, until `finish`."""

        def step():
            with self.collected(check.__qualname__):
                check()
            time.sleep(pause)

        self.loops.append(Loop(self.workspace, step))

    def finish(self):
        for loop in self.loops:
            loop.is_finishing = True
        for loop in self.loops:
            with self.collected("the end of the checks"):
                loop.finish()
        if lines := [f"{topic} ({len(details)} times): {details[0]}" for topic, details in self.by_topic.items()]:
            pytest.fail("\n".join(lines), pytrace=False)
