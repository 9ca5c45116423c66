#!/usr/bin/python3
"""Images that later releases must read as they are.

usage: images.py fill URI EXPORT WRITES      writes that often, anywhere in it and of all sizes
       images.py digest URI EXPORT...        prints size and digest of each as JSON
       images.py compare URI FILE            prints a line for each export that differs from what `digest` printed
"""

import hashlib
import json
import random
import sys

import nbd

PART = 1 << 20


def opened(uri, export):
    handle = nbd.NBD()
    handle.connect_uri(f"{uri}/{export}")
    return handle


def fill(uri, export, writes):
    """The data repeats itself, so that a packed store is small; no two writes are alike."""
    dice = random.Random(f"{export} {writes}")
    handle = opened(uri, export)
    size = handle.get_size()
    for _ in range(int(writes)):
        count = min(size, dice.choice([1, 511, 512, 4096, 5000, 65536, 300000]))
        data = dice.randbytes(7) * (count // 7 + 1)
        handle.pwrite(data[:count], dice.randrange(size - count + 1))
    handle.flush()
    handle.shutdown()


def digest(uri, export):
    handle = opened(uri, export)
    size = handle.get_size()
    whole = hashlib.sha256()
    for offset in range(0, size, PART):
        whole.update(handle.pread(min(PART, size - offset), offset))
    handle.shutdown()
    return {"size": size, "sha256": whole.hexdigest()}


def compare(uri, path):
    with open(path, encoding="utf-8") as file:
        expected = json.load(file)
    for export, wanted in expected.items():
        try:
            found = digest(uri, export)
        except nbd.Error as error:
            print(f"{export} cannot be read: {error.string}")
            continue
        if found != wanted:
            print(f"{export} reads differently")


match sys.argv[1:]:
    case ["fill", uri, export, writes]:
        fill(uri, export, writes)
    case ["digest", uri, *exports]:
        print(json.dumps({export: digest(uri, export) for export in exports}, indent=1))
    case ["compare", uri, path]:
        compare(uri, path)
    case _:
        sys.exit(__doc__)
