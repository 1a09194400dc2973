"""Speaks as much of HTTP and of PostgreSQL's protocol as Rashomon's clients need for registers."""

import json
import struct
from asyncio import StreamReader, StreamWriter
from collections.abc import Awaitable, Callable
from typing import NamedTuple


class Request(NamedTuple):
    """A read has no `value`, and only a compare-and-set has `expected`."""

    key: str
    value: str | None = None
    expected: str | None = None


class Answer(NamedTuple):
    outcome: str
    value: str | None = None


Serve = Callable[[Request], Awaitable[Answer]]

STATUS = {"ok": 200, "mismatch": 409, "refused": 429, "unknown": 500}
# One column `v` of the type `text`.
COLUMNS = b"\0\1v\0" + struct.pack("!IHIhiH", 0, 0, 25, -1, -1, 1)
# A serialization failure, which proves that a statement had no effect.
REFUSAL = b"SERROR\0VERROR\0C40001\0Mrefused\0\0"


async def serve_http(start: bytes, reader: StreamReader, writer: StreamWriter, serve: Serve) -> None:
    while True:
        first, *headers = (start + await reader.readuntil(b"\r\n\r\n")).decode().split("\r\n")
        start = b""
        method, path, _ = first.split()
        length = sum(int(header.split(":")[1]) for header in headers if header.lower().startswith("content-length"))
        body = (await reader.readexactly(length)).decode()
        request = Request(path[1:], body if method == "PUT" else None)
        if method == "POST":
            expected, value = json.loads(body)
            request = Request(path[1:], str(value), str(expected))
        answer = await serve(request)
        status = 404 if method == "GET" and answer == Answer("ok") else STATUS[answer.outcome]
        text = answer.value or ""
        writer.write(f"HTTP/1.1 {status} \r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())


def message(kind: bytes, body: bytes = b"") -> bytes:
    return kind + struct.pack("!I", len(body) + 4) + body


def parameters(bind: bytes) -> list[str]:
    """Returns the parameters in a message `Bind` for the unnamed portal and statement."""
    position = 4 + 2 * int.from_bytes(bind[2:4])
    count = int.from_bytes(bind[position : position + 2])
    position += 2
    texts = []
    for _ in range(count):
        end = position + 4 + int.from_bytes(bind[position : position + 4])
        texts.append(bind[position + 4 : end].decode())
        position = end
    return texts


class Transaction:
    """A transaction of one statement, whose write waits for `COMMIT`."""

    def __init__(self, serve: Serve) -> None:
        self.serve = serve
        self.write: Request | None = None

    async def execute(self, verb: bytes, request: Request) -> bytes:
        """Returns the result of a read, an upsert or a conditional update."""
        answer = Answer("ok") if verb == b"INSERT" else await self.serve(Request(request.key))
        if answer.outcome != "ok":
            return message(b"E", REFUSAL)
        if verb == b"SELECT" and answer.value is not None:
            row = struct.pack("!HI", 1, len(answer.value)) + answer.value.encode()
            return message(b"D", row) + message(b"C", b"SELECT 1\0")
        if verb != b"SELECT" and request.expected in (None, answer.value):
            self.write = request
        return message(b"C", verb + (b" 1\0" if self.write else b" 0\0"))

    async def control(self, statement: bytes) -> bytes:
        """Returns the result of a statement without parameters, such as `COMMIT`."""
        write, self.write = self.write, None
        answer = await self.serve(write) if write and statement.startswith(b"COMMIT") else Answer("ok")
        if answer.outcome == "unknown":
            raise EOFError
        return message(b"C", b"OK\0") if answer.outcome == "ok" else message(b"E", REFUSAL)


async def serve_postgres(reader: StreamReader, writer: StreamWriter, serve: Serve) -> None:
    """Serves a connection whose first byte has been read."""
    transaction = Transaction(serve)
    await reader.readexactly(int.from_bytes(await reader.readexactly(3)) - 4)
    ready = message(b"Z", b"I")
    writer.write(message(b"R", bytes(4)) + message(b"S", b"server_version\x0015\0") + ready)
    verb, texts, output = b"", [], b""
    while True:
        kind, length = struct.unpack("!cI", await reader.readexactly(5))
        body = await reader.readexactly(length - 4)
        if kind == b"Q":
            writer.write(await transaction.control(body) + ready)
        elif kind == b"P":
            verb = body[1:].split()[0]
            output = message(b"1")
        elif kind == b"B":
            texts = parameters(body)
            output += message(b"2")
        elif kind == b"D":
            output += message(b"t", bytes(2)) + (message(b"T", COLUMNS) if verb == b"SELECT" else message(b"n"))
        elif kind == b"E":
            output += await transaction.execute(verb, Request(*texts))
        elif kind == b"S":
            writer.write(output + ready)
            output = b""
