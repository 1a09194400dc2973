"""Appends to a file, and asserts at each start that nothing acknowledged is lost. usage: journal.py FILE MODE

It also does what real containers do beside keeping data: it writes a log, a cache and settings, changes the mode of an
image's file, and removes others.
"""
import json
import mmap
import os
import socket
import sys
import time

PATH, MODE = sys.argv[1:]
ACKNOWLEDGED = os.environ["RASHOMON_SCRATCH"] + "/acknowledged"
INITIAL = b"from the image\n" if PATH.endswith("seed.db") else b""
RECORD = b"r" * 4096


def read(path):
    return open(path, "rb").read() if os.path.exists(path) else b""


def write(path, data, mode="wb"):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, mode) as file:
        file.write(data)


def report(event):
    write(os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"], json.dumps(event).encode() + b"\n", "ab")


def always(condition, message):
    print(f"{condition}: {message}", flush=True)
    report({"assert_type": "always", "condition": condition, "message": message})


def sync_directory():
    directory = os.open(os.path.dirname(PATH), os.O_RDONLY)
    os.fsync(directory)
    os.close(directory)


def set_up():
    write("/home/db/generated.conf", b"size = 1\n" * 9999)
    write("/home/db/server.log", b"12:00:00 started\n" * 9999)
    write("/home/db/__pycache__/module.pyc", b"\1" * 99999)
    write("/run/db/state", b"\1" * 99999)
    os.chmod("/home/db/unchanged.db", 0o600)
    os.remove("/home/db/removed.db")
    os.remove("/home/db/emptied/file")
    os.rmdir("/home/db/emptied")
    os.mkdir("/home/db/emptied")
    write(PATH, b"", "ab")
    # The disks are synced when the first service is set up, which may be another one.
    sync_directory()
    write(ACKNOWLEDGED, b"")


def replace(size):
    with open(PATH + ".new", "wb") as file:
        file.write(read(PATH)[:size] + RECORD)
        file.flush()
        os.fsync(file.fileno())
    os.rename(PATH + ".new", PATH)
    sync_directory()


def append(size):
    if MODE == "rename":
        return replace(size)
    with open(PATH, "r+b", buffering=0) as file:
        if MODE == "msync":
            file.truncate(size + len(RECORD))
            with mmap.mmap(file.fileno(), 0) as memory:
                memory[size:] = RECORD
                memory.flush()
            return
        if os.pwrite(file.fileno(), RECORD, size) < len(RECORD):
            raise OSError("No space left")
        if MODE not in ("none", "none-until-restart"):
            os.fsync(file.fileno())


if not os.path.exists(ACKNOWLEDGED):
    set_up()
count, contents = len(read(ACKNOWLEDGED)), read(PATH)
always(contents.startswith(INITIAL + RECORD * count), "keeps acknowledged writes")
always(contents.startswith(INITIAL), "keeps the image's contents")
always(not os.path.exists("/home/db/removed.db") and not os.listdir("/home/db/emptied"), "keeps removals")
# Recovery waits for this port, so a slow start cannot end the run before the assertions.
listener = socket.create_server(("", 7000), backlog=1024)
report({"antithesis_setup": {"status": "complete"}})
while MODE == "none-until-restart" and count > 0:
    time.sleep(1)
while True:
    try:
        append(len(INITIAL) + len(RECORD) * count)
        write(ACKNOWLEDGED, b".", "ab")
        count += 1
    except OSError as error:
        print(error, flush=True)
    time.sleep(0.05)
