"""A node of the reference store. usage: node.py ADDRESS NODES DIRECTORY [SWITCH=VALUE ...]

One node, the leader, owns the log and performs every operation. Leadership moves only when the leader hands it over,
so the store is linearizable under any timing, and unavailable while its leader is. A *view* is a list of a term, its
leader and the previous leader. Nodes learn the latest view by gossip, and a new leader fetches its predecessor's log.

Like any store, this one cannot survive a rollback of all copies of its data, which are on the leader.
`../dimensions.rs` describes the switches.
"""
import _thread
import json
import os
import signal
import socket
import sys
import time
import zlib

from disk import Log
from machine import Machine, Rejected, is_read
from wire import SCHEME, Connections, NotSent, read_message, secured

ADDRESS, NODES, DIRECTORY = sys.argv[1], sys.argv[2].split(","), os.path.abspath(sys.argv[3])
SWITCHES = dict(it.split("=") for it in sys.argv[4:])
BUG = SWITCHES.get("bug")
# The number in every damaged value. No workload writes it.
DAMAGE = 987654321
# The number of writes by which a stale read lags.
LAG = 6
# Bugs spare this many operations after each start, so that the smoke test usually passes.
GRACE = 12
# The minimum duration of an operation in seconds, which limits the CPU time that a saturating load takes.
PACE = 0.004
UNAVAILABLE = (503, "unavailable")


def note(text):
    os.write(1, f"reference store: {text}\n".encode())


def damaged(f, result, is_malformed):
    if is_malformed:
        return b"[%d, " % DAMAGE
    if f == "txn":
        return [[step, key, damaged("read", value, False)] for step, key, value in result]
    if f == "watch":
        return [{"events": [[at, key, DAMAGE] for at, key, _ in it["events"]]} for it in result]
    if isinstance(result, list):
        return [[it[0], DAMAGE] if isinstance(it, list) else DAMAGE for it in result]
    if isinstance(result, dict):
        return result | {"a0": DAMAGE}
    return None if result is None else DAMAGE


class Node:
    def __init__(self):
        self.lock, self.operations, self.busy_until = _thread.allocate_lock(), 0, 0
        self.has_served_suite = False
        self.log = Log(DIRECTORY, "unsynced" if BUG == "missing-fsync" else SWITCHES.get("durability", "fsync"))
        if not self.log.records and SWITCHES["number"] == "1":
            self.log.replace([*(["join", it, False] for it in NODES), ["view", 1, ADDRESS, None]])
        elif not self.log.records:
            self.log.replace([["view", 0, None, None]])
        self.load()

    def load(self):
        self.view = [it[1:] for it in self.log.records if it[0] == "view"][-1]
        self.machine = Machine(self.log.records)

    def leads(self):
        return self.view[1] == ADDRESS

    def store(self, change, argument):
        """Changes the log. After a disk error its contents are unknown, so the node must start again."""
        try:
            change(argument)
        except OSError as error:
            note(f"disk error: {error}")
            os._exit(1)

    def set_view(self, view):
        self.store(self.log.append, ["view", *view])
        self.view = view

    def call(self, peers, address, path, body=b"null"):
        """Sends a request to another node. For external nodes, a file stands in for a packet filter."""
        source, target = ADDRESS.split(":")[0], address.split(":")[0]
        if os.path.exists(f"cut-{source}-{target}"):
            with open(f"dropped-{target}", "a") as file:
                file.write("packet\n")
            raise NotSent
        return peers.post(address, path, body)

    def learn(self, peers, view):
        if view[0] <= self.view[0]:
            return
        records = json.loads(self.call(peers, view[2], "/log")[2]) if view[1] == ADDRESS else None
        with self.lock:
            if view[0] <= self.view[0]:
                return
            if records is None:
                self.set_view(view)
            else:
                # A longer log wins at the next start, so the old one must not outlive the new one in either file.
                self.store(self.log.replace, [["view", *self.view]])
                self.store(self.log.replace, records)
                self.load()
                note("took over")

    def exchange_views(self, peers, address):
        try:
            self.learn(peers, json.loads(self.call(peers, address, "/view", json.dumps(self.view).encode())[2]))
        except (NotSent, OSError, ValueError):
            return False
        return True

    def gossip(self):
        peers, turn = Connections(0.5, "Peer: yes\r\n"), 0
        while True:
            others = sorted({*NODES, *self.machine.addresses} - {ADDRESS})
            follows = self.view[1] and not self.leads() and self.exchange_views(peers, self.view[1])
            if others and not follows:
                self.exchange_views(peers, others[turn % len(others)])
                turn += 1
            time.sleep(0.15 if self.view[1] else 0.03)

    def hand_over(self, peers, successor):
        if successor == ADDRESS:
            return 200, None
        if not self.exchange_views(peers, successor):
            return UNAVAILABLE
        with self.lock:
            if not self.leads() or successor not in self.machine.addresses:
                return UNAVAILABLE
            self.set_view([self.view[0] + 1, successor, ADDRESS])
        return (200, None) if self.exchange_views(peers, successor) else (504, "no answer")

    def perform(self, f, key, value):
        """Performs an operation, with the bug if it is due. The caller holds the lock."""
        self.operations += 1
        if key.startswith("suite") and not self.has_served_suite:
            self.has_served_suite = True
            note("serves a suite")
        is_client = f not in ("join", "leave")
        bug = BUG if is_client and self.operations > GRACE and self.operations % 3 == 0 else None
        time.sleep(PACE)
        if is_read(f, value):
            machine = Machine(self.log.records[:-LAG]) if bug == "stale-read" else self.machine
            result = machine.apply(f, key, value)
            return damaged(f, result, self.operations % 2) if bug == "damaged-value" else result
        result = self.machine.apply(f, key, value)
        if bug == "lost-write":
            self.load()
            return result
        self.store(self.log.append, [f, key, value])
        if bug == "duplicate" and f not in ("cas", "grant", "revoke", "dequeue", "drain"):
            self.machine.apply(f, key, value)
            self.store(self.log.append, [f, key, value])
        if bug == "damaged-value" and f == "dequeue":
            return DAMAGE
        if BUG == "crash" and len(self.log.records) == 20:
            note("crashing")
            os.abort()
        return result

    def lead(self, peers, f, key, value):
        """Handles a request that only the leader can serve."""
        if f == "lead":
            return self.hand_over(peers, key)
        if f == "leave" and key == ADDRESS:
            any(self.hand_over(peers, it)[0] == 200 for it in self.machine.addresses if it != ADDRESS)
            return self.forward(peers, f"/do/leave/{key}", b"null") if not self.leads() else UNAVAILABLE
        with self.lock:
            if not self.leads():
                return UNAVAILABLE
            try:
                result = self.perform(f, key, SWITCHES.get("members") == "strict" if f == "join" else value)
            except Rejected:
                return 409, "rejected"
            number, result = self.operations, result if isinstance(result, bytes) else json.dumps(result).encode()
        if f in ("join", "leave"):
            note(f"{f} {key}")
        # A lost reply to `dequeue` or `drain` would leave the fate of its messages undecidable.
        elif number % 23 == 0 and f not in ("dequeue", "drain"):
            if SWITCHES.get("reply") == "late":
                time.sleep(0.8)
            if SWITCHES.get("reply") == "found" and not is_read(f, value):
                return 302, f"{SCHEME}://{ADDRESS}/status"
        return 200, result

    def forward(self, peers, path, body):
        try:
            status, headers, body = self.call(peers, self.view[1], path, body)
        except NotSent:
            return UNAVAILABLE
        except (OSError, ValueError):
            return 504, "no answer"
        return status, headers.get("location", body)

    def handle(self, peers, path, is_peer, body):
        """Returns a status, and a body or the target of a redirect."""
        _, route, *rest = path.split("/")
        if route == "status":
            return (200, {"leads": self.leads(), "term": self.view[0]}) if self.view[1] else UNAVAILABLE
        if route == "view":
            self.learn(peers, json.loads(body))
            return 200, self.view
        if route == "log":
            with self.lock:
                return 200, list(self.log.records)
        if route == "compact":
            # Reserves memory, as a real compaction would, and so fails under `squeeze`.
            bytes(128 << 20)
            with self.lock:
                self.store(self.log.replace, self.log.records)
        if route in ("busy", "idle"):
            self.busy_until = time.monotonic() + 3 if route == "busy" else 0
        if route != "do":
            note(route)
            return 200, None
        f, key = rest[0], rest[1].replace("%3A", ":")
        if time.monotonic() < self.busy_until:
            return UNAVAILABLE
        if self.leads():
            return self.lead(peers, f, key, json.loads(body or "null"))
        if is_peer or not self.view[1]:
            return UNAVAILABLE
        if SWITCHES.get("followers") == "redirect" and f not in ("join", "leave", "lead"):
            return 307, f"{SCHEME}://{self.view[1]}{path}"
        return self.forward(peers, path, body)

    def serve(self, accepted):
        peers = Connections(1, "Peer: yes\r\nAccept-Encoding: identity\r\n")
        try:
            with secured(accepted) as connection, connection.makefile("rb") as stream:
                while True:
                    words, headers, body = read_message(stream)
                    status, result = self.handle(peers, words[1], "peer" in headers, body)
                    connection.sendall(response(status, result, headers))
        except (NotSent, OSError):
            pass


def response(status, result, request_headers):
    head = f"HTTP/1.1 {status} Status\r\n" + (f"Location: {result}\r\n" if status in (302, 307) else "")
    body = result if isinstance(result, bytes) else json.dumps(result).encode()
    encoding = SWITCHES.get("encoding")
    if encoding == "chunked":
        chunks = (body[:1], body[1:], b"") if body[1:] else (body, b"")
        return f"{head}Transfer-Encoding: chunked\r\n\r\n".encode() + b"".join(
            b"%x\r\n%s\r\n" % (len(it), it) for it in chunks
        )
    # RFC 9110 allows any coding if the request has no Accept-Encoding. Short bodies are not worth compressing.
    if encoding == "gzip" and len(body) > 30 and "gzip" in request_headers.get("accept-encoding", "gzip"):
        compressor = zlib.compressobj(wbits=31)
        head, body = head + "Content-Encoding: gzip\r\n", compressor.compress(body) + compressor.flush()
    return f"{head}Content-Length: {len(body)}\r\n\r\n".encode() + body


def spawn(function, *arguments):
    """Runs a function in a thread. An unexpected error, such as a failed allocation, ends the process."""

    def run():
        try:
            function(*arguments)
        except BaseException:
            try:
                sys.excepthook(*sys.exc_info())
            finally:
                os._exit(1)

    _thread.start_new_thread(run, ())


def fork_server():
    """Returns in a child process. The parent passes SIGTERM on, and exits when the child does."""
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    child = os.fork()
    if child:
        signal.signal(signal.SIGTERM, lambda *_: os.kill(child, signal.SIGTERM))
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])
    if child:
        status = os.waitid(os.P_PID, child, os.WEXITED | os.WNOWAIT).si_status
        os._exit({signal.SIGTERM: 0, signal.SIGABRT: 128 + signal.SIGABRT}.get(status, 1))


def main():
    note("starting")
    for name in os.environ.get("LEAKS", "").split():
        if name.startswith("/"):
            with open(name) as file:
                note("sees " + file.read().strip())
        else:
            note("sees " + os.environ[name])
    if SWITCHES.get("start") == "slow":
        time.sleep(0.5)
    if SWITCHES.get("process") == "forked":
        fork_server()
    if os.getpid() == 1:
        # Process 1 of a container ignores a signal that it does not handle.
        signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    node = Node()
    host, port = ADDRESS.split(":")
    listener = socket.create_server((host, int(port)), backlog=128)
    spawn(node.gossip)
    while True:
        spawn(node.serve, listener.accept()[0])


main()
