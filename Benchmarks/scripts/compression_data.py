"""The data of bench-compression.

compression_data.py join FILE...              prints the pieces of 64 KiB that are not all zeros
compression_data.py preview FILE              prints the data with a tenth of its blocks replaced by other ones of it
compression_data.py overwrite FILE URI        makes the same change to an image, in random order
"""

import random
import sys
from collections import deque
from collections.abc import Iterator
from pathlib import Path

import nbd  # type: ignore

BLOCK = 4 << 10
PIECE = 64 << 10
DEPTH = 32


def join(paths: list[str]) -> None:
    for path in paths:
        with open(path, "rb") as file:
            while piece := file.read(PIECE):
                if piece != bytes(PIECE):
                    sys.stdout.buffer.write(piece)


def changes(data: bytes) -> Iterator[tuple[int, bytes]]:
    rng, offsets = random.Random(1), range(0, len(data), BLOCK)
    for offset in rng.sample(offsets, len(offsets) // 10):
        source = rng.choice(offsets)
        yield offset, data[source : source + BLOCK]


def overwritten(data: bytes) -> bytearray:
    result = bytearray(data)
    for offset, block in changes(data):
        result[offset : offset + BLOCK] = block
    return result


def overwrite(data: bytes, uri: str) -> None:
    handle = nbd.NBD()
    handle.connect_uri(uri)
    in_flight: deque[int] = deque()

    def drain(limit: int) -> None:
        while len(in_flight) > limit:
            cookie = in_flight.popleft()
            while not handle.aio_command_completed(cookie):
                handle.poll(-1)

    for offset, block in changes(data):
        in_flight.append(handle.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(block)), offset))
        drain(DEPTH - 1)
    drain(0)
    handle.shutdown()


def main() -> None:
    match sys.argv[1:]:
        case ["join", *paths]:
            join(paths)
        case ["preview", path]:
            sys.stdout.buffer.write(overwritten(Path(path).read_bytes()))
        case ["overwrite", path, uri]:
            overwrite(Path(path).read_bytes(), uri)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
