"""Draws commands, runs or interrupts them, and judges what holds for every command."""

import collections
import errno
import random
import signal
import time

from ...processes import FAILURES

# The share of the repeatable commands that are interrupted first.
INTERRUPTED = 0.3
# Seconds that a command is thought to take until it has succeeded once.
USUAL_DURATION = 0.1
# The statuses with which a repeated command finds its work done. Each error of `rados` has the status 1.
DONE_ALREADY = (errno.EEXIST, errno.ENOENT, 1)
CRASHES = {128 + number for number in (signal.SIGILL, signal.SIGTRAP, signal.SIGABRT, signal.SIGBUS, signal.SIGSEGV)}


class Deck:
    """Steps by name. The name is the command that the step runs, or an event in parentheses."""

    def __init__(self, *decks):
        self.steps = {name: step for deck in decks for name, step in deck.steps.items()}
        self.cards = [name for deck in decks for name in deck.cards]

    def add(self, *names, weight=1):
        """Decorates a step, which gets the administrator."""

        def register(step):
            self.steps |= dict.fromkeys(names, step)
            self.cards += names * weight
            return step

        return register


class Administrator:
    """A subclass has the cluster and its model. `host` runs programs where the next command is to run."""

    program = "nacre"

    def __init__(self, workspace, host, deck, seed):
        self.workspace, self.host, self.deck = workspace, host, deck
        self.random = random.Random(seed)
        self.command, self.step, self.last_interruption = None, 0, None
        self.durations = {}
        self.outcomes = collections.defaultdict(collections.Counter)
        self.log = workspace.logs / "commands.txt"
        self.log_file = workspace.enter_context(self.log.open("w", buffering=1))

    def check(self):
        """Compares the cluster with the model, after each step."""
        raise NotImplementedError

    def finish(self):
        """The cluster must become healthy by itself."""
        raise NotImplementedError

    @property
    def nacre(self):
        return self.host.extended(self.program)

    # Choices

    def chance(self, probability):
        return self.random.random() < probability

    def pick(self, *choices):
        return self.random.choice(choices)

    def mostly(self, fitting, everything):
        """A choice that fits, or sometimes any."""
        fitting = list(fitting)
        return self.pick(*(fitting if fitting and self.chance(0.85) else everything))

    # Commands

    def note(self, text):
        print(f"{time.strftime('%T')} {self.step}: {text}", file=self.log_file)

    def record(self, outcome, *arguments):
        self.note(f"{' '.join(map(str, (self.command, *arguments)))}: {outcome}")
        self.outcomes[self.command][outcome] += 1

    def interrupt(self, *arguments):
        """Sends the command a signal within the time that it has last taken. Returns whether it has succeeded."""
        name = self.pick("KILL", "KILL", "INT")
        delay = self.random.uniform(0.2, 1) * self.durations.get(self.command, USUAL_DURATION)
        timeout = ("timeout", "--preserve-status", "--signal", name, f"{delay:.3f}")
        result = self.host.attempt(*timeout, self.program, *self.command.split(), *arguments, text=False)
        self.last_interruption = self.step
        line = " ".join(map(str, (self.command, *arguments)))
        self.note(f"{line} gets SIG{name} after {delay:.3f} s: exit status {result.returncode}")
        assert result.returncode not in CRASHES, f"{self.command} has crashed: {result.stderr}"
        if result.returncode in (-signal.SIGKILL, 128 + signal.SIGKILL, 128 + signal.SIGINT):
            self.outcomes[self.command]["interrupted"] += 1
        return result.returncode == 0

    def run(self, *arguments, succeeds=None, is_repeatable=False, state=None):
        """Runs the command of this step. Returns whether its change must now be there; `output` has what it printed.

        `succeeds` is None if the model allows both outcomes. A repeatable command may be interrupted, and then runs
        again. `state` returns something that a refusal must leave as it is.
        """
        __tracebackhide__ = True
        line = " ".join(map(str, (self.command, *arguments)))
        before = state and state()
        is_repeated = is_repeatable and succeeds is not None and self.chance(INTERRUPTED)
        if is_repeated and self.interrupt(*arguments):
            assert succeeds, f"{line}: succeeded, but must be refused"
        start = time.monotonic()
        result = self.nacre.attempt(*self.command.split(), *arguments, text=False)
        self.output, self.error = result.stdout, result.stderr.decode(errors="replace")
        self.record("refused" if result.returncode else "done", *arguments)
        if result.returncode == 0:
            self.durations[self.command] = time.monotonic() - start
            assert succeeds is not False, f"{line}: succeeded, but must be refused"
            return True
        self.note(f"  {result.returncode}: {self.error.strip()}")
        assert result.returncode > 0, f"{line}: ended by signal {-result.returncode}\n{self.error}"
        assert self.error.count("\n") == 1 and self.error.strip(), f"{line}: the error is not one line\n{self.error}"
        if is_repeated and succeeds and result.returncode in DONE_ALREADY:
            # The first attempt may have got far enough. The model then finds the whole change.
            return True
        assert not succeeds, f"{line}: must succeed\n{self.error}"
        assert before == (state and state()), f"{line}: was refused, but has changed something"
        return False

    def run_until_stopped(self, *arguments):
        """For a command without an end. It must still run when it gets SIGINT, or have given an error of one line."""
        command = ("timeout", "--signal", "INT", 0.3, self.program, *self.command.split(), *arguments)
        result = self.host.attempt(*command)
        is_stopped = result.returncode in (0, 124)
        self.record("done" if is_stopped else "refused", *arguments)
        assert is_stopped or (result.returncode > 0 and result.stderr.count("\n") == 1), result

    # The walk

    def perform(self, name):
        """Takes a step. One step may need another first."""
        outer, self.command = self.command, name
        self.deck.steps[name](self)
        self.command = outer

    def take_step(self, name):
        self.perform(name)
        self.check()

    def walk(self, steps, left_out, how_to_repeat):
        """Draws from a shuffled deck. Without a number of steps, it draws each card once."""
        assert set(left_out) <= set(self.deck.steps), f"only these can be left out: {sorted(self.deck.steps)}"
        cards = [name for name in self.deck.cards if name not in left_out]
        pile, drawn = [], set()
        print(how_to_repeat)
        try:
            for self.step in range(1, (steps or len(cards)) + 1):
                pile = pile or self.random.sample(cards, len(cards))
                drawn.add(pile[-1])
                self.take_step(pile.pop())
            self.note("the end")
            self.finish()
        except (Exception, *FAILURES) as error:
            last = "\n".join(self.log.read_text().splitlines()[-40:])
            error.add_note(f"\nThe last steps:\n{last}\n\nAll steps: {self.log}\nTo repeat: {how_to_repeat}")
            raise
        for name, counts in sorted(self.outcomes.items()):
            print(f"{name}: {', '.join(f'{count} {outcome}' for outcome, count in sorted(counts.items()))}")
        idle = {name for name in drawn if not name.startswith("(") and name not in self.outcomes}
        assert not idle, f"these steps have never run their command: {idle}"
