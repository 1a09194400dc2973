"""The reference store's log file, and the ways to make a write durable.

Each method takes a file's path, its whole new contents, and the length of the part that is already durable.
"""
import json
import os
import zlib

PROT_READ, PROT_WRITE, MAP_SHARED, MS_SYNC, AT_FDCWD, RENAME_EXCHANGE, AT_SYMLINK_FOLLOW = 1, 2, 1, 4, -100, 2, 0x400


class Open:
    """A file descriptor that is closed at the end of a `with` block."""

    def __init__(self, path, flags=0):
        self.file = os.open(path, flags if os.path.isdir(path) else flags | os.O_RDWR, 0o644)

    def __enter__(self):
        return self.file

    def __exit__(self, *_):
        os.close(self.file)


def c_call(name, *arguments):
    import ctypes  # Imported late, because it slows down the start.

    function = getattr(ctypes.CDLL(None, use_errno=True), name)
    function.restype = ctypes.c_long if name in ("mmap", "memmove") else ctypes.c_int
    result = function(*(ctypes.c_long(it) if isinstance(it, int) else it for it in arguments))
    if result == -1:
        raise OSError(ctypes.get_errno(), name)
    return result


def expect_length(written, data):
    if written != len(data):
        raise OSError("short write")


def write_then(sync, flags=0):
    def method(path, data, offset):
        with Open(path, flags) as file:
            expect_length(os.pwrite(file, data[offset:], offset), data[offset:])
            sync(file)

    return method


def sync_duplicate(file):
    duplicate = os.dup(file)
    os.fsync(duplicate)
    os.close(duplicate)


def sync_in_child(file):
    child = os.fork()
    if child == 0:
        status = 1
        try:
            os.fsync(file)
            status = 0
        finally:
            os._exit(status)
    if os.waitpid(child, 0)[1]:
        raise OSError("fsync failed in the child")


def write_with_flag(path, data, offset):
    with Open(path) as file:
        expect_length(os.pwritev(file, [data[offset:]], offset, os.RWF_DSYNC), data[offset:])


def copy_with(copy, flags):
    def method(path, data, offset):
        with Open(path + ".staging", os.O_CREAT | os.O_TRUNC) as source, Open(path, flags) as target:
            expect_length(os.pwrite(source, data[offset:], 0), data[offset:])
            os.lseek(target, offset, os.SEEK_SET)
            expect_length(copy(source, target, len(data) - offset), data[offset:])

    return method


def splice(source, target, length):
    reader, writer = os.pipe()
    copied = os.splice(reader, target, os.splice(source, writer, length))
    os.close(reader)
    os.close(writer)
    return copied


def map_with(protection):
    def method(path, data, offset):
        with Open(path) as file:
            os.ftruncate(file, len(data))
            # Without allocated blocks, a full disk would raise SIGBUS.
            os.posix_fallocate(file, offset, len(data) - offset)
            address = c_call("mmap", 0, len(data), protection, MAP_SHARED, file, 0)
            if not protection & PROT_WRITE:
                c_call("mprotect", address, len(data), PROT_READ | PROT_WRITE)
            c_call("memmove", address + offset, data[offset:], len(data) - offset)
            c_call("msync", address, len(data), MS_SYNC)
            c_call("munmap", address, len(data))

    return method


def write_synced(file, data):
    expect_length(os.write(file, data), data)
    os.fsync(file)


def remove(path):
    if os.path.exists(path):
        os.unlink(path)


def sync_parent(path):
    with Open(os.path.dirname(path)) as directory:
        os.fsync(directory)


def replace_with(install):
    def method(path, data, _):
        remove(path + ".new")
        with Open(path + ".new", os.O_CREAT) as file:
            write_synced(file, data)
        install(path + ".new", path)
        sync_parent(path)

    return method


def exchange(new, path):
    c_call("renameat2", AT_FDCWD, new.encode(), AT_FDCWD, path.encode(), RENAME_EXCHANGE)


def link(new, path):
    remove(path + ".link")
    os.link(new, path + ".link")
    os.rename(path + ".link", path)


def link_unnamed(path, data, _):
    remove(path + ".link")
    with Open(os.path.dirname(path), os.O_TMPFILE | os.O_RDWR) as file:
        write_synced(file, data)
        name = f"/proc/self/fd/{file}".encode()
        c_call("linkat", AT_FDCWD, name, AT_FDCWD, (path + ".link").encode(), AT_SYMLINK_FOLLOW)
    os.rename(path + ".link", path)
    sync_parent(path)


METHODS = {
    "fsync": write_then(os.fsync),
    "fdatasync": write_then(os.fdatasync),
    "syncfs": write_then(lambda file: c_call("syncfs", file)),
    "dup": write_then(sync_duplicate),
    "child": write_then(sync_in_child),
    "o-dsync": write_then(lambda _: None, os.O_DSYNC),
    "rwf-dsync": write_with_flag,
    "copy-file-range": copy_with(os.copy_file_range, os.O_DSYNC),
    "sendfile": copy_with(lambda source, target, length: os.sendfile(target, source, 0, length), os.O_SYNC),
    "splice": copy_with(splice, os.O_DSYNC),
    "msync": map_with(PROT_READ | PROT_WRITE),
    "mprotect": map_with(PROT_READ),
    "rename": replace_with(os.rename),
    "exchange": replace_with(exchange),
    "link": replace_with(link),
    "o-tmpfile": link_unnamed,
    "unsynced": write_then(lambda _: None),
}


def encode(record):
    text = json.dumps(record).encode()
    return b"%08x %s\n" % (zlib.crc32(text), text)


def read_intact_prefix(path):
    records = []
    if os.path.exists(path):
        with open(path, "rb") as file:
            for line in file:
                if line != b"%08x %s\n" % (zlib.crc32(line[9:-1]), line[9:-1]):
                    break
                records.append(json.loads(line[9:]))
    return records


class Log:
    """A list of records. It is kept in two files, so that it survives damage to either."""

    def __init__(self, directory, method):
        if not os.path.isdir(directory):
            os.mkdir(directory)
        sync_parent(directory)
        self.paths, self.method = [directory + "/first.log", directory + "/second.log"], METHODS[method]
        self.records, self.data = [], b""
        # Rewriting repairs a damaged file, and makes durable what a killed process had not synced.
        self.replace(max(map(read_intact_prefix, self.paths), key=len))

    def replace(self, records):
        self.records, self.data = records, b"".join(map(encode, records))
        for path in self.paths:
            METHODS["rename"](path, self.data, 0)

    def append(self, record):
        offset = len(self.data)
        self.records.append(record)
        self.data += encode(record)
        for path in self.paths:
            self.method(path, self.data, offset)
