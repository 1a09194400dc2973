"""A client program for every built-in workload, whose store is a local file: client.py QUIRK...

A quirk takes effect after the smoke test. Most spare a process's first two operations.
"""

import fcntl
import json
import os
import sys
import time
from pathlib import Path

STATE = Path("state.json")
quirks = dict(argument.partition("=")[::2] for argument in sys.argv[1:])
positions = {}


def step(state, f, key, value):
    if f == "r":
        return [f, key, json.loads(json.dumps(state.get(key)))]
    state[key] = [*state.get(key, []), value] if f == "append" else value
    return [f, key, value]


def perform(state, request):
    f, key, value = request["f"], request["key"], request["value"]
    queue, events = state.setdefault("queue", []), state.setdefault("events", [])
    balances = state.setdefault("balances", {f"a{n}": 0 for n in range(5)})
    if f == "read" and key is None:
        return balances
    if f in ("read", "get"):
        return state.get(key)
    if f == "txn":
        return [step(state, *it) for it in value]
    if f == "fetch":
        start = request["offset"] if "uses-offset" in quirks else positions.get(key, 0)
        positions[key] = len(state.get(key, []))
        return state.get(key, [])[start:]
    if f == "dequeue":
        return queue.pop(0) if queue else None
    if f == "drain":
        return state.pop("queue")
    if f == "alive":
        return state.get(key, 0) > time.time()
    if f == "watch":
        return [{"events": [event]} for event in events[(value or 1) - 1 :]]
    if f == "send":
        log = state.setdefault(key, [])
        log.append([len(log), value])
        return log[-1]
    if f == "put":
        events.append([len(events) + 1, key, value])
        return [len(events), value]
    if (f == "cas" and state.get(key) != value[0]) or (f == "renew" and state.get(key, 0) < time.time()):
        raise KeyError(key)
    if f in ("acquire", "release"):
        if state.get(key) != (None if f == "acquire" else value):
            raise KeyError(key)
        state[key] = value if f == "acquire" else None
    elif f == "transfer":
        balances[value["from"]] -= value["amount"]
        balances[value["to"]] += value["amount"]
    elif f == "enqueue":
        queue.append(value)
    elif f in ("append", "add"):
        state.setdefault(key, []).append(value)
    elif f == "increment":
        state[key] = state.get(key, 0) + value
    elif f in ("grant", "renew", "revoke"):
        state[key] = time.time() + value / 1000 if value else 0
    else:
        state[key] = value[1] if f == "cas" else value
    return value


def respond(request):
    # The program may be killed at any time, so it replaces the state atomically.
    with open("state.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        state = json.loads(STATE.read_text()) if STATE.exists() else {}
        try:
            response = {"type": "ok", "value": perform(state, request)}
        except KeyError:
            response = {"type": "fail", "error": "another value"}
        Path("state.new").write_text(json.dumps(state))
        os.replace("state.new", STATE)
    return {**response, "in_reply_to": request["msg_id"]} if "ids" in quirks else response


def is_read(request):
    if request["f"] == "txn":
        return all(it[0] == "r" for it in request["value"])
    return request["f"] in ("read", "get", "fetch", "alive", "watch", "drain")


last_read = last_response = None
for number, line in enumerate(sys.stdin, 1):
    request = json.loads(line)
    is_due = number >= 3 or "damages" in quirks or "loses" in quirks
    active = quirks if is_due and os.path.exists("runs/latest/history.jsonl") else {}
    if "only-client" in active and request["client"] != int(active["only-client"]):
        active = {name: value for name, value in active.items() if name == "loses"}
    if "repeats" in active and number >= 3:
        print(json.dumps(last_read or last_response), flush=True)
    is_follower = active.get("lags") == "n2"
    if is_follower and "redirects" in active and not is_read(request):
        print(json.dumps({"type": "elsewhere", "leader": "n1"}), flush=True)
        continue
    last_response = response = respond(request)
    if is_follower and is_read(request):
        response["value"] = None
    if "loses" in active and request["f"] == "read":
        response["value"] = []
    if is_read(request):
        last_read = response
        if "damages" in active:
            response["value"] = json.loads(active["damages"])
        if "forgets" in active and number % 3 == 0:
            response = {"type": "info", "error": "the result was lost"}
        if "crashes" in active and number >= 3:
            sys.exit("a mistake in the client")
        if "invents" in active:
            print(json.dumps({"type": "ok", "value": -7}), flush=True)
            sys.stdin.readline()
        if "hangs" in active or "invents" in active:
            time.sleep(600)
        if "chatters" in active:
            print("a log message", flush=True)
    print(json.dumps(response), flush=True)
if "says-goodbye" in quirks:
    print(json.dumps({"type": "info", "error": "shutting down"}), flush=True)
