"""A single-node HTTP store of sets, which keeps one file for each element.

    python3 files.py ADDRESS DATA DIRECTORY [OPTION...]

The elements are stored in DIRECTORY. At each start, DATA gets a pid file, a stamp and a
configuration file.

OPTION       behaviour
sync         syncs each element before it acknowledges
no-files     keeps each element as a directory, and so writes no file
log          logs each request to a file in DATA
identity     creates a file at its first start without syncing it, and later exits if that is empty
io-at-start  exits at start unless io_uring works
io-at-once   exits at its first write unless Linux AIO works
io-later     exits at its 30th write unless Linux AIO works
io-fallback  tries io_uring at start, does without it, and crashes at its 30th write
io-lazy      like io-fallback, but tries io_uring at each write
"""

import _thread
import ctypes
import os
import socket
import sys

address, data, directory, *options = sys.argv[1:]
syscall = ctypes.CDLL(None).syscall
if "io-at-start" in options or "io-fallback" in options:
    works = syscall(425, 8, ctypes.create_string_buffer(120)) >= 0
    if not works and "io-at-start" in options:
        sys.exit("cannot start the disk thread")
if "identity" in options and not os.path.exists(f"{data}/identity"):
    with open(f"{data}/identity", "w") as file:
        print(address, file=file)
for name in os.listdir(data):
    if name.startswith("identity") and not os.path.getsize(f"{data}/{name}"):
        sys.exit(f"the file {name} is empty")
for name, text in [("store.pid", os.getpid()), ("started", os.getpid()), ("store.conf", address)]:
    with open(f"{data}/{name}", "w") as file:
        print(text, file=file)
os.makedirs(directory, exist_ok=True)
names = [it for it in os.listdir(directory) if it.endswith(".element")]
names = [it for it in names if "no-files" in options or os.path.getsize(f"{directory}/{it}")]
elements = [it.split(".")[:2] for it in names]
lock = _thread.allocate_lock()


def add(key, element):
    needs_aio = "io-at-once" in options or (len(elements) == 30 and "io-later" in options)
    if needs_aio and syscall(206, 8, ctypes.byref(ctypes.c_ulong(0))) != 0:
        os.abort()
    if "io-lazy" in options:
        syscall(425, 8, ctypes.create_string_buffer(120))
    if len(elements) == 30 and ("io-fallback" in options or "io-lazy" in options):
        os.abort()
    if "no-files" in options:
        os.makedirs(f"{directory}/{key}.{element}.element", exist_ok=True)
    else:
        with open(f"{directory}/{key}.{element}.element", "wb", buffering=0) as file:
            file.write(b"present")
            if "sync" in options:
                os.fsync(file)
    elements.append([key, element])


def serve(connection):
    reader = connection.makefile("rb")
    while request := reader.readline().decode().split():
        length = 0
        while header := reader.readline().strip().lower():
            if header.startswith(b"content-length:"):
                length = int(header[15:])
        key, body = request[1][1:], reader.read(length).decode()
        with lock:
            if "log" in options:
                with open(f"{data}/requests.log", "a") as log:
                    print(*request, file=log)
            if request[0] == "POST":
                add(key, body)
            reply = "[" + ",".join(it[1] for it in elements if it[0] == key) + "]"
        connection.sendall(f"HTTP/1.1 200 OK\r\nContent-Length: {len(reply)}\r\n\r\n{reply}".encode())


host, port = address.split(":")
listener = socket.create_server((host, int(port)))
while True:
    _thread.start_new_thread(serve, listener.accept()[:1])
