"""A client program that keeps a bank, a queue, logs, leases and watched keys in a local file."""
import fcntl
import json
import sys
import time


def perform(state, f, key, value):
    queue, events = state.setdefault("queue", []), state.setdefault("events", [])
    balances = state.setdefault("balances", {f"a{n}": 0 for n in range(5)})
    if f == "transfer":
        balances[value["from"]] -= value["amount"]
        balances[value["to"]] += value["amount"]
    elif f == "read" and key is None:
        return balances
    elif f == "enqueue":
        queue.append(value)
    elif f == "dequeue":
        return queue.pop(0) if queue else None
    elif f == "drain":
        return state.pop("queue")
    elif f == "send":
        log = state.setdefault(key, [])
        log.append([len(log), value])
        return log[-1]
    elif f == "read":
        return state.get(key, [])
    elif f == "fetch":
        start, offsets[key] = offsets.get(key, 0), len(state.get(key, []))
        return state.get(key, [])[start:]
    elif f == "grant" or (f == "renew" and state.get(key, 0) > time.time()):
        state[key] = time.time() + value / 1000
    elif f == "renew":
        raise KeyError(key)
    elif f == "revoke":
        state[key] = 0
    elif f == "alive":
        return state.get(key, 0) > time.time()
    elif f == "put":
        events.append([len(events) + 1, key, value])
        return [len(events), value]
    elif f == "watch":
        return [{"events": [event]} for event in events[(value or 1) - 1:]]


offsets = {}
for line in sys.stdin:
    operation = json.loads(line)
    with open("state.json", "a+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.seek(0)
        state = json.loads(file.read() or "{}")
        try:
            answer = {"type": "ok", "value": perform(state, operation["f"], operation["key"], operation["value"])}
        except KeyError:
            answer = {"type": "fail", "error": "no such lease"}
        file.truncate(0)
        json.dump(state, file)
    print(json.dumps(answer), flush=True)
