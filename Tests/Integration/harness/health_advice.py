"""Follows the commands that health checks print."""

import itertools
import re
import shlex

from .disks import MIB, assert_same, random_bytes
from .processes import TIMEOUT, wait_until

PLACEHOLDER = re.compile(r"\b[A-Z]+(?:-[A-Z]+)*\b")
KEPT = random_bytes(MIB, "kept")


def commands_in(text):
    """The commands between backticks, and those of Nacre after an apostrophe or a quotation mark."""
    return [first or second for first, second in re.findall(r"`([^`\n]+)`|['\"](nacre [^'\"]+)", text)]


def name_of(command):
    """The words between `nacre` and the first placeholder or option."""
    words = command.removeprefix("nacre ").split()
    return " ".join(itertools.takewhile(re.compile(r"[a-z][\w-]*").fullmatch, words))


class Advice:
    """Waits for a health check that mentions the subject. `text` is what `nacre health detail` prints for it."""

    def __init__(self, nacre, check, subject="", timeout=TIMEOUT):
        self.nacre, self.check, self.subject, self.timeout = nacre, check, subject, timeout
        self.text = wait_until(f"health reports {check} {subject}", self._printed, timeout)

    def _printed(self):
        found = re.search(rf"^\[\w+\] {self.check}:.*\n(?: .*\n)*", self.nacre("health", "detail"), re.MULTILINE)
        return found[0] if found and self.subject in found[0] else None

    def find(self, pattern):
        """The value for a placeholder, which the text must have."""
        found = re.search(pattern, self.text)
        assert found, f"no {pattern} in: {self.text}"
        return found[1]

    def words(self, name, /, **values):
        """The printed command with this name and exactly these placeholders, filled in, and without `nacre`."""
        values = {key.upper().replace("_", "-"): shlex.quote(str(value)) for key, value in values.items()}
        for command in (each.removeprefix("nacre ") for each in commands_in(self.text)):
            if f"{command} ".startswith(f"{name} ") and set(PLACEHOLDER.findall(command)) == set(values):
                return shlex.split(PLACEHOLDER.sub(lambda found: values[found[0]], command))
        raise AssertionError(f"no `{name}` with the placeholders {list(values)} in: {self.text}")

    def run(self, name, /, **values):
        return self.nacre(*self.words(name, **values))

    def wait_for_end(self):
        wait_until(f"{self.check} {self.subject} ends", lambda: not self._printed(), self.timeout)


def store_image(nacre, image="rbd/kept", *options):
    """Creates an image with the content `KEPT`."""
    (nacre.workspace / "kept").write_bytes(KEPT)
    nacre("rbd", "import", "--no-progress", "--object-size", "64K", *options, "kept", image)


def check_image(nacre, image="rbd/kept"):
    assert_same(nacre("rbd", "export", "--no-progress", image, "-", text=False), KEPT)


def renew_pool(nacre, groups=4):
    """Replaces the pool `rbd` by one with few PGs."""
    nacre("osd", "pool", "delete", "rbd", "rbd", "--yes-i-really-really-mean-it")
    nacre("osd", "pool", "create", "rbd", groups)
    nacre("rbd", "pool", "init", "rbd")
