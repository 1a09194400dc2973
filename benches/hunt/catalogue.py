"""Reads a list such as bugs.toml: the releases, the bugs, and the rules that recognise and confirm them."""

import re
import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

# The time allowed for finding a bug, in seconds, unless the list has a `limit`.
LIMIT, CRASH_POINT_LIMIT = 600, 1800
TOP_LEVEL_FIELDS = ("limit", "releases", "configs", "symptom_groups", "bugs")
# What a run can show about etcd's revisions; see evidence.py.
REVISIONS = ("higher", "lower", "reused", "repeated", "none")
# The names of activities in a hunt's summary.
ACTIVITY = re.compile(
    r"writes|first start|recovery|graceful stop|catch-up|leader change|membership change|rare log lines"
    r"|(admin|catch-up after|command|rare calls on) \S+"
)


class CatalogueError(Exception):
    """The data file is not valid."""


@dataclass(frozen=True)
class Release:
    """A release of a store. Exactly one of `pip`, `conda` and `apt` lists its packages."""

    store: str
    binary: str  # A glob pattern, relative to the installation.
    pip: Sequence[str] = ()
    conda: Sequence[str] = ()
    apt: Sequence[str] = ()
    suite: str = ""  # The Debian suite that has the `apt` packages.
    version: str = ""  # Their upstream version, or its leading components.


@dataclass(frozen=True)
class Target:
    """The subject of one hunt: a release, and optionally a user's configuration."""

    release: str
    config: str | None = None

    @property
    def name(self) -> str:
        return f"{self.release}+{Path(self.config).stem}" if self.config else self.release


@dataclass(frozen=True)
class Rule:
    """Conditions on an observation. All must hold; an empty one always does."""

    symptoms: Sequence[str] = ()
    why: str = ""
    settings: str = ""
    workloads: Sequence[str] = ()
    nodes: Sequence[int] = ()
    needs: Sequence[str] = ()
    without: Sequence[str] = ()
    only_findings: bool = False


@dataclass(frozen=True)
class Confirmation(Rule):
    """Conditions that confirm the cause of a candidate. benches/README.md explains them."""

    minimised: bool = False
    point: str = ""
    source: str = ""
    log: str = ""
    not_logged: str = ""
    faults: str = ""
    revisions: str = ""
    control: bool = False


@dataclass(frozen=True)
class Bug:
    id: str
    source: str
    summary: str
    target: Target
    control: Target | None
    rules: Sequence[Rule]  # Any one makes an observation a candidate.
    confirm: Sequence[Confirmation]  # Any one confirms a candidate.
    limit: int  # The time allowed for finding it, in seconds.
    crash_point: bool = False
    activity: str = ""  # The activity whose drills can trigger it; `a|b` means either.


@dataclass(frozen=True)
class Catalogue:
    releases: dict[str, Release]
    configs: dict[str, str]
    bugs: list[Bug]

    def budget(self, target: Target) -> int:
        """Returns the longest limit of the bugs for which `target` is hunted, also as a control."""
        return max(bug.limit for bug in self.bugs if target in (bug.target, bug.control))


def parse_time(text: object) -> int:
    """Returns a time such as `10m` in seconds."""
    if not (parts := re.fullmatch(r"([1-9]\d*)([smh])", str(text))):
        raise ValueError("give a time such as 90s, 10m or 1h")
    return int(parts[1]) * {"s": 1, "m": 60, "h": 3600}[parts[2]]


def targets(bugs: Sequence[Bug], controls: bool = True) -> list[Target]:
    """Returns the distinct targets of `bugs`, followed by their remaining controls."""
    affected = [bug.target for bug in bugs]
    fixed = [bug.control for bug in bugs if controls and bug.control]
    return list(dict.fromkeys(affected + fixed))


def _release(fields: dict[str, Any]) -> Release:
    release = Release(**fields)
    if sum(map(bool, (release.pip, release.conda, release.apt))) != 1:
        raise ValueError("give exactly one of pip, conda and apt")
    if release.apt and not (release.suite and release.version):
        raise ValueError("apt needs a suite and a version")
    return release


def _conditions(fields: dict[str, Any], groups: dict[str, list[str]]) -> dict[str, Any]:
    """Checks the fields of a rule or a confirmation, and expands the groups among its symptoms."""
    if not any(fields.values()):
        raise ValueError("give every rule and confirmation a condition")
    for name in ("why", "settings", "point", "source", "log", "not_logged", "faults"):
        re.compile(fields.get(name, ""))
    if fields.get("revisions", REVISIONS[0]) not in REVISIONS:
        raise ValueError(f"revisions must be one of {', '.join(REVISIONS)}")
    symptoms = [name for symptom in fields.get("symptoms", []) for name in groups.get(symptom, [symptom])]
    return fields | {"symptoms": symptoms}


def _bug(fields: dict[str, Any], data: dict[str, Any], limit: int | None) -> Bug:
    target = Target(fields.pop("release"), fields.pop("config", None))
    changes = fields.pop("control", None)
    control = Target(**vars(target) | changes) if changes else None
    for it in (target, control or target):
        if it.release not in data["releases"]:
            raise ValueError(f"add {it.release} to [releases]")
        if it.config and it.config not in data.get("configs", {}):
            raise ValueError(f"add {it.config} to [configs]")
    groups = data.get("symptom_groups", {})
    rules = [Rule(**_conditions(rule, groups)) for rule in fields.pop("rules")]
    confirm = [Confirmation(**_conditions(wanted, groups)) for wanted in fields.pop("confirm")]
    can_repeat = control is not None and bool(control.config) == bool(target.config)
    if any(wanted.control for wanted in confirm) and not can_repeat:
        raise ValueError("`control = true` needs a control that replaces the bug's release or its config")
    if "activity" in fields and not all(map(ACTIVITY.fullmatch, fields["activity"].split("|"))):
        raise ValueError(f"there is no activity {fields['activity']}; take a name from a hunt's summary")
    limit = limit or (CRASH_POINT_LIMIT if fields.get("crash_point") else LIMIT)
    return Bug(target=target, control=control, rules=rules, confirm=confirm, limit=limit, **fields)


def load(path: Path) -> Catalogue:
    """Reads the data file. An error names the entry that is wrong."""
    entry = "top level"
    try:
        data = tomllib.loads(path.read_text())
        if unknown := set(data) - set(TOP_LEVEL_FIELDS):
            raise ValueError(f"there is no field {min(unknown)}; there are {', '.join(TOP_LEVEL_FIELDS)}")
        limit = parse_time(data["limit"]) if "limit" in data else None
        releases, bugs = {}, list[Bug]()
        for entry, fields in data["releases"].items():
            releases[entry] = _release(fields)
        for fields in data["bugs"]:
            entry = fields.get("id", f"bug {len(bugs) + 1}")
            if any(bug.id == entry for bug in bugs):
                raise ValueError("another bug has this id")
            bugs.append(_bug(fields, data, limit))
    except KeyError as error:
        raise CatalogueError(f"{path}: {entry}: add the field {error}") from error
    except (OSError, TypeError, ValueError, re.error) as error:
        raise CatalogueError(f"{path}: {entry}: {error}") from error
    return Catalogue(releases, data.get("configs", {}), bugs)
