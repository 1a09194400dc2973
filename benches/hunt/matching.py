"""Reads the JSON summary of a hunt, and matches its findings and weaknesses with the rules of bugs."""

import re
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from catalogue import Bug, Rule

# Ingredients that stand for several faults.
FAULT_CLASSES = {
    "crash": {"kill", "power-loss"},
    "partition": {"cut", "hold"},
    "damage": {"flip", "truncate", "rollback"},
}
# The current spelling of each verb that earlier releases printed differently.
CURRENT_VERBS = {
    "strand": "half-open",
    "unplug": "power-loss",
    "throttle": "slow-cpu",
    "leap": "clock-jump",
    "drift": "clock-drift",
    "strobe": "clock-strobe",
    "fill": "full-disk",
    "balk": "fsync-failure",
}
# Everything in a step before its action.
TIMING = re.compile(r"(?:(?:at|every|from|until) \S+ )*(?:after \d+ operations |when leader changes (?:\+ \S+ )?)?")


def normalised(symptom: str) -> str:
    """Findings spell a symptom `stale-read`, and weaknesses `stale read`."""
    return symptom.lower().replace("-", " ")


def steps_of(schedule: str) -> list[str]:
    """Splits a schedule at semicolons and line ends outside quotes."""
    steps = re.findall(r'(?:"(?:\\.|[^"\\])*"|[^;\n"])+', schedule)
    return [step.strip() for step in steps if step.strip()]


def action_of(step: str) -> tuple[str, bool]:
    """Returns the action of a step, and whether it waits for a crash point."""
    rest = TIMING.sub("", step, count=1)
    is_aimed = rest.startswith("when ")
    return rest.rpartition(" then ")[2] if is_aimed else rest, is_aimed


def ingredients(steps: Iterable[str]) -> set[str]:
    """Returns what a schedule does, without times and single nodes."""
    found = set()
    for step in steps:
        action, is_aimed = action_of(step)
        verb, *arguments = action.split()
        verb = CURRENT_VERBS.get(verb, verb)
        if is_aimed:
            found |= {"crash point", "fault"}
        if verb == "admin":
            found.add(f"admin {arguments[0]}")
        elif verb not in ("seed", "list", "space"):
            found |= {"fault", verb} | {name for name, verbs in FAULT_CLASSES.items() if verb in verbs}
            if arguments[:1] == ["everyone"] and not is_aimed:
                found.add(f"{verb} everyone")
    return found


def option(words: Sequence[str], name: str) -> str:
    """Returns the value of an option in a command, or an empty string."""
    return words[words.index(name) + 1] if name in words[:-1] else ""


@dataclass(frozen=True)
class Observation:
    """A finding or a documented weakness."""

    is_finding: bool
    cause: str
    guarantee: str
    symptoms: set[str]  # The causes and guarantees of all symptoms, including those two.
    why: str
    settings: str  # The store's settings without paths, and `--roam` if clients roam.
    workload: str
    nodes: int
    ingredients: set[str]
    found_after: float | None  # In seconds.
    reproduced: int
    attempts: int

    @classmethod
    def of(cls, item: dict[str, Any], is_finding: bool) -> "Observation":
        """Reads an item of the summary. Without `setup` or `schedule`, its command supplies them."""
        words, setup = shlex.split(item["command"]), item.get("setup") or {}
        anomaly = item.get("anomaly", "").removesuffix(" after damage to a file")
        if is_finding:
            cause, guarantee = item["cause"], item["guarantee"]
        elif parts := re.fullmatch(r"(.+) \(([^()]+)\)", anomaly):
            cause, guarantee = parts.groups()
        else:
            cause = guarantee = anomaly.removesuffix(" violated").removesuffix(" broken")
        settings = setup.get("store", option(words, "--store")).partition(":")[2].split(",")
        settings = [it for it in settings if it and not it.startswith(("program=", "config="))]
        roam = ["--roam"] if setup.get("roam", "--roam" in words) else []
        return cls(
            is_finding=is_finding,
            cause=cause,
            guarantee=guarantee,
            symptoms={cause, guarantee}.union(*(it.values() for it, _ in item.get("symptoms", []))),
            why=item["why"],
            settings=" ".join(settings + roam),
            workload=setup.get("workload", option(words, "--workload")),
            nodes=int(setup.get("nodes", option(words, "--nodes") or 0)),
            ingredients=ingredients(item.get("schedule", steps_of(option(words, "--schedule")))),
            found_after=item.get("found_after"),
            reproduced=item.get("reproduced", 0),
            attempts=item.get("attempts", 0),
        )

    def satisfies(self, rule: Rule) -> bool:
        def has(alternatives: str) -> bool:
            return not self.ingredients.isdisjoint(alternatives.split("|"))

        return (
            any(normalised(it) in map(normalised, rule.symptoms) for it in self.symptoms)
            and (self.is_finding or not rule.only_findings)
            and bool(re.search(rule.why, self.why) and re.search(rule.settings, self.settings))
            and (not rule.workloads or self.workload in rule.workloads)
            and (not rule.nodes or self.nodes in rule.nodes)
            and all(map(has, rule.needs))
            and not any(map(has, rule.without))
        )

    def matches(self, bug: Bug) -> bool:
        return any(map(self.satisfies, bug.rules))

    def credited_to(self, bugs: Iterable[Bug]) -> Bug | None:
        """Returns the first of `bugs` that it matches. No other gets the credit."""
        return next(filter(self.matches, bugs), None)


def observations(summary: dict[str, Any]) -> list[Observation]:
    findings = [Observation.of(item, is_finding=True) for item in summary["findings"]]
    return findings + [Observation.of(item, is_finding=False) for item in summary["weaknesses"]]
