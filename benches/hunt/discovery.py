#!/usr/bin/env python3
"""Measures how long hunts take to show each bug, for several binaries side by side.

Prints each bug's median time over the seeds, beside that of a schedule written for the bug. Repeat the command to
continue an unfinished run. Exits with 1 if a control raised an alarm, and with 2 if a hunt could not be made.
"""

import argparse
import json
import math
import shlex
import shutil
import signal
import statistics
import subprocess
import sys
import time
import tomllib
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from catalogue import Bug, CatalogueError, load, parse_time
from credit import has_evidence
from install import InstallError, install
from matching import Observation, observations
from scoreboard import HERE, ROOT, absolute, identify, log, parse_summary, positive

# A hunt makes most reruns of its findings in the last quarter of its budget, which is thus never reached.
BUDGET_PER_LIMIT = 4 / 3
# How often a hunt's log is checked for new runs, in seconds.
POLL = 0.2

# For each bug that was shown within the limit, the time in seconds.
Times = dict[str, float]


@dataclass(frozen=True)
class Subject:
    """A store to hunt. discovery.toml explains the fields."""

    name: str
    limit: int  # In seconds.
    arguments: Sequence[str]
    floors: dict[str, str]
    published: Sequence[Bug] = ()

    @property
    def rows(self) -> list[str]:
        """Returns the names of the bugs, or the name of a control."""
        return list(self.floors) or [self.name]

    def shown_by(self, seen: Observation, directory: Path) -> list[str]:
        """Returns the bug whose symptom and evidence `seen` has, if any. Nothing is repeated on a fixed release."""
        if not self.published:
            return self.rows if seen.is_finding else []
        candidates = (bug for bug in self.published if seen.matches(bug))
        return [bug.id for bug in candidates if any(has_evidence(seen, it, directory) for it in bug.confirm)][:1]


def read_subjects(file: Path, only: Sequence[str], cache: Path) -> list[Subject]:
    """Reads the hunts that `only` selects, or all, and installs their releases."""
    catalogue, subjects = load(HERE / "bugs.toml"), []
    published = {bug.id: bug for bug in catalogue.bugs}
    try:
        listed: dict[str, dict[str, Any]] = tomllib.loads(file.read_text())
        if unknown := set(only) - {"planted", "published", *listed}:
            raise ValueError(f"--only: there is no hunt {min(unknown)}; there are {', '.join(listed)}")
        for name, fields in listed.items():
            is_planted, floors = "arguments" in fields, fields.get("floors", {})
            if only and {name, "planted" if is_planted else "published"}.isdisjoint(only):
                continue
            if is_planted:
                arguments, bugs = shlex.split(fields["arguments"]), []
            else:
                release, bugs = catalogue.releases[name], [published[bug] for bug in floors]
                arguments = ["--store", release.store, "--binary", str(install(name, release, cache))]
            subjects.append(Subject(name, parse_time(fields["limit"]), arguments, floors, bugs))
    except KeyError as error:
        raise ValueError(f"{file}: {name}: {error} is missing there or in bugs.toml") from error
    except ValueError as error:
        raise ValueError(f"{file}: {error}") from error
    return subjects


def times_so_far(rashomon: str, subject: Subject, directory: Path) -> Times:
    merged = subprocess.run([rashomon, "merge", "--json", directory], capture_output=True, text=True)
    summary, times = parse_summary(merged.stdout), Times()
    for seen in observations(summary) if summary else []:
        if seen.found_after is not None and seen.found_after <= subject.limit:
            for bug in subject.shown_by(seen, directory):
                times[bug] = min(seen.found_after, times.get(bug, math.inf))
    return times


def hunt(rashomon: str, subject: Subject, seed: int, cwd: Path, out: Path) -> Times:
    """Hunts until all bugs of `subject` have shown, or its limit."""
    directory, budget = out / "hunt", math.ceil(subject.limit * BUDGET_PER_LIMIT)
    command = [rashomon, "hunt", *subject.arguments, f"--seed={seed}", f"--time-budget={budget}s", f"--out={directory}"]
    runs, size, times = directory / "runs.jsonl", 0, Times()
    deadline = time.monotonic() + subject.limit + 2 * POLL
    with (out / "log").open("w") as output, subprocess.Popen(command, cwd=cwd, stdout=output, stderr=output) as run:
        try:
            while run.poll() is None and time.monotonic() < deadline and len(times) < len(subject.rows):
                time.sleep(POLL)
                if runs.exists() and runs.stat().st_size > size:
                    size = runs.stat().st_size
                    times = times_so_far(rashomon, subject, directory) | times
            has_given_up = run.poll() is not None
        finally:
            run.send_signal(signal.SIGINT)
    if has_given_up or not size:
        raise ValueError(f"the hunt of {subject.name} ended early or made no run; see {out / 'log'}")
    return times_so_far(rashomon, subject, directory) | times


def floor(rashomon: str, subject: Subject, seed: int, cwd: Path, out: Path) -> Times:
    """Runs the schedule that was written for each bug. Its options replace those of the hunt."""
    times = Times()
    for bug, options in filter(lambda item: item[1], subject.floors.items()):
        words = [*subject.arguments, *shlex.split(options)]
        values = dict(zip(words[::2], words[1::2], strict=True)) | {"--seed": str(seed), "--out": str(out)}
        command = [rashomon, "test", "--until-violation", *(f"{name}={value}" for name, value in values.items())]
        began = time.monotonic()
        run = subprocess.run(command, cwd=cwd, capture_output=True, text=True)
        if run.returncode not in (0, 1, 3):
            raise ValueError(f"{shlex.join(command)} exited with {run.returncode}:\n{run.stderr}")
        if run.returncode == 1:
            times[bug] = time.monotonic() - began
    return times


def measured(out: Path, measure: Callable[[Path], Times]) -> Times:
    """Returns the times that are stored in `out`, after measuring them if necessary."""
    file = out / "times.json"
    if not file.exists():
        shutil.rmtree(out, ignore_errors=True)
        out.mkdir(parents=True)
        file.write_text(json.dumps(measure(out)))
        log(f"{out}: {file.read_text()}")
    times: Times = json.loads(file.read_text())
    return times


def render(subjects: Sequence[Subject], columns: dict[str, dict[str, list[Times]]]) -> str:
    """Formats each column's times for each subject and seed. A miss counts as the limit, so `>` marks a lower bound."""
    rows = [["bug", *columns], ["---", *["---:"] * len(columns)]]
    medians: dict[str, list[float]] = {title: [] for title in columns}
    for subject, bug in ((listed, row) for listed in subjects for row in listed.rows):
        rows.append([bug])
        for title, column in columns.items():
            seeds = column.get(subject.name, [])
            count = sum(bug in times for times in seeds)
            if seeds and subject.floors:
                median = statistics.median(times.get(bug, subject.limit) for times in seeds)
                medians[title].append(median)
                rows[-1].append(f"{'> ' * (2 * count <= len(seeds))}{median:.1f} s ({count} of {len(seeds)})")
            else:
                rows[-1].append(f"{count} alarms in {len(seeds)}" if seeds else "")
    means = (f"{statistics.geometric_mean(times):.1f} s" if times else "" for times in medians.values())
    rows.append(["geometric mean, with misses at their limit", *means])
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def compare(options: argparse.Namespace) -> int:
    subjects = read_subjects(options.hunts, options.only.split(",") if options.only else [], options.cache)
    binaries = {name: str(absolute(shutil.which(name) or name)) for name in options.binaries}
    # The results of different builds stay apart.
    digests = {name: identify(path).split()[-1].rstrip(")") for name, path in binaries.items()}
    columns: dict[str, dict[str, list[Times]]] = {}
    for subject in subjects:
        methods = [(name, hunt, name) for name in binaries]
        if any(subject.floors.values()) and not options.no_floors:
            methods.append(("floor", floor, options.binaries[-1]))
        # The binaries take turns, so that a change of the machine's load affects them all.
        for seed in range(options.first_seed, options.first_seed + options.seeds):
            for title, method, name in methods:
                out = options.out / digests[name] / f"{subject.name}-{method.__name__}-{seed}"
                times = measured(out, partial(method, binaries[name], subject, seed, options.hunts.parent))
                columns.setdefault(title, {}).setdefault(subject.name, []).append(times)
    print(render(subjects, columns))
    controls = [subject.name for subject in subjects if not subject.floors]
    return int(any(times for name in binaries for control in controls for times in columns[name][control]))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", metavar="RASHOMON", nargs="+", help="the last one also runs the written schedules")
    parser.add_argument("--hunts", metavar="FILE", type=absolute, default=HERE / "discovery.toml", help="another list")
    parser.add_argument("--only", metavar="NAMES", help="hunts, `planted` or `published`, with commas")
    parser.add_argument("--seeds", metavar="N", type=positive, default=3, help="for each hunt (default: 3)")
    parser.add_argument("--first-seed", metavar="N", type=positive, default=1, help="(default: 1)")
    parser.add_argument("--no-floors", action="store_true", help="do not run the written schedules")
    parser.add_argument("--cache", metavar="DIR", type=absolute, default=ROOT / "target/releases", help="for releases")
    parser.add_argument("--out", metavar="DIR", type=absolute, default=ROOT / "runs/discovery", help="for the hunts")
    try:
        return compare(parser.parse_args())
    except (CatalogueError, InstallError, OSError, ValueError) as error:
        log(f"error: {error}")
        return 2
    except KeyboardInterrupt:
        log("interrupted; the same command continues with the unfinished hunts")
        return 130


if __name__ == "__main__":
    sys.exit(main())
