"""Makes a known list of disk calls, and prints the name of each once it has returned.

As a node (`calls.py DATA`), it makes them when it is asked to stop, and crashes if one fails. As a
command, it makes them at once, and fails after it has been killed before each of them.
"""

import os
import signal
import sys
import time

COUNT = 8


def make_calls(data):
    directory = f"{data}/{time.time_ns()}"
    old, new = f"{directory}/old", f"{directory}/new"
    os.write(1, b"calls:")
    os.mkdir(directory)
    os.write(1, b" mkdir")
    file = os.open(old, os.O_CREAT | os.O_WRONLY)
    os.write(1, b" create")
    for name, call in [
        (b" write", lambda: os.write(file, b"first")),
        (b" fsync", lambda: os.fsync(file)),
        (b" rename", lambda: os.rename(old, new)),
        (b" truncate", lambda: os.ftruncate(file, 1)),
        (b" fdatasync", lambda: os.fdatasync(file)),
        (b" unlink", lambda: os.unlink(new)),
    ]:
        call()
        os.write(1, name)


def run_as_node(data):
    def stop(*_):
        try:
            make_calls(data)
        except OSError:
            os.kill(os.getpid(), signal.SIGSEGV)
        os._exit(0)

    signal.signal(signal.SIGTERM, stop)
    os.write(1, b"\nready\n")
    while True:
        time.sleep(0.05)


def run_as_command():
    # Faults do not touch this directory, and calls on it are not crash points.
    scratch = os.environ["RASHOMON_SCRATCH"]
    if len(os.listdir(scratch)) == COUNT:
        sys.exit("killed before every call")
    unfinished = f"{scratch}/{os.environ['RASHOMON_COMMAND_NUMBER']}"
    os.mkdir(unfinished)
    # The calls of a child process belong to the execution too.
    if os.fork() == 0:
        make_calls(os.environ["RASHOMON_DATA"])
        os._exit(0)
    os.wait()
    os.rmdir(unfinished)


if len(sys.argv) > 1:
    run_as_node(sys.argv[1])
else:
    run_as_command()
