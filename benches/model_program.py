#!/usr/bin/env python3
"""Times `rashomon check` with a model in Python beside the built-in model, on the same histories."""

import argparse
import json
import random
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

MODEL = """
import json, sys
def step(state, it):
    f, value = it["f"], it["value"]
    if f == "read":
        return [state] if it["result"] == state else []
    if f == "cas":
        return [value[1]] if value[0] == state else []
    return [value if f == "write" else state + value]
for it in map(json.loads, sys.stdin):
    answer = {"state": 0, "reads": ["read"]} if it["type"] == "init" else {"states": step(it["state"], it)}
    print(json.dumps(answer), flush=True)
"""
# The built-in model of each kind of history.
CASES = {"register, 5 values": "cas-register(0)", "register, unique values": "cas-register(0)", "counter": "counter"}


def events(case: str, count: int, clients: int) -> Iterator[dict[str, Any]]:
    """Yields a linearizable history of one object, in which all clients are nearly always busy."""
    rng, state, invoked = random.Random(1), 0, 0
    pending: dict[int, dict[str, Any]] = {}
    while invoked < count or pending:
        client = rng.randrange(clients)
        event = pending.get(client)
        if event is None and invoked < count:
            invoked += 1
            new = invoked if "unique" in case else rng.randrange(5)
            writes = [("add", new + 1)] if case == "counter" else [("write", new), ("cas", [state, new])]
            f, value = rng.choice(writes) if rng.random() < 0.5 else ("read", None)
            pending[client] = {"process": client, "type": "invoke", "f": f, "value": value}
            yield dict(pending[client])
        elif event is not None and event["type"] == "invoke":
            event["type"] = "fail" if event["f"] == "cas" and event["value"][0] != state else "ok"
            if event["f"] == "read":
                event["value"] = state
            elif event["type"] == "ok":
                value = event["value"][1] if event["f"] == "cas" else event["value"]
                state = state + value if event["f"] == "add" else value
        elif event is not None:
            yield pending.pop(client)


def measure(command: list[str]) -> float:
    """Returns the seconds that a check takes, from its start to the verdict VALID."""
    began = time.monotonic()
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode != 0:
        sys.exit(f"{shlex.join(command)}\n{done.stdout}{done.stderr}")
    return time.monotonic() - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rashomon", default=str(Path(__file__).parent.parent / "target/release/rashomon"))
    parser.add_argument("--operations", type=int, default=10_000)
    parser.add_argument("--clients", type=int, default=8)
    options = parser.parse_args()
    print("| history | Python model | built-in model | ratio |\n|---|---:|---:|---:|")
    with tempfile.TemporaryDirectory() as directory:
        model, history = Path(directory, "model.py"), Path(directory, "history.jsonl")
        model.write_text(MODEL)
        for case, built_in in CASES.items():
            lines = map(json.dumps, events(case, options.operations, options.clients))
            history.write_text("\n".join(lines) + "\n")
            check = [options.rashomon, "check", str(history)]
            own = measure([*check, "--model-program", shlex.join([sys.executable, str(model)])])
            peer = measure([*check, "--model", built_in])
            print(f"| {case} | {own:.2f} s | {peer:.3f} s | {own / peer:.0f} |")


if __name__ == "__main__":
    main()
