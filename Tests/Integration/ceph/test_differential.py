"""A real Ceph and Nacre get the same random requests of librados, and must give the same answers."""

import itertools
import random
import re
import reprlib
from dataclasses import replace
from errno import EIO, EOPNOTSUPP, errorcode

import pytest
from harness.native import Caller, Connection
from harness.operations import Request, Subject

pytestmark = [pytest.mark.real_ceph, pytest.mark.timeout(0)]

CASES = 3000
COMPARISONS = {"assert_version", "cmpext", "cmpxattr", "omap_cmp"}

# Ceph 16 ignores the last of these operations if they are in one request. Nacre applies it.
IGNORED_BY_CEPH = re.compile(r"omap_set .*omap_rm_range|remove .*(?<!remove) remove")

EXCLUSIVE, FAILOK = 1, 2
# The advice on caching, and FUA.
OPERATION_HINTS = (0x4, 0x8, 0x10, 0x20, 0x40, 0x80)
# From BALANCE_READS to RETURNVEC.
REQUEST_FLAGS = tuple(1 << bit for bit in range(11))

NUMBERS = (0, 0, 1, 3, 100, 512, 4096, 4097, 8192, 20000)
KEYS = (b"a", b"b", b"ba", b"c")
VALUES = (b"", b"1", b"2", b"10", b"x\0y")


class Dice(random.Random):
    def __init__(self, seed, left_out):
        super().__init__(seed)
        self.left_out = left_out

    def data(self):
        """Few different bytes, so that comparisons can match."""
        return self.choice((b"\0", b"a", b"a", b"b")) * self.choice(NUMBERS[1:])

    def operation(self, kind):
        number, key, value = (lambda pool=pool: self.choice(pool) for pool in (NUMBERS, KEYS, VALUES))
        keys = self.sample(KEYS, self.randrange(3))
        guards = [
            ("assert_exists",),
            ("assert_version", self.choice((0, 0, -1, 1))),
            ("cmpext", number(), self.data()),
            ("cmpxattr", key(), self.randint(1, 6), value()),
            ("omap_cmp", key(), self.choice((1, 1, 3, 5, 2)), value()),
            ("call", b"rbd", self.choice((b"get_object_prefix", b"nothing")), b""),
        ]
        reads = [
            ("stat",),
            ("read", number(), number()),
            ("read", number(), self.choice((512, 512, 512, 40 << 20))),
            ("checksum", self.randrange(3), number(), number(), self.choice((0, 512, 4096))),
            ("getxattrs",),
            ("omap_get_vals", self.choice((b"", key())), self.choice((b"", key())), self.choice((0, 1, 2, 100))),
            ("omap_get_keys", self.choice((b"", key())), self.choice((0, 1, 2, 100))),
            ("omap_get_vals_by_keys", keys),
        ]
        writes = [
            ("create", self.random() < 0.5),
            ("write", number(), self.data()),
            ("write", number(), self.data()),
            ("write_full", self.data()),
            ("writesame", number(), number(), self.choice((b"s", b"same", b"ab" * 256))),
            ("append", self.data()),
            ("remove",),
            ("truncate", number()),
            # The OSDs of Ceph 16 abort on a length of 0.
            ("zero", number(), number() or 1),
            ("setxattr", key(), value()),
            ("rmxattr", key()),
            ("omap_set", {each: value() for each in keys}),
            ("omap_rm_keys", keys),
            ("omap_rm_range", *sorted((key(), key()))),
            ("omap_clear",),
            ("alloc_hint", self.choice((0, 4 << 20)), self.choice((0, 4096)), self.choice((0, 1, 0x200))),
        ]
        return self.allowed(guards if self.random() < 0.25 else reads if kind == "read" else writes)

    def allowed(self, choices):
        return self.choice([each for each in choices if each[0] not in self.left_out])

    def operation_flags(self):
        if self.random() < 0.15 and "failok" not in self.left_out:
            return FAILOK
        return self.choice((EXCLUSIVE, *OPERATION_HINTS)) if self.random() < 0.1 else 0

    def request(self):
        kind = self.choice(("read", "write", "write"))
        operations = tuple((self.operation(kind), self.operation_flags()) for _ in range(self.randint(1, 4)))
        if IGNORED_BY_CEPH.search(" ".join(operation[0] for operation, _ in operations)):
            return self.request()
        flags = self.choice(REQUEST_FLAGS) if self.random() < 0.15 else 0
        return Request(kind, operations, flags, self.choice((None, None, 0, 1)) if kind == "read" else None)

    def action(self):
        if self.random() < 0.75:
            return self.request()
        cookie = self.choice((b"one", b"two"))
        others = [
            *[("snapshot",)] * 3,
            *[("rollback", self.randrange(2))] * 3,
            *[("lock", cookie, self.choice((None, None, b"", b"tag")), self.choice((0, 0, 1, 2)))] * 4,
            ("remove_snapshot", self.randrange(2)),
            ("unlock", cookie),
            ("lockers",),
            ("break_lock", cookie),
            ("getxattr", self.choice(KEYS)),
        ]
        return self.allowed(others + [("copy",)] * (self.random() < 0.3))

    def case(self):
        """The actions on one object, which is missing at first."""
        full = (("write", 0, b"a" * 8192), ("setxattr", b"a", b"1"), ("omap_set", {b"a": b"1", b"b": b"2", b"c": b""}))
        start = [Request("write", tuple((each, 0) for each in full))] if self.random() < 0.5 else []
        return start + [self.action() for _ in range(self.randint(1, 6))]


def names(action):
    if isinstance(action, Request):
        return [operation[0] + "+failok" * (flags == FAILOK) for operation, flags in action.operations]
    return [action[0]]


def may_be_refused(action):
    """True if Nacre may answer EOPNOTSUPP and change nothing. docs/block/ceph-clients.md must list these."""
    if not isinstance(action, Request):
        return False
    words = [operation[0] for operation, _ in action.operations]
    after_change = itertools.dropwhile(lambda word: word in COMPARISONS or word == "assert_exists", words)
    return "checksum" in words or action.kind == "write" and not COMPARISONS.isdisjoint(after_change)


def removes(action, result):
    return result == 0 and any(name.partition("+")[0] == "remove" for name in names(action))


def code(result):
    """The kind of a result. Below -4094, it is the offset of a mismatch."""
    if not isinstance(result, int) or result >= 0:
        return "success" if not result else "a value"
    return "a mismatch" if result < -4094 else errorcode.get(-result, str(result))


def first_difference(action, answers, states):
    """What differs, with the values of Ceph and Nacre."""
    (their_result, their_outputs), (our_result, our_outputs) = answers
    # Ceph keeps the 1 of a comparison as the result of later operations that set none.
    same = {(1, 0)} if "cmpxattr" in " ".join(names(action)[:-1]) else set()
    if their_result != our_result and (their_result, our_result) not in same:
        return f"{code(our_result)} instead of {code(their_result)}", their_result, our_result
    for name, theirs, ours in zip(names(action), their_outputs, our_outputs, strict=False):
        # Ceph gives no operation the error if it refuses a request before it begins, as for a missing object.
        # librados then reports EIO for those whose output it cannot decode.
        if theirs and our_result < 0 and theirs[0] in (0, -EIO) and ours == (our_result, theirs[1]):
            continue
        if theirs != ours and not ((theirs[0], ours[0]) in same and theirs[1] == ours[1]):
            return f"the {'result' if theirs[0] != ours[0] else 'output'} of {name}", theirs, ours
    for part in states[0] | states[1]:
        if states[0].get(part) != states[1].get(part):
            return f"{part.rstrip(' 0123456789')} afterwards", states[0].get(part), states[1].get(part)
    return None


def simpler(actions):
    """All cases with one action, operation or flag less."""
    for at, action in enumerate(actions):
        before, after = actions[:at], actions[at + 1 :]
        yield before + after
        if not isinstance(action, Request):
            continue
        variants = [replace(action, flags=0), replace(action, snapshot=None)]
        for index, (operation, _) in enumerate(action.operations):
            left, right = action.operations[:index], action.operations[index + 1 :]
            variants += [replace(action, operations=(*left, *rest, *right)) for rest in ([], [(operation, 0)])]
        yield from ([*before, each, *after] for each in variants if each != action and each.operations)


class Comparison:
    def __init__(self, *sides):
        self.sides = sides
        self.numbers = itertools.count()

    def run(self, actions):
        """Returns the actions up to the first difference, and that difference."""
        name = f"object{next(self.numbers)}"
        subjects = [Subject(connection, rados, name) for connection, rados in self.sides]
        before = subjects[1].state()
        for count, action in enumerate(actions, 1):
            answers = [subject.act(action) for subject in subjects]
            states = [subject.state() for subject in subjects]
            if may_be_refused(action) and answers[1][0] == -EOPNOTSUPP and states[1] == before:
                break
            if difference := first_difference(action, answers, states):
                return actions[:count], difference
            # After a snapshot, Ceph keeps a whiteout of an object that one request creates and removes. Later
            # comparisons find that whiteout. Nacre keeps nothing.
            if subjects[0].snapshots and removes(action, answers[0][0]) and states[1] == before:
                break
            before = states[1]
        return None

    def minimal(self, actions, difference):
        """Simplifies a case for as long as it has any difference, so that most cases with one cause become the same."""
        while found := next(filter(None, map(self.run, simpler(actions))), None):
            actions, difference = found
        return actions, difference


def test_librados_gets_the_same_answers(real_ceph, ceph, pool, pytestconfig):
    seed, cases = pytestconfig.getoption("seed"), pytestconfig.getoption("steps") or CASES
    dice = Dice(seed, pytestconfig.getoption("leave_out").split(","))
    clients = ((real_ceph, real_ceph.pool), (ceph, pool))
    comparison = Comparison(*((Connection(each.conf, name), each.rados.extended("-p", name)) for each, name in clients))
    call, kinds = Caller(), set()
    brief = reprlib.Repr()
    brief.maxstring = brief.maxother = 60
    for number in range(cases):
        actions = dice.case()
        try:
            if not (found := call(lambda actions=actions: comparison.run(actions))):
                continue
            # Simplifying takes time, so a case that has all the marks of a known one is skipped.
            marks = set(names(found[0][-1]))
            if any(what == found[1][0] and marks.issuperset(operations) for what, operations in kinds):
                continue
            actions, (what, theirs, ours) = call(lambda found=found: comparison.minimal(*found))
        except AssertionError as error:
            error.add_note("\n".join([f"case {number} of seed {seed}:", *map(str, actions)]))
            raise
        kind = what, tuple(names(actions[-1]))
        if kind not in kinds:
            kinds.add(kind)
            lines = [f"{what}:", *map(str, actions), f"Ceph:  {brief.repr(theirs)}", f"Nacre: {brief.repr(ours)}"]
            print("\n    ".join(lines), flush=True)
    for connection, _ in comparison.sides:
        connection.close()
    if kinds:
        pytest.fail(f"{len(kinds)} kinds of differences with --seed {seed} --steps {cases}", pytrace=False)
