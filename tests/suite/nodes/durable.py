"""A single-node HTTP store of sets, with optional durability bugs.

    python3 durable.py ADDRESS DATA STORAGE BUG

`POST /key` adds the body to a set, and `GET /key` returns the set.

STORAGE   BUG              behaviour
log       none             appends to a log, syncs it, then acknowledges
log       missing-fsync    does not sync the log
log       early-ack        acknowledges before it appends
snapshot  none             writes and syncs a new file, renames it, then syncs the directory
snapshot  unsynced-rename  does not sync the directory
any       half-created     does not start after a crash before it has created its file
any       hangs            listens but never answers after such a crash
any       empty-file       does not start if its file `pid` is empty

It imports little, so that it restarts quickly on a busy machine.
"""
import _thread
import os
import socket
import sys

address, data, storage, bug = sys.argv[1:]
path = os.path.join(data, storage)
marker = os.path.join(data, "created")
if bug == "half-created" and os.path.exists(marker) and not os.path.exists(path):
    sys.exit("the data is incomplete")
hangs = bug == "hangs" and os.path.exists(marker) and not os.path.exists(path)
os.makedirs(marker, exist_ok=True)
pid = os.path.join(data, "pid")
if bug == "empty-file" and os.path.exists(pid) and not os.path.getsize(pid):
    sys.exit("the file pid is empty")
with open(pid, "wb", buffering=0) as file:
    file.write(b"%d" % os.getpid())
    file.write(b"\n")
directory = os.open(data, os.O_RDONLY)
lock = _thread.allocate_lock()

# Recovery drops a torn last line, and syncs what a killed process left in the page cache.
file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND)
stored = os.read(file, os.fstat(file).st_size)
stored = stored[: stored.rfind(b"\n") + 1]
os.ftruncate(file, len(stored))
os.fsync(file)
os.fsync(directory)
lines = stored.splitlines(keepends=True)


def append_to_log():
    os.write(file, lines[-1])
    if bug != "missing-fsync":
        os.fsync(file)


def replace_snapshot():
    new = os.open(path + ".new", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    os.write(new, b"".join(lines))
    os.fsync(new)
    os.close(new)
    os.rename(path + ".new", path)
    if bug != "unsynced-rename":
        os.fsync(directory)


def respond(connection, body):
    head = b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n" % len(body)
    try:  # noqa: SIM105 (importing contextlib would slow the start)
        connection.sendall(head + body)
    except OSError:
        pass  # The client has timed out.


def serve(connection):
    with connection, connection.makefile("rb") as stream:
        request, length = stream.readline().split(), 0
        while header := stream.readline().strip().lower():
            if header.startswith(b"content-length:"):
                length = int(header.split(b":")[1])
        body = stream.read(length)
        if len(request) != 3 or len(body) != length:
            return
        if hangs:
            return
        prefix = request[1] + b" "
        with lock:
            if request[0] == b"GET":
                members = (line[len(prefix) : -1] for line in lines if line.startswith(prefix))
                respond(connection, b"[%s]" % b",".join(dict.fromkeys(members)))
                return
            lines.append(prefix + body + b"\n")
            if bug == "early-ack":
                respond(connection, b"")
            try:
                {"log": append_to_log, "snapshot": replace_snapshot}[storage]()
            except OSError:
                lock.acquire()  # After a disk error it answers nothing until it is restarted.
            if bug != "early-ack":
                respond(connection, b"")


host, port = address.split(":")
listener = socket.create_server((host, int(port)))
while True:
    _thread.start_new_thread(serve, (listener.accept()[0],))
