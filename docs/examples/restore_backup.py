#!/usr/bin/env python3
"""Writes the disk in a backup to a new file, without Nacre. docs/internals/backups.md describes the format.

usage: restore_backup.py DIRECTORY POOL/IMAGE BACKUP FILE [KEY-FILE]

DIRECTORY is a directory target, or a copy of a bucket. Needs the packages zstd and python3-cryptography.
"""

import hashlib
import hmac
import json
import re
import struct
import subprocess
import sys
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
        require(magic == b"NACREBK1" and hashlib.sha256(front).digest() == checksum, f"{chain / name} is damaged")
        require(check == (derived("check")[:8] if key else bytes(8)), "the key is wrong or missing")
        head = json.loads(unpack(front[20:], chain, name + "#head"))
        if (head["backup"]["image"]["name"], head["backup"]["name"]) == (image, backup):
            found.append((chain, head, unpack(rest, chain, name + "#table")))
require(len(found) == 1, f"{len(found)} backups of {image} are named {backup}")

chain, head, table = found[0]
require(hashlib.sha256(table).hexdigest() == head["table_digest"], "the table of blocks is damaged")
with Path(output).open("xb") as file:
    file.truncate(head["backup"]["image"]["size"])
    for index, number, writer, digest in struct.iter_unpack("<QQQ32s", table):
        name = f"blocks/{number:010}.{writer:016x}/{index:013}"
        block = unpack((chain / name).read_bytes(), chain, name)
        actual = hmac.digest(derived("digest"), block, "sha256") if key else hashlib.sha256(block).digest()
        require(actual == digest, f"{chain / name} is damaged")
        file.seek(index * head["block_size"])
        file.write(block)
