#!/usr/bin/env python3
"""Measures how well simulated campaigns minimise planted bugs, and what that costs.

Usage: benches/campaign_stories.py BINARY [BUG ...]

The default bugs are the first 30 harmful ones by the SHA-256 hash of their names. Each gets a default campaign of 20
seeds. Every printed command is run, and so is each short schedule without each one of its faults.
"""

import hashlib
import json
import re
import resource
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

BUGS = 30
SHORT_STEPS_MAX = 5
# The key in a scenario of each fault that lasts throughout a run, by the words that describe it.
ENVIRONMENT_KEYS = {
    "are lost": "loss",
    "are duplicated": "duplication",
    "are delayed": "holding",
    "power is lost": "power_loss",
    "clocks drift": "drift_ppm",
    "links differ": "uneven",
    "messages take": "latency",
    "fsyncs take": "fsync",
}


def run(binary: str, *arguments: object) -> tuple[Any, float]:
    """Returns a command's JSON output and its CPU time, in seconds."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run([binary, *map(str, arguments), "--json"], capture_output=True, text=True, check=False)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    # A scenario cannot be run without the step that adds one of its nodes.
    if not done.stdout and "unknown node" not in done.stderr:
        sys.exit(f"{arguments}: {done.stderr}")
    return json.loads(done.stdout or "{}"), after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def shows(results: Any, violation: dict[str, str]) -> bool:
    """Returns whether the results of a run have this guarantee and anomaly."""
    guarantee, cause = violation["guarantee"], violation["cause"]
    if guarantee == "linearizable":
        return bool(results.get("finding")) and results["finding"]["explanation"]["cause"] == cause
    rows = (row["guarantee"] for row in results.get("guarantees", []) if row["verdict"] == "violated")
    names = (finding.get("name", finding["kind"]) for finding in results.get("findings", []))
    return guarantee in rows or cause in names


def without_one_fault(scenario: str, steps: list[str]) -> Iterator[str]:
    """Yields the scenario without each of its steps, and without each fault of its environment."""
    for step in steps:
        fault = step.removeprefix("throughout: ")
        keys = [key for words, key in ENVIRONMENT_KEYS.items() if words in fault] + [fault.split()[0]]
        line = re.escape(step) if fault == step else keys[0].replace("-", ".") + " = .*"
        text, removed = re.subn(f"^{line}\n", "", scenario, count=1, flags=re.MULTILINE)
        if not removed:
            sys.exit(f"cannot find `{step}` in\n{scenario[-600:]}")
        yield text


def measure(binary: str, store: str, bug: str, directory: Path) -> Iterator[dict[str, bool]]:
    """Prints and yields the results for each kind of violation that the campaign of `bug` finds."""
    campaign = ["campaign", "--sim", "--store", store, "--bug", bug, "--seeds", "1..20", "--out", directory]
    summary, whole = run(binary, *campaign)
    if not summary["kinds"]:
        print(f"{bug}: not found")
        return
    # A resumed campaign only minimises.
    shutil.rmtree(directory / "minimised")
    _, cost = run(binary, *campaign)
    for finding in summary["findings"]:
        short = finding["minimised"]
        file, steps, violation = Path(short["command"].split()[-1]), short["steps"], short["violation"]
        replayed, _ = run(binary, *short["command"].split()[1:])
        is_short = is_minimal = len(steps) <= SHORT_STEPS_MAX
        for text in without_one_fault(file.read_text(), steps) if is_short else []:
            (directory / "variant.toml").write_text(text)
            is_minimal &= not shows(run(binary, "sim", "--scenario", directory / "variant.toml")[0], violation)
        result = {
            "reproduced": shows(replayed, violation) and json.dumps(short["why"]) in json.dumps(replayed),
            "short": is_short,
            "short and minimal": is_minimal,
            "within the budget": cost <= max(3, 0.2 * (whole - cost)),
        }
        missed = "".join(f"; NOT {name}" for name, is_met in result.items() if not is_met)
        print(f"{bug}: {finding['title']}; {len(steps)} steps, {cost:.1f} CPU s{missed}", flush=True)
        yield result


def main() -> None:
    binary, *bugs = sys.argv[1:]
    harmful = {bug["name"] for bug in run(binary, "list", "bugs")[0] if "nothing" not in bug["shows"]}
    bugs = bugs or sorted(harmful, key=lambda name: hashlib.sha256(name.encode()).digest())[:BUGS]
    listed = subprocess.check_output([binary, "list", "bugs"], text=True)
    stores = dict(re.findall(r"^(\S+) +(\S+): ", listed, re.MULTILINE))
    with tempfile.TemporaryDirectory() as directory:
        results = [result for bug in bugs for result in measure(binary, stores[bug], bug, Path(directory, bug))]
    for name in results[0] if results else []:
        print(f"{name}: {sum(result[name] for result in results)} of {len(results)}")


if __name__ == "__main__":
    main()
