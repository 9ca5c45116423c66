"""The loads of `tools/bench files`.

rates ONE TWO FILES PID: prints a metric and a value on each line. ONE and TWO are the same new directory in two mounts.
The last load kills the metadata server PID.
fill CONF DIRECTORY FILES: creates a directory with empty files through libcephfs.
list CONF DIRECTORY: lists a directory through libcephfs.
"""

import io
import multiprocessing
import os
import signal
import subprocess
import sys
import tarfile
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any


def create(directory: Path, count: int) -> None:
    directory.mkdir()
    for number in range(count):
        os.close(os.open(directory / str(number), os.O_WRONLY | os.O_CREAT))


def deliver(maildir: Path, sender: int, count: int) -> None:
    for number in range(count):
        name = f"{sender}.{number}"
        with open(maildir / "tmp" / name, "xb", buffering=0) as file:
            file.write(bytes(4096))
            os.fsync(file.fileno())
        os.rename(maildir / "tmp" / name, maildir / "new" / name)
        directory = os.open(maildir / "new", os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)


def archive(count: int) -> bytes:
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w") as tar:
        for number in range(count):
            member = tarfile.TarInfo(f"tar/{number // 50}/{number}")
            member.size = 4096
            tar.addfile(member, io.BytesIO(bytes(member.size)))
    return content.getvalue()


def in_processes(function: Callable[..., None], arguments: Iterable[tuple[Any, ...]]) -> None:
    calls = list(arguments)
    with multiprocessing.Pool(len(calls)) as pool:
        pool.starmap(function, calls, chunksize=1)


def rates(one: Path, two: Path, count: int, server: int) -> None:
    def measure(metric: str, operations: int, work: Callable[[], object]) -> None:
        start = time.monotonic()
        work()
        print(metric, round(operations / (time.monotonic() - start)))

    def for_each(action: Callable[[str], object]) -> Callable[[], object]:
        return lambda: [action(str(number)) for number in range(count)]

    for name in "tmp", "new":
        (one / name).mkdir(parents=True)
    tar = archive(count)
    measure("creates", count, lambda: create(one / "files", count))
    measure("stats_by_other_client", count, for_each(lambda name: (two / "files" / name).stat()))
    measure(
        "renames_of_shared_files",
        count,
        for_each(lambda name: (one / "files" / name).rename(one / "files" / f"{name}r")),
    )
    for_each(lambda name: (two / "files" / f"{name}r").stat())()
    measure("unlinks_of_shared_files", count, for_each(lambda name: (one / "files" / f"{name}r").unlink()))
    measure("tar_x", count, lambda: subprocess.run(["tar", "-x", "-C", one], input=tar, check=True))
    mails = count // 4
    measure("maildir_one_mount", mails, lambda: deliver(one, 0, mails))
    measure("maildir_two_mounts", 2 * mails, lambda: in_processes(deliver, [(one, 1, mails), (two, 2, mails)]))
    measure(
        "creates_16_processes", 16 * mails, lambda: in_processes(create, ((one / f"p{n}", mails) for n in range(16)))
    )
    start = time.monotonic()
    os.kill(server, signal.SIGKILL)
    (one / "after").mkdir()
    print("pause_after_kill_ms", round(1000 * (time.monotonic() - start)))


def mount(conf: str) -> Any:
    import cephfs  # type: ignore[import]

    client = cephfs.LibCephFS(conffile=conf)
    client.mount()
    return client


def fill(conf: str, directory: str, count: int) -> None:
    client, start = mount(conf), time.monotonic()
    client.mkdir(directory, 0o755)

    def fill_part(first: int) -> None:
        for number in range(first, min(first + 1000, count)):
            client.close(client.open(f"{directory}/file{number}", os.O_RDONLY | os.O_CREAT, 0o644))

    with ThreadPoolExecutor(64) as threads:
        list(threads.map(fill_part, range(0, count, 1000)))
    print(f"{count} files were created in {time.monotonic() - start:.0f} s")
    client.shutdown()


def list_files(conf: str, path: str) -> None:
    client, start = mount(conf), time.monotonic()
    directory, listed = client.opendir(path), -2
    while client.readdir(directory):
        listed += 1
    print(f"{listed} files of one directory were listed in {time.monotonic() - start:.1f} s")
    client.closedir(directory)
    client.shutdown()


if __name__ == "__main__":
    if sys.argv[1] == "rates":
        rates(Path(sys.argv[2]), Path(sys.argv[3]), int(sys.argv[4]), int(sys.argv[5]))
    elif sys.argv[1] == "fill":
        fill(sys.argv[2], sys.argv[3], int(sys.argv[4]))
    else:
        list_files(sys.argv[2], sys.argv[3])
