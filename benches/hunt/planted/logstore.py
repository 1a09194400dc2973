"""A log-structured store of lists behind HTTP, with the planted bugs of discovery.toml.

Usage: logstore.py ADDRESS DATA BUG SNAPSHOT_EVERY WRITER

The data directory has numbered files of records. A snapshot replaces all files with lower numbers.
"""

import os
import select
import signal
import socket
import sys
import zlib


def record(key: bytes, value: bytes) -> bytes:
    text = b"%s %s" % (key, value)
    return b"%d %s\n" % (zlib.crc32(text), text)


class Store:
    def __init__(self, bug: str, snapshot_every: int, writer: str) -> None:
        self.bug, self.snapshot_every, self.writer = bug, snapshot_every, writer
        self.lists: dict[bytes, list[bytes]] = {}
        self.directory = os.open(".", os.O_RDONLY)
        self.number, self.writes, self.log = 0, 0, -1
        for name in self.files():
            self.replay(name)
        if bug == "unsynced-recovery":
            self.start_log()
        else:
            self.snapshot(deletes_early=bug == "unsafe-recovery" and self.number > 0)

    def files(self) -> list[str]:
        return sorted(name for name in os.listdir(".") if name.endswith((".log", ".snap")))

    def replay(self, name: str) -> None:
        self.number = int(name.partition(".")[0])
        if name.endswith(".snap"):
            self.lists.clear()
        with open(name, "rb") as file:
            for line in file:
                key, _, value = line[:-1].partition(b" ")[2].partition(b" ")
                if record(key, value) != line:
                    break
                self.lists.setdefault(key, []).append(value)

    def next_name(self, extension: str) -> str:
        self.number += 1
        return f"{self.number:06}.{extension}"

    def start_log(self) -> None:
        if self.log >= 0:
            os.close(self.log)
        self.log = os.open(self.next_name("log"), os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        os.fsync(self.directory)

    def snapshot(self, deletes_early: bool = False, is_in_place: bool = False) -> None:
        replaced, name = self.files(), self.next_name("snap")
        partial = name if is_in_place else "partial"
        records = b"".join(record(key, value) for key, values in self.lists.items() for value in values)
        with open(partial, "wb") as file:
            file.write(records)
            file.flush()
            os.fsync(file)
        if deletes_early:
            os.unlink(replaced.pop())
        os.rename(partial, name)
        os.fsync(self.directory)
        for old in replaced:
            os.unlink(old)
        self.start_log()

    def append(self, key: bytes, value: bytes) -> None:
        try:
            os.write(self.log, record(key, value))
        except OSError:
            if (self.bug, self.writer) != ("ignored-error", "batched"):
                raise
        if self.bug != "never-syncs":
            os.fsync(self.log)
        self.lists.setdefault(key, []).append(value)
        self.writes += 1
        if self.writes % self.snapshot_every == 0:
            self.snapshot(deletes_early=self.bug == "early-delete")

    def answer(self, method: bytes, key: bytes, value: bytes) -> bytes:
        if method == b"PATCH":
            self.append(key, value)
        elif method == b"POST":
            self.snapshot(is_in_place=self.bug == "compaction-in-place")
        elif key in self.lists:
            return b"[%s]" % b",".join(self.lists[key])
        return b"null"


def serve(store: Store, address: str) -> None:
    host, port = address.rsplit(":", 1)
    listener = socket.create_server((host, int(port)), backlog=128)
    received: dict[socket.socket, bytes] = {}
    signals: list[int] = []
    signal.signal(signal.SIGTERM, lambda number, _: signals.append(number))
    while not signals:
        for peer in select.select([listener, *received], [], [], 0.05)[0]:
            if peer is listener:
                received[listener.accept()[0]] = b""
                continue
            try:
                more = peer.recv(1 << 20)
                received[peer] += more
                head, end, body = received[peer].partition(b"\r\n\r\n")
                length = head.lower().partition(b"content-length:")[2].split() or [b"0"]
                if end and len(body) >= int(length[0]):
                    method, key = head.split()[:2]
                    received[peer], text = b"", store.answer(method, key, body.strip())
                    peer.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(text), text))
            except ConnectionError:
                more = b""
            if not more:
                del received[peer]
                peer.close()


def main() -> None:
    address, data, bug, snapshot_every, writer = sys.argv[1:]
    try:
        os.makedirs(data, exist_ok=True)
        os.chdir(data)
        serve(Store(bug, int(snapshot_every), writer), address)
    except OSError as error:
        sys.exit(f"stopping: {error}")


if __name__ == "__main__":
    main()
