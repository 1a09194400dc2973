"""Generates the histories that check.py measures, by simulating a store and its clients."""

import csv
import heapq
import itertools
import json
import random
import zlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TextIO

Event = dict[str, Any]

INITIAL: dict[str, Any] = {"kv": "", "counter": 0}
# The function that observes each kind of object, and those that update it, each as often as it is listed.
FUNCTIONS = {
    "register": ("read", ["write"]),
    "cas": ("read", ["write", "cas"]),
    "counter": ("read", ["add"]),
    "kv": ("get", ["put", *9 * ["append"]]),
    "queue": ("dequeue", ["enqueue"]),
    "stack": ("pop", ["push"]),
    "etcd": ("get", ["delete", *4 * ["put"]]),
}
SUFFIXES = {"events": ".jsonl", "csv": ".csv", "porcupine": ".json", "etcd": ""}
to_json = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode


@dataclass(frozen=True)
class History:
    """A simulated store and its clients. Without a bug, the history is linearizable."""

    # A key of FUNCTIONS; "multi", "rw" or "predicate" for transactions; or "watch".
    kind: str
    operations: int = 10_000
    clients: int = 10
    keys: int = 1
    # The number of distinct values, or 0 if each write has its own.
    values: int = 0
    # Whether the first and the last operation insert the same value into a queue or stack.
    repeats_once: bool = False
    # The share of updates that time out. Half of them take effect.
    timeouts: float = 0
    # Whether timeouts come in bursts, take ten times as long as other operations, and may take effect late.
    bursts: bool = False
    # During `period`, two clients read a frozen copy ("stale"). After it, the store returns to that copy
    # ("rollback"), or one read returns a value from it ("stale-once") or one that was never written ("unwritten").
    bug: str = ""
    period: range = range(9_000, 9_050)
    # A key of SUFFIXES: JSON Lines, CSV, an array of Porcupine's operations, or a report of etcd's robustness tests.
    form: str = "events"
    seed: int = 0

    def file(self, directory: Path) -> Path:
        """Returns the history's path in `directory`, and generates it unless it is already there."""
        name = f"{self.kind}-{self.operations}-{zlib.crc32(repr(self).encode()):08x}{SUFFIXES[self.form]}"
        path = directory / name
        file = path / "client-1/operations.json" if self.form == "etcd" else path
        if not file.exists():
            file.parent.mkdir(parents=True, exist_ok=True)
            partial = directory / f"{name}.partial"
            with partial.open("w", newline="") as out:
                write(self.form, watch_events(self) if self.kind == "watch" else simulate(self), out)
            partial.rename(file)
        return path


def choose(history: History, number: int, rng: random.Random) -> Event:
    """Returns the function, key and argument of the operation `number`."""
    fresh = itertools.count(4 * number)

    def value() -> int:
        return 1 + rng.randrange(history.values) if history.values else next(fresh)

    if history.kind == "predicate":
        return {"f": "txn", "value": [predicate_step(history, value(), rng) for _ in range(rng.randint(1, 3))]}
    if history.kind in ("multi", "rw"):
        read, write = ("read", "write") if history.kind == "multi" else ("r", "w")
        # Like Elle's workload, "rw" moves on to new keys as it goes.
        first = number // 250 * history.keys if history.kind == "rw" else 0
        keys = rng.sample(range(first, first + history.keys), rng.randint(1, 3))
        return {"f": "txn", "value": [[read, k, None] if rng.random() < 0.5 else [write, k, value()] for k in keys]}
    observer, updates = FUNCTIONS[history.kind]
    if history.repeats_once and number in (0, history.operations - 1):
        return {"f": updates[0], "key": 0, "value": 0}
    f = rng.choice(updates) if rng.random() < 0.5 else observer
    argument: Any
    if f in (observer, "delete"):
        argument = None
    elif f in ("put", "append"):
        argument = f"x {number} y"
    else:
        argument = [value(), value()] if f == "cas" else value()
    return {"f": f, "key": rng.randrange(history.keys), "value": argument}


def predicate_step(history: History, value: int, rng: random.Random) -> list[Any]:
    key, remainder = f"k{rng.randrange(history.keys)}", rng.randrange(3)
    steps: list[list[Any]] = [["rp", ["mod", 3, remainder], None], ["r", key, None], ["delete", key], ["w", key, value]]
    return rng.choices(steps, weights=[2, 3, 1, 4])[0]


def is_read(operation: Event) -> bool:
    if operation["f"] == "txn":
        return all(step[0] in ("r", "read", "rp") for step in operation["value"])
    return operation["f"] in ("read", "get")


def apply_step(state: dict[Any, Any], step: list[Any]) -> list[Any]:
    """Applies a step of a transaction to `state`, and returns it with its result."""
    name, key = step[:2]
    if name == "rp":
        _, divisor, remainder = key
        return [name, key, {found: value for found, value in state.items() if value % divisor == remainder}]
    if name in ("r", "read"):
        return [name, key, state.get(key)]
    if name == "delete":
        state.pop(key, None)
    else:
        state[key] = step[2]
    return step


def apply_to_etcd(state: dict[Any, Any], f: str, key: int, value: str) -> dict[str, Any]:
    """Applies an operation to `state`, and returns the response as etcd's robustness tests record it."""
    revision, entry = state.get("revision", 1), state.get(key)
    if f == "get":
        return {"Range": {"KVs": [entry] if entry else [], "Count": int(bool(entry))}, "Revision": revision}
    if f == "put":
        version = entry["Version"] + 1 if entry else 1
        state[key] = {"Key": f"k{key}", "Value": {"Value": value}, "ModRevision": revision + 1, "Version": version}
    else:
        state[key] = None
    state["revision"] = revision + 1 if f == "put" or entry else revision
    return {"Txn": {"Results": [{"Deleted": 1} if f == "delete" and entry else {}]}, "Revision": state["revision"]}


def apply(kind: str, state: dict[Any, Any], operation: Event) -> Event:
    """Applies `operation` to `state`, and returns its completion."""
    f, key, value = operation["f"], operation.get("key", 0), operation["value"]
    current = state.get(key, INITIAL.get(kind))
    if kind == "etcd":
        value = apply_to_etcd(state, f, key, value)
    elif f == "txn":
        value = [apply_step(state, step) for step in value]
    elif f in ("read", "get"):
        value = current
    elif f in ("enqueue", "push"):
        state.setdefault(key, []).append(value)
    elif f in ("dequeue", "pop"):
        value = current.pop(0 if f == "dequeue" else -1) if current else None
    elif f == "cas" and value[0] != current:
        return {**operation, "type": "fail"}
    else:
        state[key] = value[1] if f == "cas" else current + value if f in ("add", "append") else value
    return {**operation, "type": "ok", "value": value}


class Store:
    """Applies operations in the order in which they take effect, with the history's bug."""

    def __init__(self, history: History) -> None:
        self.history = history
        self.state: dict[Any, Any] = {}
        self.frozen: dict[Any, Any] = {}
        self.applied = 0
        self.owes_wrong_read = history.bug in ("stale-once", "unwritten")

    def perform(self, operation: Event) -> Event:
        kind, bug, period = self.history.kind, self.history.bug, self.history.period
        position = self.applied
        self.applied += 1
        if position == period.start:
            self.frozen = dict(self.state)
        if position == period.stop and bug == "rollback":
            self.state = self.frozen
        if bug == "stale" and position in period and operation["process"] % 5 == 0 and is_read(operation):
            return apply(kind, self.frozen, operation)
        if not (self.owes_wrong_read and position >= period.stop and is_read(operation)):
            return apply(kind, self.state, operation)
        self.owes_wrong_read = False
        completion = apply(kind, self.frozen if bug == "stale-once" else self.state, operation)
        if bug == "unwritten":
            completion["value"][0][2] = -1
        return completion


def simulate(history: History) -> Iterator[Event]:
    """Yields the events of a history in which all clients are always busy."""
    rng, store = random.Random(history.seed), Store(history)
    idle = [(rng.random(), client) for client in range(history.clients)]
    heapq.heapify(idle)
    # Both heaps start with the time and the operation's number. An effect also has the time of its acknowledgement.
    effects: list[tuple[float, int, Event, float | None]] = []
    completions: list[tuple[float, int, Event]] = []

    def advance(now: float) -> Iterator[Event]:
        while effects and effects[0][0] < now:
            _, number, operation, acknowledged = heapq.heappop(effects)
            completion = store.perform(operation)
            if acknowledged is not None:
                heapq.heappush(completions, (acknowledged, number, completion))
        while completions and completions[0][0] < now:
            time, _, completion = heapq.heappop(completions)
            completion["time"] = round(time * 1e9)
            yield completion

    for number in range(history.operations):
        began, process = heapq.heappop(idle)
        yield from advance(began)
        operation = {"process": process, **choose(history, number, rng)}
        yield {**operation, "type": "invoke", "time": round(began * 1e9)}
        may_time_out = 400 <= number % 1_000 < 600 if history.bursts else history.timeouts > 0
        share = 5 * history.timeouts if history.bursts else history.timeouts
        if may_time_out and not is_read(operation) and rng.random() < share:
            latency = 10 if history.bursts else 0.1 + rng.expovariate(1)
            ended, process = began + latency, process + history.clients
            heapq.heappush(completions, (ended, number, {**operation, "type": "info"}))
            if rng.random() < 0.5:
                delay = (15 if history.bursts else latency) * rng.random()
                heapq.heappush(effects, (began + delay, number, operation, None))
        else:
            ended = began + 0.1 + rng.expovariate(1)
            heapq.heappush(effects, (rng.uniform(began, ended), number, operation, ended))
        heapq.heappush(idle, (ended + 0.001 + 0.01 * rng.random(), process))
    yield from advance(float("inf"))


def watch_events(history: History) -> Iterator[Event]:
    """Yields puts below `history.keys` prefixes, and then one watch of each prefix from the first revision."""
    rng = random.Random(history.seed)
    changes: dict[str, list[list[Any]]] = {f"service-{number}/": [] for number in range(history.keys)}
    prefixes = list(changes)
    for revision in range(1, history.operations + 1):
        prefix, value = rng.choice(prefixes), f"v{revision}"
        key = prefix + rng.choice(["address", "status", "load"])
        changes[prefix].append([revision, key, value])
        put = {"process": revision % history.clients, "f": "put", "key": key}
        yield {**put, "type": "invoke", "value": value}
        yield {**put, "type": "ok", "value": [revision, value]}
    for prefix, events in changes.items():
        watch = {"process": history.clients, "f": "watch"}
        yield {**watch, "type": "invoke", "value": {"prefix": prefix, "revision": 1}}
        yield {**watch, "type": "ok", "value": [{"events": events}] if events else []}


def write(form: str, events: Iterable[Event], out: TextIO) -> None:
    if form == "events":
        out.writelines(to_json(event) + "\n" for event in events)
    elif form == "csv":
        table = csv.DictWriter(out, ["time", "process", "type", "f", "key", "value"])
        table.writeheader()
        table.writerows(events)
    elif form == "porcupine":
        out.write(to_json([porcupine_operation(call, completion) for call, completion in paired(events)]))
    else:
        out.writelines(to_json(etcd_operation(call, completion)) + "\n" for call, completion in paired(events))


def paired(events: Iterable[Event]) -> Iterator[tuple[Event, Event]]:
    """Yields each invocation with its completion."""
    pending: dict[int, Event] = {}
    for event in events:
        if event["type"] == "invoke":
            pending[event["process"]] = event
        else:
            yield pending.pop(event["process"]), event


def operation_record(call: Event, completion: Event, request: Any, response: Any) -> dict[str, Any]:
    """Returns Porcupine's `Operation` struct as Go's `json.Marshal` writes it."""
    client, began, ended = call["process"], call["time"], completion["time"]
    return {"ClientId": client, "Input": request, "Call": began, "Output": response, "Return": ended}


def porcupine_operation(call: Event, completion: Event) -> dict[str, Any]:
    request = {"Op": call["f"], "Key": f"k{call['key']}", "Value": call["value"] or ""}
    return operation_record(call, completion, request, {"Value": completion["value"] if is_read(call) else ""})


def etcd_operation(call: Event, completion: Event) -> dict[str, Any]:
    key = f"k{call['key']}"
    put = {"Type": "put-operation", "Put": {"Key": key, "Value": {"Value": call["value"]}}}
    step = put if call["f"] == "put" else {"Type": "delete-operation", "Delete": {"Key": key}}
    request: dict[str, Any] = {"Type": "txn", "Txn": {"OperationsOnSuccess": [step]}}
    if is_read(call):
        request = {"Type": "range", "Range": {"Start": key}}
    response = completion["value"] if completion["type"] == "ok" else {"Error": "context deadline exceeded"}
    return operation_record(call, completion, {**request, "LeaseGrant": None, "Defragment": None}, response)
