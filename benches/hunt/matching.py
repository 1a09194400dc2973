"""Reads the JSON summary and the runs of a hunt, and matches them with the rules of bugs."""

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
# The verbs of steps that inject no fault: directives and settings, waits and repeats, and the ends of faults.
HARMLESS_VERBS = {
    *("seed", "list", "space", "track", "allow"),
    *("wait", "repeat", "end"),
    *("heal", "restart", "resume", "steady", "clear"),
}
# Everything in a step before its action or crash point.
TIMING = re.compile(r"(?:then |after \d+ operations |when leader changes |(?:at|every|from|until|after|\+) \S+ )*")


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
    return {name for step in steps for name in _ingredients_of(*action_of(step), _aimed_at(step))}


def _aimed_at(step: str) -> str:
    """Returns the nodes that the crash point of a step watches, or an empty string."""
    return TIMING.sub("", step, count=1).split()[1] if action_of(step)[1] else ""


def _ingredients_of(action: str, is_aimed: bool, aimed_at: str) -> set[str]:
    verb, *arguments = action.split()
    verb = CURRENT_VERBS.get(verb, verb)
    found = {"crash point", "fault"} if is_aimed else set()
    if verb == "admin":
        found.add(f"admin {arguments[0]}")
    elif verb not in HARMLESS_VERBS:
        found |= {"fault", verb} | {name for name, verbs in FAULT_CLASSES.items() if verb in verbs}
        # The crash point's own selector stands for the one node that reached the point.
        if arguments[:1] == ["everyone"] and aimed_at != "everyone":
            found.add(f"{verb} everyone")
    return found


def option(words: Sequence[str], name: str) -> str:
    """Returns the value of an option in a command, or an empty string."""
    return words[words.index(name) + 1] if name in words[:-1] else ""


def settings_of(store: str, roam: bool) -> str:
    """Returns the settings in a store's name without paths, and `--roam` if clients roam."""
    settings = store.partition(":")[2].split(",")
    return " ".join([it for it in settings if it and not it.startswith(("program=", "config="))] + ["--roam"] * roam)


@dataclass(frozen=True)
class Conditions:
    """The setup and faults of a run."""

    settings: str
    workload: str
    nodes: int
    ingredients: set[str]

    def has(self, alternatives: str) -> bool:
        return not self.ingredients.isdisjoint(alternatives.split("|"))

    def lacks(self, rule: Rule) -> list[str]:
        """Names each workload, size, setting and fault that `rule` needs and the run did not have."""
        name = self.workload.partition(":")[0]
        is_met = {
            f"workload {'|'.join(rule.workloads)}": not rule.workloads or name in rule.workloads,
            f"nodes {'|'.join(map(str, rule.nodes))}": not rule.nodes or self.nodes in rule.nodes,
            "settings": bool(re.search(rule.settings, self.settings)),
        } | {need: self.has(need) for need in rule.needs}
        return [part for part, it in is_met.items() if not it]

    @staticmethod
    def of_run(line: dict[str, Any]) -> "Conditions":
        """Reads a line of runs.jsonl. Only the steps that took effect count."""
        trial, found = line["hunt"]["trial"], set()
        for index in line["hunt"]["outcome"].get("effective", []):
            step = trial["timeline"]["steps"][index]
            if isinstance(step, str):
                found |= ingredients([step])
            elif action := step.get("action"):
                # Logs up to format 8 have an object for each step.
                aim = step.get("aim") or {}
                found |= _ingredients_of(action, bool(aim), aim.get("node", ""))
        setup = trial["setup"]
        return Conditions(
            settings_of(setup["store"], setup.get("roam", False)), setup["workload"], setup["nodes"], found
        )


def searched(lines: Iterable[dict[str, Any]]) -> list[Conditions]:
    """Returns the runs that searched for bugs. Reruns of a finding and runs that could not be made are left out."""
    made = (it for it in lines if not it.get("round") and it["ending"] in ("valid", "unknown", "violation"))
    return [Conditions.of_run(it) for it in made]


@dataclass(frozen=True)
class Observation(Conditions):
    """A finding or a documented weakness, with the conditions of its command."""

    is_finding: bool
    cause: str
    guarantee: str
    symptoms: set[str]  # The causes and guarantees of all symptoms, including those two.
    why: str
    found_after: float | None  # In seconds.
    reproduced: int
    attempts: int
    command: str
    run: str | None  # Relative to the hunt's directory.
    is_minimised: bool
    point: str  # The crash point that minimising showed to be needed.
    sources: str  # The documentation that admits a weakness.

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
        return cls(
            is_finding=is_finding,
            cause=cause,
            guarantee=guarantee,
            symptoms={cause, guarantee}.union(*(it.values() for it, _ in item.get("symptoms", []))),
            why=item["why"],
            settings=settings_of(setup.get("store", option(words, "--store")), setup.get("roam", "--roam" in words)),
            workload=setup.get("workload", option(words, "--workload")),
            nodes=int(setup.get("nodes", option(words, "--nodes") or 0)),
            ingredients=ingredients(item.get("schedule", steps_of(option(words, "--schedule")))),
            found_after=item.get("found_after"),
            reproduced=item.get("reproduced", 0),
            attempts=item.get("attempts", 0),
            command=item["command"],
            run=item.get("run"),
            is_minimised=item.get("is_minimised", False),
            point=item.get("point") or "",
            sources="\n".join(item.get("sources", [])),
        )

    def meets(self, rule: Rule) -> bool:
        has_symptom = any(normalised(symptom) in map(normalised, rule.symptoms) for symptom in self.symptoms)
        return (
            (has_symptom or not rule.symptoms)
            and (self.is_finding or not rule.only_findings)
            and bool(re.search(rule.why, self.why))
            and not self.lacks(rule)
            and not any(map(self.has, rule.without))
        )

    def matches(self, bug: Bug) -> bool:
        """Returns whether it is a candidate for `bug`."""
        return any(map(self.meets, bug.rules))


def observations(summary: dict[str, Any]) -> list[Observation]:
    findings = [Observation.of(item, is_finding=True) for item in summary["findings"]]
    return findings + [Observation.of(item, is_finding=False) for item in summary["weaknesses"]]
