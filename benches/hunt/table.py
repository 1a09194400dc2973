"""Renders the results of hunts as Markdown."""

import math
import textwrap
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass

from catalogue import Bug, Catalogue, Target
from credit import Hunt
from matching import FAULT_CLASSES, Conditions, Observation

LINE_WIDTH = 120
BEGIN, END = "<!-- scoreboard begins -->", "<!-- scoreboard ends -->"
VIOLATION, WEAKNESS, CANDIDATE = "**yes**", "**as a weakness**", "unconfirmed"
FOUND = (VIOLATION, WEAKNESS)
# The outcomes of a hunt that tested a bug, the best first.
OUTCOMES = (*FOUND, "perhaps too late", "too late", CANDIDATE, "not yet", "no")


def duration(seconds: float) -> str:
    minutes, rest = divmod(math.ceil(seconds), 60)
    return " ".join([f"{minutes} min"] * (minutes > 0) + [f"{rest} s"] * (rest > 0 or minutes == 0))


def _line(*cells: object) -> str:
    return "| " + " | ".join(str(cell).replace("|", "\\|") for cell in cells) + " |"


def _rate(seen: Observation) -> str:
    return f"{seen.reproduced} of {seen.attempts}" if seen.attempts else "not measured"


def _time(seen: Observation) -> str:
    return "not recorded" if seen.found_after is None else duration(seen.found_after)


def _hunts_of(target: Target | None, hunts: Sequence[Hunt]) -> list[Hunt]:
    return [hunt for hunt in hunts if hunt.target == target]


@dataclass(frozen=True)
class Score:
    """The outcome of one hunt for one bug."""

    found: str
    seen: Observation | None = None


def score(bug: Bug, hunt: Hunt) -> Score:
    if hunt.problem:
        return Score(hunt.problem)

    def after(seen: Observation) -> float:
        return hunt.result.budget if seen.found_after is None else seen.found_after

    if credited := hunt.credited(bug):
        first = min(credited, key=lambda seen: (after(seen) > bug.limit, not seen.is_finding, after(seen)))
        if after(first) > bug.limit:
            return Score("perhaps too late" if first.found_after is None else "too late", first)
        return Score(VIOLATION if first.is_finding else WEAKNESS, first)
    if candidates := hunt.candidates(bug):
        return Score(CANDIDATE, min(candidates, key=after))
    return Score("not yet" if hunt.result.has_time_left else "no")


def _best(scores: Sequence[Score]) -> Score:
    """Returns the first score with the best outcome."""
    tested = [score for score in scores if score.found in OUTCOMES]
    untested = scores[0] if scores else Score("not run")
    return min(tested, key=lambda score: OUTCOMES.index(score.found), default=untested)


def runs_with_faults(bug: Bug, runs: Sequence[Conditions]) -> str:
    """Counts the runs that had everything that one of the bug's rules needs, and names what no run had."""
    count = sum(any(not run.lacks(rule) for rule in bug.rules) for run in runs)
    text = f"{count} of {len(runs)} runs"
    if count:
        return text
    by_rule = [set.intersection(*(set(run.lacks(rule)) for run in runs)) for rule in bug.rules]
    never = min(map(sorted, by_rule), key=len)
    return f"{text}; never: {', '.join(never)}" if never else f"{text}; never together"


def attempts(bug: Bug, hunts: Sequence[Hunt]) -> str:
    """Says whether the bug's activity ran and how often it was interrupted, and counts the suitable runs."""
    coverages = [hunt.result.summary["coverage"] for hunt in hunts if hunt.result.summary]
    runs = [run for hunt in hunts for run in hunt.runs]
    # An activity's cycles may all have lacked the bug's fault or setting.
    suitable = [runs_with_faults(bug, runs)] if runs else []
    if not bug.activity or not any("activities" in coverage for coverage in coverages):
        return "".join(suitable)
    listed = [activity for coverage in coverages for activity in coverage.get("activities", [])]
    parts = []
    for name in bug.activity.split("|"):
        cycles = sum(activity["cycles"] for activity in listed if activity["name"] == name)
        interrupted = sum(activity["interrupted"] for activity in listed if activity["name"] == name)
        parts.append(f"{name}: {interrupted} of {cycles} cycles interrupted" if cycles else f"{name}: never ran")
    return "; ".join(parts + suitable)


def control(bug: Bug, hunts: Sequence[Hunt]) -> str:
    """Describes the repeats of the bug's candidates on its control, and the hunts of the control."""
    if bug.control is None:
        return "no fix known"
    parts = []
    codes: list[int] = []
    for hunt in _hunts_of(bug.target, hunts):
        codes += [code for seen in hunt.seen if seen.matches(bug) for code in hunt.exit_codes(seen, bug)]
    if codes:
        parts.append(f"passed {codes.count(0)} of {len(codes)} repeats")
    controls = _hunts_of(bug.control, hunts)
    tested = [hunt for hunt in controls if not hunt.problem]
    if any(hunt.candidates(bug) for hunt in tested):
        parts.append("**also seen**")
    elif tested:
        parts.append("not seen yet" if all(hunt.result.has_time_left for hunt in tested) else "not seen")
    elif controls:
        parts.append(str(controls[0].problem))
    return f"{bug.control.name}: {', '.join(parts) or 'not run'}"


def _method(catalogue: Catalogue, hunts: Sequence[Hunt]) -> list[str]:
    """Describes how the hunts were really run, with one sentence for each binary and its options."""
    hunts = [hunt for hunt in hunts if hunt.result.summary is not None]
    groups: dict[str, dict[float, list[str]]] = defaultdict(lambda: defaultdict(list))
    for hunt in hunts:
        result = hunt.result
        jobs = f"`--jobs {result.jobs}`, " if result.jobs else ""
        options = f"{jobs}`--seed {result.seed}`, up to {result.parallel} at once, on {result.machine}"
        name = hunt.target.name + f" (in {result.parts} parts)" * (result.parts > 1)
        groups[f"The hunts used {result.rashomon}, {options}"][result.budget].append(name)
    lines = []
    for options, by_budget in groups.items():
        budgets = [f"{duration(budget)} for {', '.join(names)}" for budget, names in sorted(by_budget.items())]
        lines.append(f"{options}. Their budgets were {'; '.join(budgets)}.")
    hunted = [bug for bug in catalogue.bugs if _hunts_of(bug.target, hunts)]
    shortened = [bug for bug in hunted if all(hunt.result.budget < bug.limit for hunt in _hunts_of(bug.target, hunts))]
    if shortened:
        lines.append(f"For {len(shortened)} of the {len(hunted)} tested bugs, the hunts were shorter than the limit.")
    if any(len(_hunts_of(bug.target, hunts)) > 1 for bug in hunted):
        lines.append("A bug with several hunts counts if one of them found it. Its row shows the first such hunt.")
    return textwrap.wrap(" ".join(lines), LINE_WIDTH, break_on_hyphens=False)


def uncredited(catalogue: Catalogue, hunts: Sequence[Hunt]) -> str:
    """Lists the findings without a bug. Each needs a look before it is published, so the page leaves them out."""
    rows = []
    for hunt in hunts:
        bugs = [bug for bug in catalogue.bugs if hunt.target in (bug.target, bug.control)]
        for seen in hunt.seen:
            if seen.is_finding and not hunt.credited_to(seen):
                symptom = ", ".join(dict.fromkeys([seen.cause, seen.guarantee]))
                setup = f"{seen.workload}, {seen.nodes} node{'s' * (seen.nodes != 1)} {seen.settings}".strip()
                faults = ", ".join(sorted(seen.ingredients - {"fault", *FAULT_CLASSES})) or "none"
                matched = ", ".join(bug.id for bug in bugs if seen.matches(bug))
                run = hunt.directory / seen.run if seen.run else ""
                rows.append(_line(hunt.target.name, symptom, setup, faults, _time(seen), _rate(seen), matched, run))
    header = _line("hunt", "symptom", "setup", "schedule", "time", "reproduced", "candidate for", "run")
    lines = ["", "Findings that are credited to no bug:", "", header, "|---|---|---|---|---:|---:|---|---|", *rows]
    return "\n".join(lines if rows else [])


def _headline(outcomes: Sequence[str], also_seen: int) -> str:
    tested = sum(outcome in OUTCOMES for outcome in outcomes)
    counts = {
        "Found as a documented weakness": outcomes.count(WEAKNESS),
        "Found, but the symptom was also seen in the control": also_seen,
        "Unconfirmed, and not counted": outcomes.count(CANDIDATE),
        "Missed so far by an unfinished hunt": outcomes.count("not yet"),
        "Not tested": len(outcomes) - tested,
    }
    details = "".join(f" {name}: {count}." for name, count in counts.items() if count)
    return f"**Found: {sum(map(outcomes.count, FOUND))} of {tested} tested bugs.**{details}"


def render(catalogue: Catalogue, hunts: Sequence[Hunt]) -> str:
    rows, outcomes, also_seen = [], [], 0
    for bug in catalogue.bugs:
        affected = _hunts_of(bug.target, hunts)
        scores = [score(bug, hunt) for hunt in affected]
        best, controlled = _best(scores), control(bug, hunts)
        is_found = best.found in FOUND
        tested = [score.found in FOUND for score in scores if score.found in OUTCOMES]
        found = best.found + f" in {sum(tested)} of {len(tested)} hunts" * (is_found and len(tested) > 1)
        time, rate = (_time(best.seen), _rate(best.seen)) if best.seen else ("", "")
        name = f"[{bug.id}]({bug.source})" + " †" * bug.crash_point
        tried = "" if is_found else attempts(bug, affected)
        rows.append(_line(name, bug.summary, bug.target.name, found, time, rate, controlled, tried))
        outcomes.append(best.found)
        also_seen += is_found and controlled.endswith("**also seen**")
    header = _line("bug", "description", "hunt", "found", "time", "reproduced", "control", "attempts")
    lines = [_headline(outcomes, also_seen), "", header, "|---|---|---|---|---:|---:|---|---|", *rows]
    method = _method(catalogue, hunts)
    return "\n".join([*lines, "", *method] if method else lines)


def replace(page: str, table: str) -> str:
    """Returns `page` with `table` between the markers."""
    before, begin, rest = page.partition(BEGIN)
    _, end, after = rest.partition(END)
    if not (begin and end):
        raise ValueError(f"add the lines {BEGIN} and {END} where the table belongs")
    return f"{before}{BEGIN}\n\n{table}\n\n{END}{after}"
