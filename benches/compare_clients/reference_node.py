"""A node of a reference store whose properties are known. It serves HTTP, SQL and its peers on one port.

With `--delay`, each node serves its own copy, and the last write wins. Otherwise n2 serves every request.
"""

import argparse
import asyncio
import contextlib
import json
import time
from typing import Any

import protocols
from protocols import Answer, Request

PRIMARY = 2
HEARTBEAT_S = 0.05
# Longer than a round trip over the slow links of a contention run.
SILENCE_S = 0.4
FORWARD_TIMEOUT_S = 5.0


class Peer:
    """Sends requests to another node, over as many connections as there are requests at once."""

    def __init__(self, address: str) -> None:
        self.host, self.port = address.split(":")
        self.idle: list[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = []

    async def ask(self, message: dict[str, Any], timeout: float) -> Any:
        """Returns the response. Raises `OSError` if there is none in time."""
        async with asyncio.timeout(timeout):
            reader, writer = self.idle.pop() if self.idle else await asyncio.open_connection(self.host, self.port)
            line = b""
            try:
                writer.write(json.dumps(message).encode() + b"\n")
                line = await reader.readline()
            finally:
                if not line:
                    writer.close()
        if not line:
            raise ConnectionResetError
        self.idle.append((reader, writer))
        return json.loads(line)


class Node:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.peers = [Peer(address) for address in options.nodes.split(",")]
        # The time and the value of each key's last write.
        self.entries: dict[str, tuple[float, str]] = {}
        self.own_writes: list[tuple[str, float, str]] = []
        self.requests = 0
        self.is_cut_off = False

    def merge(self, key: str, at: float, value: str) -> None:
        self.entries[key] = max(self.entries.get(key, (0.0, "")), (at, value))

    def apply(self, request: Request) -> Answer:
        current = self.entries[request.key][1] if request.key in self.entries else None
        if request.value is None:
            return Answer("ok", current)
        if request.expected not in (None, current):
            return Answer("mismatch")
        self.own_writes.append((request.key, time.time(), request.value))
        self.merge(*self.own_writes[-1])
        return Answer("ok")

    async def serve(self, request: Request) -> Answer:
        await asyncio.sleep(self.options.latency)
        self.requests += 1
        is_refused = self.options.refuses_every > 0 and self.requests % self.options.refuses_every == 0
        if is_refused or (self.is_cut_off and self.options.minority == "refuses"):
            return Answer("refused")
        if self.options.delay > 0 or self.options.number == PRIMARY:
            return self.apply(request)
        try:
            return Answer(*await self.peers[PRIMARY - 1].ask({"request": request}, FORWARD_TIMEOUT_S))
        except OSError:
            return Answer("unknown")

    async def serve_peer(self, start: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while line := await reader.readline():
            message = json.loads(start + line)
            start = b""
            for write in message.get("writes", []):
                self.merge(*write)
            answer = self.apply(Request(*message["request"])) if "request" in message else None
            writer.write(json.dumps(answer).encode() + b"\n")

    async def accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, EOFError):
            start = await reader.readexactly(1)
            if start == b"{":
                await self.serve_peer(start, reader, writer)
            elif start == b"\0":
                await protocols.serve_postgres(reader, writer, self.serve)
            else:
                await protocols.serve_http(start, reader, writer, self.serve)

    async def replicate(self, peer: Peer) -> None:
        """Sends each write to `peer` once it is as old as the delay."""
        sent = 0
        while True:
            await asyncio.sleep(0.01)
            due = [write for write in self.own_writes[sent : sent + 500] if write[1] + self.options.delay < time.time()]
            with contextlib.suppress(OSError):
                if due:
                    await peer.ask({"writes": due}, 2 * SILENCE_S)
                    sent += len(due)

    async def watch_primary(self) -> None:
        while True:
            await asyncio.sleep(HEARTBEAT_S)
            try:
                await self.peers[PRIMARY - 1].ask({}, SILENCE_S)
                self.is_cut_off = False
            except OSError:
                self.is_cut_off = True

    async def run(self) -> None:
        own = self.peers[self.options.number - 1]
        server = await asyncio.start_server(self.accept, own.host, own.port, backlog=512)
        replicating = (self.replicate(peer) for peer in self.peers if peer is not own)
        await asyncio.gather(server.serve_forever(), *(replicating if self.options.delay else [self.watch_primary()]))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("number", type=int)
    parser.add_argument("nodes", help="the addresses of all nodes")
    parser.add_argument("--delay", type=float, help="seconds until the other nodes get a write")
    parser.add_argument("--latency", type=float, help="seconds that each request waits")
    parser.add_argument("--refuses-every", type=int, help="refuse one in this many requests")
    parser.add_argument("--minority", choices=["refuses", "blocks"], help="what a node does without n2")
    asyncio.run(Node(parser.parse_args()).run())


if __name__ == "__main__":
    main()
