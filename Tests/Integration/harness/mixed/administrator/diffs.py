"""What a file of `rbd export-diff` does to an image."""

import io
from dataclasses import dataclass, field

BANNER = b"rbd diff v1\n"


@dataclass
class Diff:
    start: str | None = None
    end: str | None = None
    size: int = 0
    writes: list[tuple[int, bytes]] = field(default_factory=list)

    @classmethod
    def parse(cls, data):
        diff, stream = cls(), io.BytesIO(data)

        def number(length=8):
            return int.from_bytes(stream.read(length), "little")

        assert stream.read(len(BANNER)) == BANNER
        while (tag := stream.read(1)) != b"e":
            if tag in (b"f", b"t"):
                setattr(diff, "start" if tag == b"f" else "end", stream.read(number(4)).decode())
            elif tag == b"s":
                diff.size = number()
            else:
                assert tag in (b"w", b"z"), f"a diff has the record {tag}"
                offset, length = number(), number()
                diff.writes.append((offset, stream.read(length) if tag == b"w" else bytes(length)))
        return diff

    def applied_to(self, data):
        result = bytearray(data[: self.size].ljust(self.size, b"\0"))
        for offset, piece in self.writes:
            result[offset : offset + len(piece)] = piece
        return result
