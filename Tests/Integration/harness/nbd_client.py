"""The process behind `disks.NBDClient`: it reads a request from each line, and prints the result."""

import sys

import nbd

handle = nbd.NBD()
handle.connect_uri(sys.argv[1])
print("connected", flush=True)
for line in sys.stdin:
    try:
        match line.split():
            case ["write", byte]:
                handle.pwrite(bytes([int(byte)]) * 4096, 0)
                print("ok", flush=True)
            case ["read"]:
                print(handle.pread(4096, 0)[0], flush=True)
            case ["disconnect"]:
                handle.shutdown()
                print("ok", flush=True)
                break
    except nbd.Error as error:
        print(error.errno, flush=True)
