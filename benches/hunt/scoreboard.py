#!/usr/bin/env python3
"""Installs releases with known bugs, hunts each without hints, and writes the table in docs/known-bugs.md.

Repeat the command to continue an unfinished run. Exits with 1 if a release could not be installed or a hunt failed,
and otherwise with 3 if --total-time ended before the hunts. A bug that is not found is no error.
"""

import argparse
import hashlib
import json
import math
import os
import platform
import shlex
import shutil
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

import table
from catalogue import Catalogue, CatalogueError, Target, load, parse_time, targets
from credit import Hunt, Result
from install import InstallError, install
from matching import searched

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
# The exit codes of a hunt that used its budget: valid, violation, unknown, and some runs could not be made.
COMPLETE = (0, 1, 3, 4)
# The exit codes of a hunt that a signal stopped. One that had found a violation may exit with 1.
INTERRUPTED = (130, 143)
STOPPED = (1, *INTERRUPTED)
# How often a hunt is asked for its findings, in seconds.
POLL = 15

Results = dict[Target, Result]


def log(message: str) -> None:
    sys.stderr.write(message + "\n")


def seconds(text: str) -> int:
    try:
        return parse_time(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from error


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError("give a whole number of at least 1")
    return int(text)


def absolute(text: str) -> Path:
    return Path(text).absolute()


def parser() -> argparse.ArgumentParser:
    it = argparse.ArgumentParser(description=__doc__)
    it.add_argument(
        "command",
        nargs="?",
        default="run",
        choices=["run", "install", "table"],
        help="run: everything (default); install: only install, and start each release for 2 s; "
        "table: only rebuild the table from --out",
    )
    it.add_argument("--rashomon", metavar="PATH", default=str(ROOT / "target/release/rashomon"), help="the binary")
    it.add_argument("--cache", metavar="DIR", type=absolute, default=ROOT / "target/releases", help="for releases")
    it.add_argument("--bugs", metavar="FILE", type=absolute, help="another list than bugs.toml")
    it.add_argument(
        "--out",
        metavar="DIR",
        type=absolute,
        action="append",
        dest="outs",
        help="for the hunts (default: runs/scoreboard, or runs/LIST beside --bugs); `table` takes several",
    )
    it.add_argument(
        "--page",
        metavar="FILE",
        help="the page to rewrite; - only prints (default: docs/known-bugs.md, or - with --bugs)",
    )
    it.add_argument("--only", metavar="NAMES", action="append", help="bugs, stores or hunts, with commas")
    it.add_argument("--budget", metavar="TIME", type=seconds, help="for each hunt, instead of its bugs' time limit")
    it.add_argument("--total-time", metavar="TIME", type=seconds, help="interrupt the hunts after this time")
    it.add_argument("--no-controls", action="store_true", help="do not hunt the controls; still repeat findings")
    it.add_argument("--parallel", metavar="N", type=positive, default=1, help="hunts at once (default: 1)")
    it.add_argument("--jobs", metavar="N", type=positive, help="runs at once in a hunt (default: as the hunt chooses)")
    it.add_argument("--seed", metavar="N", type=int, default=1, help="of every hunt (default: 1)")
    return it


def select(catalogue: Catalogue, only: list[str] | None, controls: bool) -> list[Target]:
    """Returns the hunts that `only` names, and those of the bugs and stores that it names."""
    names = {bug.id: {bug.id, catalogue.releases[bug.target.release].store} for bug in catalogue.bugs}
    known = {target.name for target in targets(catalogue.bugs)}.union(*names.values())
    wanted = set(",".join(only).split(",")) if only else set(names)
    if unknown := wanted - known:
        raise ValueError(
            f"--only: no bug, store or hunt {', '.join(sorted(unknown))}; there are {', '.join(sorted(known))}"
        )
    of_bugs = targets([bug for bug in catalogue.bugs if names[bug.id] & wanted], controls)
    return [target for target in targets(catalogue.bugs) if target in of_bugs or target.name in wanted]


def read_runs(out: Path, target: Target) -> list[dict[str, Any]]:
    """Returns the lines of a hunt's runs.jsonl, except a last one that an interruption left incomplete."""
    file, lines = out / target.name / "hunt/runs.jsonl", []
    for number, line in enumerate(file.read_bytes().split(b"\n")[:-1] if file.exists() else [], start=1):
        try:
            lines.append(json.loads(line))
        except ValueError as error:
            raise ValueError(f"{file}:{number}: {error}; delete {out / target.name} to repeat the hunt") from error
    return [line for line in lines if "hunt" in line]


def identify(rashomon: str) -> str:
    """Returns the version of a binary, and a digest that tells two builds of one version apart."""
    version = subprocess.run([rashomon, "--version"], capture_output=True, text=True).stdout.partition("\n")[0]
    with open(rashomon, "rb") as file:
        return f"{version} (SHA-256 {hashlib.file_digest(file, 'sha256').hexdigest()[:12]})"


def read_results(catalogue: Catalogue, out: Path) -> Results:
    results = {}
    for target in targets(catalogue.bugs):
        file = out / target.name / "result.json"
        try:
            results[target] = Result(**json.loads(file.read_text()))
        except FileNotFoundError:
            continue
        except (TypeError, ValueError) as error:
            raise ValueError(f"{file}: {error}; delete it to repeat the hunt") from error
    return results


def as_hunt(catalogue: Catalogue, out: Path, target: Target, result: Result) -> Hunt:
    bugs = [bug for bug in catalogue.bugs if bug.target == target]
    return Hunt(target, bugs, result, out / target.name / "hunt")


def read_hunts(catalogue: Catalogue, out: Path) -> list[Hunt]:
    if not out.is_dir():
        raise ValueError(f"there is no directory {out}; give the --out of an earlier run")
    results = read_results(catalogue, out)
    if len(used := binaries(results)) > 1:
        raise ValueError(f"{out} mixes results of {', '.join(sorted(used))}; move each binary's hunts apart")
    hunts = [as_hunt(catalogue, out, target, result) for target, result in results.items()]
    return [replace(hunt, runs=searched(read_runs(out, hunt.target))) for hunt in hunts]


def parse_summary(output: str) -> dict[str, Any] | None:
    try:
        summary: dict[str, Any] = json.loads(output)
    except ValueError:
        return None
    return summary


def binaries(results: Results) -> set[str]:
    return {it.rashomon for it in results.values() if it.failure != "not installed"}


class Scoreboard:
    """Installs and hunts targets. Each has a directory in `--out`, whose result.json says how far it got."""

    def __init__(self, catalogue: Catalogue, options: argparse.Namespace) -> None:
        self.catalogue, self.options = catalogue, options
        self.interrupted = threading.Event()
        self.deadline = time.monotonic() + (options.total_time or math.inf)
        rashomon = shutil.which(options.rashomon)
        if rashomon is None:
            raise ValueError(f"cannot run {options.rashomon}; run cargo build --release, or give --rashomon PATH")
        self.rashomon = os.path.abspath(rashomon)

    def directory(self, target: Target) -> Path:
        directory: Path = self.options.out / target.name
        directory.mkdir(parents=True, exist_ok=True)
        return directory

    def prepare(self, target: Target) -> list[str]:
        """Installs `target`, and returns the options that name it. A hunt gets no other hint."""
        release = self.catalogue.releases[target.release]
        arguments = ["--store", release.store, "--binary", str(install(target.release, release, self.options.cache))]
        if target.config:
            config = self.directory(target) / target.config
            config.write_text(self.catalogue.configs[target.config])
            arguments += ["--config", str(config)]
        return arguments

    def starts(self, target: Target) -> bool:
        """Installs `target`, and checks that it serves clients."""
        try:
            arguments = self.prepare(target)
        except InstallError as error:
            log(f"{target.name}: not installed: {error}")
            return False
        command = [self.rashomon, "test", *arguments, "--nemesis", "none", "--time-limit", "2s", "--quiet"]
        run = subprocess.run(command, cwd=self.directory(target), capture_output=True, text=True)
        # A violation also shows that it serves.
        started = run.returncode in (0, 1)
        log(f"{target.name}: " + ("starts" if started else f"does not start: {run.stdout}{run.stderr}"))
        return started

    def save(self, target: Target, result: Result) -> None:
        partial = self.directory(target) / "result.partial"
        partial.write_text(json.dumps(asdict(result), indent=1))
        partial.replace(partial.with_name("result.json"))

    def report(self, target: Target, result: Result) -> None:
        """Saves and logs the outcome of a hunt."""
        self.save(target, result)
        if result.failure:
            log(f"{target.name}: {result.failure}: {result.error}")
        elif result.summary and self.is_finished(target, result):
            counts = ", ".join(f"{key}: {len(result.summary[key])}" for key in ("findings", "weaknesses"))
            log(f"{target.name}: finished; {counts}")
        else:
            log(f"{target.name}: interrupted with {table.duration(self.time_left(target, result))} left")

    def pin_binary(self, results: Results) -> str:
        """Copies the binary to `--out`, so that a rebuild changes no hunt, and returns its identity."""
        identity, copy = identify(self.rashomon), self.options.out / "rashomon"
        if others := binaries(results) - {identity}:
            remedy = f", or continue with --rashomon {copy}" if copy.exists() else ""
            raise ValueError(
                f"{self.options.out} has results of {', '.join(sorted(others))}, but {self.rashomon} is {identity}; "
                f"give another --out{remedy}"
            )
        if not copy.exists() or identify(str(copy)) != identity:
            copy.parent.mkdir(parents=True, exist_ok=True)
            Path(shutil.copy(self.rashomon, copy.with_suffix(".partial"))).replace(copy)
        self.rashomon = str(copy)
        return identity

    def time_left(self, target: Target, result: Result) -> int:
        """Returns the unused budget in seconds, by the hunt's own clock, which also times its findings."""
        used: float = max((it["hunt"].get("ended_after", 0) for it in read_runs(self.options.out, target)), default=0)
        # A hunt without time left must still be started to print its summary.
        return max(result.budget - math.ceil(used), 1)

    def needs_whole_budget(self, target: Target) -> bool:
        bugs = self.catalogue.bugs
        is_control = not self.options.no_controls and any(bug.control == target for bug in bugs)
        return is_control or all(bug.target != target for bug in bugs)

    def is_finished(self, target: Target, result: Result | None) -> bool:
        """Whether a hunt has used its budget, or is no control and has found all its bugs and measured their rates."""
        if result is None or result.summary is None:
            return False
        if not result.has_time_left or self.needs_whole_budget(target):
            return not result.has_time_left
        hunt = as_hunt(self.catalogue, self.options.out, target, result)
        return all(
            hunt.next_repeat(bug) or any(seen.attempts or not seen.is_finding for seen in hunt.credited(bug))
            for bug in hunt.bugs
        )

    def can_stop(self, target: Target, result: Result) -> bool:
        """Whether a running hunt is finished early."""
        if self.needs_whole_budget(target):
            return False
        command = [self.rashomon, "merge", "--json", str(self.directory(target) / "hunt")]
        summary = parse_summary(subprocess.run(command, capture_output=True, text=True).stdout)
        return self.is_finished(target, replace(result, summary=summary))

    def hunt(self, target: Target, arguments: list[str], result: Result) -> None:
        """Starts or resumes the hunt that `result` describes, and saves its outcome."""
        if self.interrupted.is_set() or time.monotonic() >= self.deadline:
            return
        directory = self.directory(target)
        if result.parts == 0:
            # These runs have no result.json, so their binary is unknown.
            shutil.rmtree(directory / "hunt", ignore_errors=True)
        result = replace(result, parts=result.parts + 1, failure=None, error=None)
        self.save(target, result)
        left = self.time_left(target, result)
        command = [self.rashomon, "hunt", *arguments, "--json", "--out", str(directory / "hunt")]
        command += ["--time-budget", f"{left}s", "--seed", str(result.seed)]
        command += ["--jobs", str(result.jobs)] if result.jobs else []
        log(f"{target.name}: hunting for {table.duration(left)}")
        began = time.monotonic()
        output, is_stopped = None, False
        with (
            (directory / "hunt.log").open("a") as errors,
            subprocess.Popen(command, cwd=directory, stdout=subprocess.PIPE, stderr=errors, text=True) as run,
        ):
            while output is None:
                try:
                    timeout = None if is_stopped else min(POLL, self.deadline - time.monotonic())
                    output = run.communicate(timeout=timeout)[0]
                except subprocess.TimeoutExpired:
                    if is_stopped := time.monotonic() >= self.deadline or self.can_stop(target, result):
                        run.send_signal(signal.SIGINT)
        summary, unused = parse_summary(output), left - (time.monotonic() - began)
        is_stopped = is_stopped or self.interrupted.is_set()
        # The exit code of an interrupted hunt may be that of a complete one, so the time is checked as well.
        if summary and not is_stopped and run.returncode in COMPLETE and unused < 0.2 * result.budget:
            self.report(target, replace(result, summary=summary, has_time_left=False))
        elif is_stopped or run.returncode < 0 or (summary and run.returncode in STOPPED):
            self.report(target, replace(result, summary=summary or result.summary))
        else:
            error = f"it ended early with exit code {run.returncode}; see {directory / 'hunt.log'}"
            self.report(target, replace(result, summary=None, failure="hunt failed", error=error))

    def confirm(self, target: Target, result: Result) -> bool:
        """Repeats a finished hunt's candidates on their controls. Returns False if --total-time ended first."""
        hunt = as_hunt(self.catalogue, self.options.out, target, result)
        for bug in hunt.bugs:
            while bug.control and (seen := hunt.next_repeat(bug)):
                if time.monotonic() >= self.deadline:
                    return False
                command = shlex.split(seen.command)
                for affected, fixed in zip(self.prepare(target), self.prepare(bug.control), strict=True):
                    if affected != fixed and not any(affected in word for word in command):
                        raise ValueError(f"{target.name} was not hunted with {affected}; give that hunt's --cache")
                    command = [word.replace(affected, fixed) for word in command]
                run = subprocess.run([self.rashomon, *command[1:]], cwd=self.directory(target), capture_output=True)
                if run.returncode < 0 or run.returncode in INTERRUPTED:
                    return False
                log(f"{bug.id}: a repeat on {bug.control.name} exited with {run.returncode}")
                repeats = hunt.result.repeats
                codes = {seen.command: [*hunt.exit_codes(seen, bug), run.returncode]}
                repeats = {**repeats, bug.control.name: {**repeats.get(bug.control.name, {}), **codes}}
                hunt = replace(hunt, result=replace(hunt.result, repeats=repeats))
                self.save(target, hunt.result)
        return True

    def plan(self, target: Target, earlier: Result | None, binary: str) -> Result:
        """Returns the description of a new hunt, or `earlier` if that hunt can be resumed with these options."""
        options, machine = self.options, f"{len(os.sched_getaffinity(0))} {platform.machine()} cores"
        budget = options.budget or self.catalogue.budget(target)
        if earlier is None or earlier.failure == "not installed":
            return Result(budget, options.jobs, 1, options.seed, machine, rashomon=binary, has_time_left=True, parts=0)
        if (earlier.budget, earlier.jobs, earlier.seed) != (budget, options.jobs, options.seed):
            jobs = f"--jobs {earlier.jobs} " if earlier.jobs else ""
            raise ValueError(
                f"{target.name} was started with --budget {earlier.budget}s {jobs}"
                f"--seed {earlier.seed}; give these options, or delete {options.out / target.name} to repeat the hunt"
            )
        return earlier

    def run(self, wanted: list[Target]) -> int:
        """Hunts the unfinished targets, confirms their candidates, and returns the exit code.

        All are installed first, so that hunts have the processors.
        """
        options, earlier = self.options, read_results(self.catalogue, self.options.out)
        binary = self.pin_binary(earlier)
        pending = {
            it: self.plan(it, earlier.get(it), binary) for it in wanted if not self.is_finished(it, earlier.get(it))
        }
        log(f"hunts to run: {len(pending)}; finished earlier: {len(wanted) - len(pending)}")
        ready, is_installed = [], True
        for target, result in pending.items():
            try:
                ready.append((target, self.prepare(target), result))
            except InstallError as error:
                is_installed = False
                if result.parts:
                    log(f"{target.name}: not resumed, because it is no longer installed: {error}")
                else:
                    self.report(target, replace(result, failure="not installed", error=str(error)))
        parallel = min(options.parallel, len(ready))
        with ThreadPoolExecutor(options.parallel) as pool:
            hunts = [
                pool.submit(self.hunt, it, args, replace(result, parallel=max(parallel, result.parallel)))
                for it, args, result in ready
            ]
            try:
                for hunt in hunts:
                    hunt.result()
            finally:
                # After Ctrl-C, which the running hunts get too, no further one starts.
                self.interrupted.set()
        unconfirmed = []
        for target, result in read_results(self.catalogue, options.out).items():
            try:
                if target in wanted and self.is_finished(target, result) and not self.confirm(target, result):
                    unconfirmed.append(target)
            except InstallError as error:
                is_installed = False
                log(f"{target.name}: not confirmed, because a release is not installed: {error}")
        results = read_results(self.catalogue, options.out)
        if not is_installed or any(it in results and results[it].failure for it in wanted):
            return 1
        if unfinished := [it for it in wanted if it in unconfirmed or not self.is_finished(it, results.get(it))]:
            log(f"unfinished hunts: {len(unfinished)}; the same command continues with them")
        return 3 if unfinished else 0


def carry_out(options: argparse.Namespace) -> int:
    """Returns the exit code."""
    catalogue = load(options.bugs or HERE / "bugs.toml")
    default_out = options.bugs.parent / "runs" / options.bugs.stem if options.bugs else ROOT / "runs/scoreboard"
    outs = list(dict.fromkeys(options.outs or [default_out]))
    if len(outs) > 1 and options.command != "table":
        raise ValueError(f"give one --out; only `table` takes several, not `{options.command}`")
    options.out = outs[0]
    if options.page is None:
        options.page = "-" if options.bugs else str(ROOT / "docs/known-bugs.md")
    wanted = select(catalogue, options.only, controls=not options.no_controls)
    if options.command == "install":
        scoreboard = Scoreboard(catalogue, options)
        failures = [target for target in wanted if not scoreboard.starts(target)]
        return 1 if failures else 0
    page = None if options.page == "-" else Path(options.page)
    if page and not (os.access(page, os.W_OK) and table.BEGIN in page.read_text()):
        raise ValueError(f"{page} must be writable and contain {table.BEGIN}; with --page - the table is only printed")
    code = Scoreboard(catalogue, options).run(wanted) if options.command == "run" else 0
    hunts = [hunt for out in outs for hunt in read_hunts(catalogue, out)]
    text = table.render(catalogue, hunts)
    print(text)
    print(table.uncredited(catalogue, hunts))
    if page:
        page.write_text(table.replace(page.read_text(), text))
    return code


def main() -> int:
    try:
        return carry_out(parser().parse_args())
    except (CatalogueError, OSError, ValueError) as error:
        log(f"error: {error}")
        return 2
    except KeyboardInterrupt:
        log("interrupted; the same command continues with the unfinished hunts")
        return 130


if __name__ == "__main__":
    sys.exit(main())
