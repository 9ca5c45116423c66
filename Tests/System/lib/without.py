"""Runs a command for which some system calls do nothing: a seccomp filter answers them.

usage: without.py uring|flushes COMMAND...

uring: io_uring is forbidden, as container runtimes forbid it.
flushes: fsync and its like succeed at once, whoever in the process calls them. What io_uring flushes is not caught.
"""

import ctypes
import os
import platform
import struct
import sys

PR_SET_SECCOMP, SECCOMP_MODE_FILTER, PR_SET_NO_NEW_PRIVS = 22, 2, 38
EPERM, SUCCESS = 1, 0
ALLOW, ERRNO = 0x7FFF0000, 0x00050000
IO_URING_SETUP = 425  # the same number on every architecture
FLUSHES = {  # fsync, fdatasync, sync, syncfs
    "x86_64": (74, 75, 162, 306),
    "aarch64": (82, 83, 81, 267),
}


def instruction(code, jump_true, jump_false, value):
    return struct.pack("HBBI", code, jump_true, jump_false, value)


def answering(calls, error):
    """The filter's program: these calls end with `error`, all others are made."""
    steps = [instruction(0x20, 0, 0, 0)]  # load the number of the call
    for call in calls:
        steps += [instruction(0x15, 0, 1, call), instruction(0x06, 0, 0, ERRNO | error)]
    return b"".join([*steps, instruction(0x06, 0, 0, ALLOW)])


class Program(ctypes.Structure):
    _fields_ = [("count", ctypes.c_ushort), ("filter", ctypes.c_char_p)]


what, *command = sys.argv[1:]
program = answering(*{"uring": ((IO_URING_SETUP,), EPERM), "flushes": (FLUSHES[platform.machine()], SUCCESS)}[what])
libc = ctypes.CDLL(None, use_errno=True)
filter = Program(len(program) // 8, program)
if libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or libc.prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.byref(filter)):
    sys.exit(f"cannot set the filter: {os.strerror(ctypes.get_errno())}")
os.execvp(command[0], command)
