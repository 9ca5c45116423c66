#!/usr/bin/env python3
"""Writes the disk in a backup to a new file, without Nacre. docs/internals/backups.md describes the format.

usage: restore_backup.py DIRECTORY POOL/IMAGE BACKUP FILE [KEY-FILE]

DIRECTORY is a directory target, or a copy of a bucket. Needs the packages zstd and python3-cryptography.
"""

import hashlib
import hmac
import io
import json
import re
import struct
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

directory, image, backup, output, *key_file = sys.argv[1:]
key = bytes.fromhex(re.findall("[0-9a-fA-F]{64}", Path(key_file[0]).read_text())[0]) if key_file else b""


def derived(purpose: str) -> bytes:
    return hmac.digest(key, purpose.encode(), "sha256")


def unpack(stored: bytes, chain: Path, name: str) -> bytes:
    if key:
        label = f"{chain.name.split('.')[2]}/{name}"
        stored = AESGCM(derived(f"seal {label}")).decrypt(stored[:12], stored[12:], label.encode())
    return subprocess.run(["zstd", "-d"], input=stored, stdout=subprocess.PIPE, check=True).stdout


def require(condition: bool, problem: str) -> None:
    if not condition:
        sys.exit(problem)


found = []
for commit in Path(directory).glob("*.*.*/commits/" + "[0-9]" * 10):
    chain = commit.parent.parent
    kind, attempt = commit.read_text().split()
    name = f"manifests/{commit.name}.{attempt}"
    if kind == "backup" and (chain / name).exists():
        manifest = (chain / name).read_bytes()
        magic, check, length = struct.unpack_from("<8s8sI", manifest)
        front, checksum, rest = manifest[: 20 + length], manifest[20 + length : 52 + length], manifest[52 + length :]
        require(hashlib.sha256(front).digest() == checksum, f"{chain / name} is damaged")
        require(magic in (b"NACREBK1", b"NACREBK2"), f"{chain / name} has a later format")
        require(check == (derived("check")[:8] if key else bytes(8)), "the key is wrong or missing")
        head = json.loads(unpack(front[20:], chain, name + "#head"))
        if (head["backup"]["image"]["name"], head["backup"]["name"]) == (image, backup):
            found.append((chain, head, unpack(rest, chain, name + "#table")))
require(len(found) == 1, f"{len(found)} backups of {image} are named {backup}")

chain, head, table = found[0]
require(hashlib.sha256(table).hexdigest() == head["table_digest"], "the table of blocks is damaged")
size, block_size, fan_out = head["backup"]["image"]["size"], head["block_size"], head.get("fan_out")
piece_size = (block_size + 511) // 512


def load(number: int, writer: int, index: int) -> bytes:
    name = f"blocks/{number:010}.{writer:016x}/{index:013}"
    return unpack((chain / name).read_bytes(), chain, name)


def checked(content: bytes, digest: bytes, what: str) -> bytes:
    actual = hmac.digest(derived("digest"), content, "sha256") if key else hashlib.sha256(content).digest()
    require(actual == digest, f"{what} is damaged")
    return content


def blocks(entries: bytes, level: int) -> Iterator[tuple[int, bytes]]:
    stream = io.BytesIO(entries)
    while entry := stream.read(72 if level else 56):
        index, number, writer, digest = struct.unpack_from("<QQQ32s", entry)
        content = load(number, writer, level * 10**13 + index)
        if level:
            yield from blocks(checked(content, digest, f"page {index} of level {level}"), level - 1)
            continue
        block = bytearray(content)
        for _ in range(stream.read(1)[0] if fan_out else 0):
            number, writer, bitmap = struct.unpack("<QQ64s", stream.read(80))
            patch = io.BytesIO(load(number, writer, index))
            for piece in range(512):
                if bitmap[piece // 8] >> piece % 8 & 1:
                    block[piece * piece_size : (piece + 1) * piece_size] = patch.read(piece_size)
        yield index, checked(bytes(block), digest, f"block {index}")


depth = 0
while fan_out and block_size * fan_out ** (depth + 1) < size:
    depth += 1
with Path(output).open("xb") as file:
    file.truncate(size)
    for index, block in blocks(table, depth):
        file.seek(index * block_size)
        file.write(block)
