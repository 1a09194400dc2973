"""Writes one file with each write method, and then applies one sync method to it.

    python3 write_methods.py DIRECTORY SYNC

Each file in DIRECTORY is named METHOD.CASE. It ends up with SIZE bytes of "n" after its first
START bytes. The script prints the name of each file to which the sync method applies.
"""

import ctypes
import os
import sys

START, SIZE = 4096, 8192
DATA = b"n" * SIZE
READ, WRITE, SHARED, MS_ASYNC, MS_SYNC, MAY_MOVE = 1, 2, 1, 1, 4, 1
directory, sync = sys.argv[1:]
libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = libc.mremap.restype = ctypes.c_void_p
pointer, long = ctypes.c_void_p, ctypes.c_long


def source():
    file = os.memfd_create("source")
    os.pwrite(file, DATA, 0)
    return file


def pipe():
    reader, writer = os.pipe()
    os.write(writer, DATA)
    return reader


def mapping(file, protection=READ | WRITE, size=SIZE):
    return pointer(libc.mmap(None, long(size), protection, SHARED, file, long(START)))


def protected(file):
    address = mapping(file, READ)
    assert libc.mprotect(address, long(SIZE), READ | WRITE) == 0
    return address


def grown(file):
    return pointer(libc.mremap(mapping(file, size=1), long(1), long(SIZE), MAY_MOVE))


def moved_and_protected(file):
    address = pointer(libc.mremap(mapping(file, READ, 1), long(1), long(SIZE), MAY_MOVE))
    assert libc.mprotect(address, long(SIZE), READ | WRITE) == 0
    return address


flag = getattr(os, sync, 0)
CALLS = {
    "write": lambda file: os.write(file, DATA),
    "writev": lambda file: os.writev(file, [DATA]),
    "pwrite": lambda file: os.pwrite(file, DATA, START),
    "pwritev2": lambda file: os.pwritev(file, [DATA], START, flag if "RWF" in sync else 0),
    "sendfile": lambda file: os.sendfile(file, source(), 0, SIZE),
    "splice": lambda file: os.splice(pipe(), file, SIZE),
    "splice-at": lambda file: os.splice(pipe(), file, SIZE, offset_dst=START),
    "copy": lambda file: os.copy_file_range(local_source, file, SIZE, 0),
    "copy-at": lambda file: os.copy_file_range(local_source, file, SIZE, 0, START),
}
MAPPINGS = {"mmap": mapping, "mprotect": protected, "mremap": grown, "both": moved_and_protected}
local_source = os.open(f"{directory}/../source", os.O_RDWR | os.O_CREAT)
os.write(local_source, DATA)

for name in sorted(os.listdir(directory)):
    method, path = name.split(".")[0], f"{directory}/{name}"
    if ("RWF" in sync and method != "pwritev2") or ("O_" in sync and method in MAPPINGS):
        continue
    file = os.open(path, os.O_RDWR | (flag if sync.startswith("O_") else 0))
    if method in MAPPINGS:
        os.ftruncate(file, START + SIZE)
        address = MAPPINGS[method](file)
        ctypes.memmove(address, DATA, SIZE)
    else:
        if method not in ("pwrite", "pwritev2", "splice-at", "copy-at"):
            os.lseek(file, START, os.SEEK_SET)
        assert CALLS[method](file) == SIZE
        address = mapping(file, READ)
    if sync in ("fsync", "fdatasync"):
        getattr(os, sync)(file)
    elif sync == "fsync-of-another-descriptor":
        os.fsync(os.open(path, os.O_RDONLY))
    elif sync == "fsync-of-the-directory":
        os.fsync(os.open(directory, os.O_RDONLY))
    elif sync == "fsync-that-fails":
        assert libc.fsync(os.open(path, os.O_PATH)) == -1
    elif sync in ("MS_SYNC", "MS_ASYNC"):
        assert libc.msync(address, long(SIZE), MS_SYNC if sync == "MS_SYNC" else MS_ASYNC) == 0
    elif sync == "msync-of-another-file":
        assert libc.msync(mapping(local_source), long(1), MS_SYNC) == 0
    elif sync == "msync-that-fails":
        assert libc.msync(pointer(address.value + 1), long(SIZE), MS_SYNC) == -1
    elif sync == "sync_file_range":
        assert libc.sync_file_range(file, long(0), long(0), 7) == 0
    elif sync == "syncfs-that-fails":
        assert libc.syncfs(-1) == -1
    print(name)
if sync == "syncfs":
    assert libc.syncfs(local_source) == 0
