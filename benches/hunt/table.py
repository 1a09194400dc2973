"""Renders the results of hunts as Markdown."""

import math
from collections import defaultdict
from dataclasses import dataclass
from typing import Any

from catalogue import Bug, Catalogue, Target, targets
from matching import FAULT_CLASSES, Observation, observations

BEGIN, END = "<!-- scoreboard begins -->", "<!-- scoreboard ends -->"


@dataclass(frozen=True)
class Result:
    """One hunt. It has either a `summary` or a `failure`."""

    budget: int  # In seconds.
    jobs: int
    parallel: int
    seed: int
    machine: str
    summary: dict[str, Any] | None = None
    failure: str | None = None  # "not installed" or "hunt failed"
    error: str | None = None


Results = dict[Target, Result]


def duration(seconds: float) -> str:
    minutes, rest = divmod(math.ceil(seconds), 60)
    return " ".join([f"{minutes} min"] * (minutes > 0) + [f"{rest} s"] * (rest > 0 or minutes == 0))


def _seen(results: Results, target: Target) -> list[Observation] | str:
    """Returns the observations of a hunt, or why it says nothing."""
    result = results.get(target)
    if result is None:
        return "not run"
    if result.summary is None:
        return result.failure or "hunt failed"
    seen = observations(result.summary)
    return seen if seen or result.summary["coverage"]["tested"]["workloads"] else "nothing tested"


def _line(*cells: object) -> str:
    return "| " + " | ".join(str(cell).replace("|", "\\|") for cell in cells) + " |"


def _rate(seen: Observation) -> str:
    return f"{seen.reproduced} of {seen.attempts}" if seen.attempts else "not measured"


def _time(seen: Observation) -> str:
    return "not recorded" if seen.found_after is None else duration(seen.found_after)


@dataclass(frozen=True)
class Score:
    """The cells of a bug's row."""

    found: str
    time: str = ""
    rate: str = ""


def score(bug: Bug, catalogue: Catalogue, results: Results) -> Score:
    seen = _seen(results, bug.target)
    if isinstance(seen, str):
        return Score(seen)
    rivals = [it for it in catalogue.bugs if it.target == bug.target]
    credited = [it for it in seen if it.credited_to(rivals) is bug]
    if not credited:
        return Score("no")

    def after(it: Observation) -> float:
        return results[bug.target].budget if it.found_after is None else it.found_after

    first = min(credited, key=lambda it: (after(it) > bug.limit, not it.is_finding, after(it)))
    found = "too late" if after(first) > bug.limit else "**finding**" if first.is_finding else "**weakness**"
    if found == "too late" and first.found_after is None:
        found = "perhaps too late"
    return Score(found, _time(first), _rate(first))


def control(bug: Bug, results: Results) -> str:
    if bug.control is None:
        return "no fix known"
    seen = _seen(results, bug.control)
    if not isinstance(seen, str):
        seen = "**also seen**" if any(it.matches(bug) for it in seen) else "not seen"
    return f"{bug.control.name}: {seen}"


def _caption(results: Results) -> list[str]:
    """Describes how the hunts were really run, with one line for each combination of options."""
    groups = defaultdict(list)
    for target, it in results.items():
        if it.summary is not None:
            options = f"`--jobs {it.jobs}`, `--seed {it.seed}`, up to {it.parallel} at once, on {it.machine}"
            groups[f"Hunts of {duration(it.budget)}, {options}"].append(target.name)
    return [f"- {options}: {', '.join(names)}." for options, names in groups.items()]


def unmatched(catalogue: Catalogue, results: Results) -> str:
    """Lists the findings that match no bug. Each needs a look before it is published, so the page leaves them out."""
    rows = []
    for target in results:
        seen = _seen(results, target)
        bugs = [bug for bug in catalogue.bugs if target in (bug.target, bug.control)]
        for it in [] if isinstance(seen, str) else seen:
            if it.is_finding and not it.credited_to(bugs):
                symptom = ", ".join(dict.fromkeys([it.cause, it.guarantee]))
                setup = f"{it.workload}, {it.nodes} node{'s' * (it.nodes != 1)} {it.settings}".strip()
                faults = ", ".join(sorted(it.ingredients - {"fault", *FAULT_CLASSES})) or "none"
                rows.append(_line(target.name, symptom, setup, faults, _time(it), _rate(it)))
    header = [_line("hunt", "symptom", "setup", "schedule", "time", "reproduced"), "|---|---|---|---|---:|---:|"]
    return "\n".join(["", "Findings that match none of their hunt's bugs:", "", *header, *rows] if rows else [])


def render(catalogue: Catalogue, results: Results) -> str:
    results = {target: results[target] for target in targets(catalogue.bugs) if target in results}
    rows, outcomes, doubtful = [], [], 0
    for bug in catalogue.bugs:
        it, fixed = score(bug, catalogue, results), control(bug, results)
        outcomes.append(it.found)
        doubtful += it.found in ("**finding**", "**weakness**") and fixed.endswith("**also seen**")
        name = f"[{bug.id}]({bug.source})" + " †" * bug.crash_point
        rows.append(_line(name, bug.summary, bug.target.name, it.found, it.time, it.rate, fixed))
    findings, weaknesses = outcomes.count("**finding**"), outcomes.count("**weakness**")
    untested = sum(isinstance(_seen(results, bug.target), str) for bug in catalogue.bugs)
    headline = f"**Found: {findings + weaknesses} of {len(rows)}** (findings: {findings}; weaknesses: {weaknesses})."
    headline += f" Found, but also seen in the control: {doubtful}." * (doubtful > 0)
    headline += f" Not tested: {untested}." * (untested > 0)
    header = _line("bug", "description", "hunt", "found", "time", "reproduced", "control")
    caption = _caption(results)
    lines = [headline, "", header, "|---|---|---|---|---:|---:|---|", *rows, *[""] * bool(caption), *caption]
    return "\n".join(lines)


def replace(page: str, table: str) -> str:
    """Returns `page` with `table` between the markers."""
    before, begin, rest = page.partition(BEGIN)
    _, end, after = rest.partition(END)
    if not (begin and end):
        raise ValueError(f"add the lines {BEGIN} and {END} where the table belongs")
    return f"{before}{BEGIN}\n\n{table}\n\n{END}{after}"
