"""Decides which bug, if any, a finding or weakness is credited to."""

import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import evidence
from catalogue import Bug, Confirmation, Target
from matching import Conditions, Observation, observations

# The accepted probability that a control with the bug passes all its repeats.
CHANCE = 0.05
MIN_REPEATS, MAX_REPEATS = 3, 20


@dataclass(frozen=True)
class Result:
    """One hunt. It has a `summary` or a `failure`, unless it was stopped before it could print either."""

    budget: int  # In seconds.
    jobs: int | None  # None if the hunt chooses.
    parallel: int
    seed: int
    machine: str
    summary: dict[str, Any] | None = None
    failure: str | None = None  # "not installed" or "hunt failed"
    error: str | None = None
    rashomon: str = "an unrecorded binary"  # The version and digest of the binary that hunted.
    has_time_left: bool = False  # Whether the hunt can be resumed.
    parts: int = 1  # How often it was started.
    # For each control and each command that was repeated on it, the exit codes of those runs.
    repeats: Mapping[str, Mapping[str, Sequence[int]]] = field(default_factory=dict)


def repeats_needed(seen: Observation) -> int | None:
    """Returns how many runs a control must pass, or None if the anomaly recurs too rarely to tell."""
    # One more attempt keeps a few lucky reruns from looking like certainty.
    rate = seen.reproduced / (seen.attempts + 1)
    if rate == 0:
        return None
    needed = math.ceil(math.log(CHANCE) / math.log(1 - rate))
    return max(needed, MIN_REPEATS) if needed <= MAX_REPEATS else None


def has_evidence(seen: Observation, wanted: Confirmation, directory: Path) -> bool:
    """Returns whether all conditions of `wanted` hold in the hunt `directory`, except for repeats on the control."""
    is_described = (
        seen.meets(wanted)
        and (seen.is_minimised or not wanted.minimised)
        and bool(re.search(wanted.point, seen.point))
        and bool(re.search(wanted.source, seen.sources))
    )
    if not is_described or not (wanted.log or wanted.not_logged or wanted.faults or wanted.revisions):
        return is_described
    if seen.run is None:
        return False
    run = directory / seen.run
    explained = re.search(wanted.why, seen.why)
    log = wanted.log.replace("$1", re.escape(explained[1])) if explained and explained.groups() else wanted.log
    return (
        (not log or evidence.is_logged(run, log) is True)
        and (not wanted.not_logged or evidence.is_logged(run, wanted.not_logged) is False)
        and (not wanted.faults or bool(re.search(wanted.faults, evidence.faults(run))))
        and (not wanted.revisions or (evidence.revisions(run, seen.nodes) or "none") == wanted.revisions)
    )


@dataclass(frozen=True)
class Hunt:
    """A hunt, with the bugs that are scored in it."""

    target: Target
    bugs: Sequence[Bug]
    result: Result
    directory: Path  # The hunt's own --out.
    runs: Sequence[Conditions] = ()

    @property
    def seen(self) -> list[Observation]:
        return observations(self.result.summary) if self.result.summary else []

    @property
    def problem(self) -> str | None:
        """Returns why the hunt says nothing about any bug."""
        if self.result.summary is None:
            return self.result.failure or "unfinished"
        return None if self.seen or self.result.summary["coverage"]["tested"]["workloads"] else "nothing tested"

    def exit_codes(self, seen: Observation, bug: Bug) -> Sequence[int]:
        """Returns the exit codes of the repeats of `seen` on the control of `bug`."""
        return self.result.repeats.get(bug.control.name, {}).get(seen.command, []) if bug.control else []

    def repeats_left(self, seen: Observation, bug: Bug) -> int | None:
        """Returns how many more runs the control must pass to confirm `bug`, or None if nothing can confirm it."""
        met = [wanted for wanted in bug.confirm if seen.matches(bug) and has_evidence(seen, wanted, self.directory)]
        if any(not wanted.control for wanted in met):
            return 0
        needed, codes = repeats_needed(seen), self.exit_codes(seen, bug)
        if not met or needed is None or any(codes):
            return None
        return max(needed - len(codes), 0)

    def credited_to(self, seen: Observation) -> Bug | None:
        """Returns the first bug whose cause is confirmed for `seen`. No other gets the credit."""
        return next((bug for bug in self.bugs if self.repeats_left(seen, bug) == 0), None)

    def credited(self, bug: Bug) -> list[Observation]:
        return [seen for seen in self.seen if self.credited_to(seen) == bug]

    def candidates(self, bug: Bug) -> list[Observation]:
        """Returns the observations that match a rule of `bug`, and are credited to no bug."""
        return [seen for seen in self.seen if seen.matches(bug) and not self.credited_to(seen)]

    def next_repeat(self, bug: Bug) -> Observation | None:
        """Returns the earliest candidate that the control can still confirm, unless `bug` has its credit."""
        if self.credited(bug):
            return None
        waiting = [seen for seen in self.candidates(bug) if self.repeats_left(seen, bug)]
        return min(waiting, key=lambda seen: seen.found_after or 0, default=None)
