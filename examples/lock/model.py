"""A model of one lock: tokens grow by one, and only the latest can write. A write returns the previous value."""
import json
import sys
from typing import Any


def step(state: dict[str, Any], operation: dict[str, Any]) -> list[dict[str, Any]]:
    """Returns the states that can follow, or none. An indeterminate operation has no "result"."""
    if operation["f"] == "acquire":
        token = state["token"] + 1
        return [{**state, "token": token}] if operation.get("result", token) == token else []
    if operation["f"] == "write":
        is_current = operation["value"]["token"] == state["token"]
        return [operation["value"]] if is_current and operation.get("result", state["value"]) == state["value"] else []
    return [state]  # A release only ends the lease early.

for request in map(json.loads, sys.stdin):
    init = {"state": {"token": 0, "value": None}, "reads": ["release"]}
    print(json.dumps(init if request["type"] == "init" else {"states": step(request["state"], request)}), flush=True)
