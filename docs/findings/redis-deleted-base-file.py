#!/usr/bin/env python3
"""Shows that Redis cannot restart after one directory sync has failed during an AOF rewrite.

Exits with 1 if the bug is reproduced. Needs strace. See redis-deleted-base-file.md.
"""

import argparse
import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from socket import AF_UNIX, socket

# Redis syncs the directory once at its first start, then when a rewrite begins and when it ends.
SYNC_AT_REWRITE_START = 2
SYNC_AT_REWRITE_END = 3


def request(data: Path, command: str) -> str:
    """Returns the reply to `command`, or an empty string if the server is down."""
    with contextlib.suppress(ConnectionError, FileNotFoundError), socket(AF_UNIX) as connection:
        connection.settimeout(30)
        connection.connect(str(data / "socket"))
        connection.sendall(f"{command}\r\n".encode())
        with connection.makefile("r", newline="") as replies:
            line = replies.readline().strip()
            return replies.read(int(line[1:])) if line.startswith("$") and line != "$-1" else line
    return ""


def wait_for(event: str, has_happened: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 30
    while not has_happened():
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting for {event}")
        time.sleep(0.1)


@contextlib.contextmanager
def running(command: list[str], data: Path) -> Iterator[bool]:
    """Yields whether the server started, and shuts it down afterwards if it still runs."""
    options = ["--port", "0", "--unixsocket", str(data / "socket"), "--dir", str(data), "--logfile", "log"]
    options += ["--save", "", "--appendonly", "yes", "--appendfsync", "always", "--pidfile", str(data / "pid")]
    with subprocess.Popen([*command, *options]) as process:
        try:
            wait_for("the server", lambda: process.poll() is not None or request(data, "PING") == "+PONG")
            yield process.poll() is None
        finally:
            request(data, "SHUTDOWN")


def main(server: str, is_control: bool, shuts_down: bool) -> int:
    with tempfile.TemporaryDirectory() as name:
        data = Path(name).resolve()
        directory = data / "appendonlydir"
        failing_sync = SYNC_AT_REWRITE_START if is_control else SYNC_AT_REWRITE_END
        strace = ["strace", "-qq", "-o", str(data / "trace"), "-P", str(directory), "-e", "trace=fdatasync,fsync"]
        strace += ["-e", f"inject=fdatasync,fsync:error=EIO:when={failing_sync}"]
        with running([*strace, server], data) as has_started:
            if not has_started:
                sys.exit(f"{server} did not start")
            print("SET x 1:", request(data, "SET x 1"))
            print("BGREWRITEAOF:", request(data, "BGREWRITEAOF"))
            wait_for("the rewrite", lambda: "aof_rewrite_in_progress:0" in request(data, "INFO persistence"))
            print("SET y 2:", request(data, "SET y 2"))
            if not shuts_down:
                os.kill(int((data / "pid").read_text()), signal.SIGKILL)
        print("failed syncs of the directory:", (data / "trace").read_text().count("INJECTED"))

        named = [line.split()[1] for line in (directory / "appendonly.aof.manifest").read_text().splitlines()]
        missing = [file for file in named if not (directory / file).exists()]
        print("missing files that the manifest names:", ", ".join(missing) or "none")
        with running([server], data) as has_restarted:
            if has_restarted:
                print(f"restarted: x = {request(data, 'GET x')}, y = {request(data, 'GET y')}")
            else:
                print("did not restart:", (data / "log").read_text().splitlines()[-1])
        return int(bool(missing) and not has_restarted)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("server", help="path to redis-server or valkey-server")
    parser.add_argument("--control", action="store_true", help="fail the sync at the start of the rewrite instead")
    parser.add_argument("--shutdown", action="store_true", help="stop the server with SHUTDOWN instead of SIGKILL")
    arguments = parser.parse_args()
    sys.exit(main(arguments.server, arguments.control, arguments.shutdown))
