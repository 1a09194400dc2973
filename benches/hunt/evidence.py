"""Reads evidence for the cause of an anomaly from its run's directory."""

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from pathlib import Path
from typing import Any

Event = dict[str, Any]
# A member that skips one entry loses at most two revisions: a put, and a deletion that then has no effect.
REVISIONS_OF_ONE_ENTRY = 2


def _read(file: Path) -> str:
    return file.read_text(errors="replace") if file.exists() else ""


@cache
def messages(run: Path) -> list[str]:
    """Returns the explanations of all violations in a run."""
    results = json.loads(_read(run / "results.json") or "{}")
    return [finding["message"] for finding in results.get("findings", [])]


@cache
def is_logged(run: Path, pattern: str) -> bool | None:
    """Returns whether the log of a node matches `pattern`, or None if the run has no logs."""
    logs = sorted(run.glob("nodes/*/log"))
    return any(re.search(pattern, _read(log)) for log in logs) if logs else None


def _events(run: Path, *markers: str) -> Iterator[Event]:
    """Returns the events of the history that contain one of `markers`. Parsing all events would be slow."""
    lines = _read(run / "history.jsonl").split("\n")[:-1]
    return (json.loads(line) for line in lines if any(marker in line for marker in markers))


@cache
def faults(run: Path) -> str:
    """Returns the history's descriptions of the faults and their effects."""
    return "\n".join(json.dumps(event.get("value")) for event in _events(run, '"nemesis"'))


def _watched(event: Event) -> Sequence[dict[str, Any]]:
    """Returns the messages that a watch received, or none for any other event."""
    messages: list[dict[str, Any]] = event["value"] if (event["f"], event["type"]) == ("watch", "ok") else []
    return messages


def _is_written(event: Event) -> bool:
    """Returns whether a put of a value was acknowledged. Values are unique, and a deletion has none."""
    return (event["f"], event["type"]) == ("put", "ok") and event["value"][1] is not None


def _shift_between_replicas(explanations: Iterable[str]) -> str | None:
    """Returns whether the revision of a single member is `higher` or `lower` than that of all others."""
    for difference in re.finditer(r"the revision is ([^;\n]+)", "\n".join(explanations)):
        groups = re.findall(r"(\d+) at (n\d+(?:, n\d+)*)", difference[1])
        members = Counter({int(revision): len(names.split()) for revision, names in groups}).most_common()
        if len(members) == 2 and members[0][1] > members[1][1] == 1:
            (usual, _), (odd, _) = members
            return "higher" if odd > usual else "lower"
    return None


def _shift_in_history(history: Sequence[Event]) -> str | None:
    """Returns the direction of the first write that a watch saw at another revision than the acknowledged one."""
    acknowledged = {event["value"][1]: event["value"][0] for event in history if _is_written(event)}
    changes = (change for event in history for message in _watched(event) for change in message.get("events", []))
    for revision, _key, value, *_ in changes:
        if acknowledged.get(value, revision) != revision:
            return "higher" if revision > acknowledged[value] else "lower"
    return None


def _reuses_revisions(history: Sequence[Event]) -> bool:
    """Returns whether the revision fell further behind the acknowledged writes than a skipped entry explains."""
    highest, highest_at_call = 0, {}
    for event in history:
        if event["type"] == "invoke":
            highest_at_call[event["process"]] = highest
        elif _is_written(event):
            revision = event["value"][0]
            if highest_at_call[event["process"]] + 1 - revision > REVISIONS_OF_ONE_ENTRY:
                return True
            # Continue from a smaller fall, so that several of them do not add up.
            has_fallen = revision <= highest_at_call[event["process"]]
            highest = revision if has_fallen else max(highest, revision)
    return False


def _repeats_events(history: Sequence[Event]) -> bool:
    """Returns whether a member sent a watch an event again, after the watch had passed that revision."""
    delivered = set()
    for event in history:
        reached = 0
        for message in _watched(event):
            reached = max(reached, message.get("revision", 0))
            for revision, key, *_ in message.get("events", []):
                delivery = (event["process"], event.get("node"), revision, key)
                if revision <= reached and delivery in delivered:
                    return True
                delivered.add(delivery)
                reached = max(reached, revision)
    return False


@cache
def revisions(run: Path, nodes: int) -> str | None:
    """Returns what happened to etcd's revisions: one of `catalogue.REVISIONS`, or None if the run does not show it."""
    if shift := _shift_between_replicas(messages(run)):
        return shift
    history = [event for event in _events(run, '"put"', '"watch"') if event["f"] in ("put", "watch")]
    if nodes > 1:
        # The history does not show whether the member that wrote or the one that was watched is wrong.
        return "repeated" if _repeats_events(history) else None
    return _shift_in_history(history) or ("reused" if _reuses_revisions(history) else None)
