"""Compressed pools, and data for them."""

import random

from .commands import Command
from .processes import CommandError, wait_until
from .workspace import SEED

# Compressible data has runs of so many random bytes, each followed by as many equal ones.
RUN = 512


def half_random(rng: random.Random, size: int) -> bytes:
    """Data that shrinks to a little more than half."""
    return b"".join(rng.randbytes(RUN) + b"-" * RUN for _ in range(0, size, 2 * RUN))[:size]


def compressible_bytes(size: int, seed: object = "") -> bytes:
    return half_random(random.Random(f"{SEED} {seed}"), size)


def enable_compression(nacre: Command, pool: str, algorithm: str = "lz4") -> None:
    """Also makes data cold after a second, so the cluster must not be the shared one."""
    nacre("osd", "pool", "set", pool, "compression_algorithm", algorithm)
    nacre("osd", "pool", "set", pool, "compression_mode", "force")
    # Blocks that are packed before that do not count as compressed.
    nacre("config", "set", "osd", "osd_compression_delay", 1)


def pool_statistics(nacre: Command, pool: str) -> dict[str, int]:
    return next(each["stats"] for each in nacre.json("df", "detail")["pools"] if each["name"] == pool)


def wait_until_compressed(nacre: Command, pool: str, plain_bytes: float = 1) -> dict[str, int]:
    """Waits until nothing is left to do, and so many bytes of all copies are compressed. Returns the statistics."""

    def final_statistics() -> dict[str, int]:
        statistics = pool_statistics(nacre, pool)
        if statistics["compress_pending_bytes"] or statistics["compress_under_bytes"] < plain_bytes:
            raise CommandError(statistics)
        return statistics

    return wait_until(f"{pool} is compressed", final_statistics)
