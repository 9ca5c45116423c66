"""Chooses the steps of a walk, and reports a failure."""

import pytest

from ..cluster import OSDS
from ..native import Caller
from . import commands, requests

# Commands take a hundred times as long as requests.
STEPS_PER_COMMAND = 12
# An OSD is killed once in so many steps, and stays down for a quarter of them.
STEPS_PER_KILL = 1000
# An erasure-coded pool is folded so often. Otherwise these small images would mostly stay replicated.
STEPS_PER_FOLD = 30
# Objects that stay replicated there, that fill a part of a stripe, and that have several stripes.
ENCODED_ORDERS = (14, 16, 17, 18, 18, 19)
# What can be left out beside the steps themselves. Without "busy", commands meet no open handles.
TRAITS = {"nacre", "nbd", "kill", "striping", "no-lock", "deep-flatten", "by-blocks", "groups", "busy"}


class Walk:
    def __init__(self, session, folds=False):
        self.s, self.folds = session, folds
        if folds:
            session.orders = ENCODED_ORDERS
        unknown = session.left_out - TRAITS - {step.__name__ for step in requests.WEIGHTS | commands.WEIGHTS}
        assert not unknown, f"{unknown} cannot be left out"
        self.requests, self.commands = (
            [step for step, weight in weights.items() if step.__name__ not in session.left_out for _ in range(weight)]
            for weights in (requests.WEIGHTS, commands.WEIGHTS)
        )
        self.deck = []
        self.killed = None

    def take_step(self):
        s = self.s
        if not s.model.live:
            commands.create(s)
        elif s.step % STEPS_PER_COMMAND:
            step = s.pick(self.requests)
            step(s)
            s.counts[step.__name__] += 1
        else:
            self.run_command()

    def run_command(self):
        """Draws from a shuffled deck, so that a short walk has most commands, too."""
        s = self.s
        while True:
            self.deck = self.deck or s.random.sample(self.commands, len(self.commands))
            step = self.deck.pop()
            if step(s) is not False:
                s.counts[step.__name__] += 1
                return

    def kill_osd(self):
        s = self.s
        s.cluster.wait_until_healthy()
        self.killed = s.pick(OSDS)
        s.note(f"kill osd.{self.killed}")
        s.cluster.daemons[f"osd.{self.killed}"].kill()
        s.counts["kill"] += 1

    def start_osd(self):
        if self.killed is not None:
            self.s.note(f"start osd.{self.killed}")
            self.s.cluster.start_osd(self.killed)
            self.killed = None

    def start_fold(self):
        """The next steps run while the OSDs fold."""
        self.s.note("fold")
        self.s.cluster.nacre("osd", "pool", "scrub", self.s.pool)
        self.s.counts["fold"] += 1

    def run(self, steps, how_to_repeat):
        s, call = self.s, Caller()
        # If librbd aborts the process, only this is left.
        s.note(how_to_repeat)
        try:
            for s.step in range(1, steps + 1):
                if s.step % STEPS_PER_KILL == STEPS_PER_KILL // 4 and "kill" not in s.left_out:
                    self.kill_osd()
                elif s.step % STEPS_PER_KILL == STEPS_PER_KILL // 2:
                    self.start_osd()
                elif self.folds and s.step % STEPS_PER_FOLD == 0 and self.killed is None:
                    self.start_fold()
                call(self.take_step)
            self.start_osd()
            call(lambda: commands.remove_everything(s))
            call(s.disconnect)
        except (Exception, pytest.fail.Exception) as error:
            last = "\n".join(s.log.read_text().splitlines()[-40:])
            error.add_note(f"\nThe last steps:\n{last}\n\nAll steps: {s.log}\nTo repeat: {how_to_repeat}")
            raise
        print(", ".join(f"{name} {count}" for name, count in sorted(s.counts.items())))
