"""The administrator's files. All kinds share a few names, so that commands also get the wrong ones."""

from dataclasses import dataclass

from ..model import assert_equal
from .drawing import Deck

NAMES = ("f1", "f2", "f3", "f4", "f5")
# Formats in which a reader can tell that the end is missing.
WITH_END = ("diff", "history", "objects", "groups")

deck = Deck()


@dataclass
class File:
    """`kind` is its format, and `meaning` what a command must find in it."""

    kind: str
    data: bytes
    meaning: object = None


class Files(dict):
    """What the directory must contain, by path."""

    def __init__(self, administrator):
        self.a = administrator
        self.directory = administrator.workspace / "files"
        self.directory.mkdir()
        self.paths = [self.directory.relative_to(administrator.workspace.path) / name for name in NAMES]

    def _absolute(self, path):
        return self.directory / path.name

    def source(self, kind, producer):
        """A path to read, and its file or None. It mostly has this kind, which the step `producer` makes."""

        def fitting():
            return [path for path, file in self.items() if file.kind == kind]

        if not fitting():
            self.a.perform(producer)
        path = self.a.mostly(fitting(), self.paths)
        if is_of(file := self.get(path), *WITH_END) and self.a.chance(0.15):
            self.write(path, f"cut {file.kind}", file.data[: int(len(file.data) * self.a.random.uniform(0.6, 0.99))])
        return path, self.get(path)

    def destination(self, *kept):
        """A path to write. Its file is mostly removed first."""
        path = self.a.pick(*(path for path in self.paths if path not in kept))
        if self.a.chance(0.85) and self.pop(path, None):
            self._absolute(path).unlink()
        return path

    def write(self, path, kind, data, meaning=None):
        self.a.note(f"write {len(data)} bytes of {kind} to {path}")
        self._absolute(path).write_bytes(data)
        self[path] = File(kind, data, meaning)

    def adopt(self, path, kind, meaning=None):
        """Takes what a command has written. Returns its bytes."""
        self[path] = File(kind, self._absolute(path).read_bytes(), meaning)
        return self[path].data

    def check(self):
        assert sorted(path.name for path in self.directory.iterdir()) == sorted(path.name for path in self)
        for path, file in self.items():
            assert_equal(path, self._absolute(path).read_bytes(), file.data)


def is_of(file, *kinds):
    return file is not None and file.kind in kinds


@deck.add("(new file)", weight=2)
def new_file(a):
    pieces = [a.pick(a.random.randbytes, bytes)(a.pick(512, 4096, 70_144, 1 << 20)) for _ in range(3)]
    a.files.write(a.files.destination(), "raw", a.random.randbytes(512) + b"".join(pieces))
