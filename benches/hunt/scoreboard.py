#!/usr/bin/env python3
"""Installs releases with known bugs, hunts each without hints, and writes the table in docs/known-bugs.md.

Exits with 1 if a release could not be installed or a hunt failed. A bug that is not found is no error.
"""

import argparse
import json
import os
import platform
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, replace
from pathlib import Path

import table
from catalogue import Bug, Catalogue, CatalogueError, Target, load, targets
from install import InstallError, install
from table import Result, Results

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
# The exit codes of a hunt that used its budget: valid, violation, unknown, and some runs could not be made.
COMPLETE = (0, 1, 3, 4)
# How often a hunt is asked for its findings, in seconds.
POLL = 15


def log(message: str) -> None:
    sys.stderr.write(message + "\n")


def seconds(text: str) -> int:
    if not (parts := re.fullmatch(r"([1-9]\d*)([smh])", text)):
        raise argparse.ArgumentTypeError("give a time such as 90s, 10m or 1h")
    return int(parts[1]) * {"s": 1, "m": 60, "h": 3600}[parts[2]]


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
    it.add_argument("--out", metavar="DIR", type=absolute, default=ROOT / "runs/scoreboard", help="for the hunts")
    it.add_argument(
        "--page", metavar="FILE", default=str(ROOT / "docs/known-bugs.md"), help="the page to rewrite; - only prints"
    )
    it.add_argument("--only", metavar="NAMES", action="append", help="bugs or stores, with commas")
    it.add_argument("--budget", metavar="TIME", type=seconds, help="for each hunt, instead of 10m or 30m")
    it.add_argument("--no-controls", action="store_true", help="do not hunt the fixed releases and settings")
    it.add_argument("--parallel", metavar="N", type=positive, default=1, help="hunts at once (default: 1)")
    it.add_argument("--jobs", metavar="N", type=positive, default=2, help="runs at once in a hunt (default: 2)")
    it.add_argument("--seed", metavar="N", type=int, default=1, help="of every hunt (default: 1)")
    return it


def select(catalogue: Catalogue, only: list[str] | None) -> list[Bug]:
    def names(bug: Bug) -> set[str]:
        return {bug.id, catalogue.releases[bug.target.release].store}

    known = {name for bug in catalogue.bugs for name in names(bug)}
    wanted = set(",".join(only).split(",")) if only else known
    if unknown := wanted - known:
        raise ValueError(f"--only: no bug or store {', '.join(sorted(unknown))}; there are {', '.join(sorted(known))}")
    return [bug for bug in catalogue.bugs if names(bug) & wanted]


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


class Scoreboard:
    """Installs and hunts targets. Each has a directory in `--out`, whose result.json is written last."""

    def __init__(self, catalogue: Catalogue, options: argparse.Namespace) -> None:
        self.catalogue, self.options = catalogue, options
        self.interrupted = threading.Event()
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
        if result.summary is None:
            log(f"{target.name}: {result.failure}: {result.error}")
        else:
            counts = ", ".join(f"{key}: {len(result.summary[key])}" for key in ("findings", "weaknesses"))
            log(f"{target.name}: finished; {counts}")

    def has_found_all(self, target: Target, result: Result) -> bool:
        """Whether a running hunt has found each of its bugs, and measured the rates. A control is never done early."""
        bugs = self.catalogue.bugs
        if not self.options.no_controls and any(bug.control == target for bug in bugs):
            return False
        command = [self.rashomon, "merge", "--json", str(self.directory(target) / "hunt")]
        try:
            summary = json.loads(subprocess.run(command, capture_output=True, text=True).stdout)
        except ValueError:
            return False
        results = {target: replace(result, summary=summary)}
        scores = [table.score(bug, self.catalogue, results) for bug in bugs if bug.target == target]
        return all(it.found == "**weakness**" or it.rate[:1].isdecimal() for it in scores)

    def hunt(self, target: Target, arguments: list[str], result: Result) -> None:
        """Runs the hunt that `result` describes, and saves its outcome."""
        if self.interrupted.is_set():
            return
        directory = self.directory(target)
        # Resuming an unfinished hunt would give it more than its budget.
        shutil.rmtree(directory / "hunt", ignore_errors=True)
        command = [self.rashomon, "hunt", *arguments, "--json", "--out", str(directory / "hunt")]
        command += ["--time-budget", f"{result.budget}s", "--jobs", str(result.jobs), "--seed", str(result.seed)]
        log(f"{target.name}: hunting for {table.duration(result.budget)}")
        began = time.monotonic()
        output, is_done = None, False
        with (
            (directory / "hunt.log").open("w") as errors,
            subprocess.Popen(command, cwd=directory, stdout=subprocess.PIPE, stderr=errors, text=True) as run,
        ):
            while output is None:
                try:
                    output = run.communicate(timeout=POLL)[0]
                except subprocess.TimeoutExpired:
                    if not is_done and (is_done := self.has_found_all(target, result)):
                        run.send_signal(signal.SIGINT)
        if self.interrupted.is_set():
            return
        try:
            summary = json.loads(output)
        except ValueError:
            summary = None
        # An interrupted hunt with a violation may exit with 1 too, so the time is checked as well.
        has_used_budget = run.returncode in COMPLETE and time.monotonic() - began > 0.8 * result.budget
        if summary and (is_done or has_used_budget):
            self.save(target, replace(result, summary=summary))
        else:
            error = f"it ended early with exit code {run.returncode}; see {directory / 'hunt.log'}"
            self.save(target, replace(result, failure="hunt failed", error=error))

    def run(self, wanted: list[Target]) -> None:
        """Hunts the targets that have no finished hunt. All are installed first, so that hunts have the processors."""
        options, machine = self.options, f"{len(os.sched_getaffinity(0))} {platform.machine()} cores"
        finished = {target for target, it in read_results(self.catalogue, options.out).items() if it.summary}
        pending = [target for target in wanted if target not in finished]
        log(f"hunts to run: {len(pending)}; finished earlier: {len(wanted) - len(pending)}")
        ready = []
        for target in pending:
            budget = options.budget or self.catalogue.budget(target)
            result = Result(budget, options.jobs, options.parallel, options.seed, machine)
            try:
                ready.append((target, self.prepare(target), result))
            except InstallError as error:
                self.save(target, replace(result, failure="not installed", error=str(error)))
        parallel = min(options.parallel, len(ready))
        with ThreadPoolExecutor(options.parallel) as pool:
            hunts = [pool.submit(self.hunt, it, args, replace(result, parallel=parallel)) for it, args, result in ready]
            try:
                for hunt in hunts:
                    hunt.result()
            finally:
                # After Ctrl-C, which the running hunts get too, no further one starts.
                self.interrupted.set()


def carry_out(options: argparse.Namespace) -> bool:
    """Returns whether everything that was asked for could be done."""
    catalogue = load(HERE / "bugs.toml")
    wanted = targets(select(catalogue, options.only), controls=not options.no_controls)
    if options.command == "install":
        scoreboard = Scoreboard(catalogue, options)
        failures = [target for target in wanted if not scoreboard.starts(target)]
        return not failures
    page = None if options.page == "-" else Path(options.page)
    if page and not (os.access(page, os.W_OK) and table.BEGIN in page.read_text()):
        raise ValueError(f"{page} must be writable and contain {table.BEGIN}; with --page - the table is only printed")
    if options.command == "run":
        Scoreboard(catalogue, options).run(wanted)
    elif not options.out.is_dir():
        raise ValueError(f"there is no directory {options.out}; give the --out of an earlier run")
    results = read_results(catalogue, options.out)
    text = table.render(catalogue, results)
    print(text)
    print(table.unmatched(catalogue, results))
    if page:
        page.write_text(table.replace(page.read_text(), text))
    return options.command == "table" or all(it in results and results[it].summary for it in wanted)


def main() -> int:
    try:
        return 0 if carry_out(parser().parse_args()) else 1
    except (CatalogueError, OSError, ValueError) as error:
        log(f"error: {error}")
        return 2
    except KeyboardInterrupt:
        log("interrupted; the same command continues with the unfinished hunts")
        return 130


if __name__ == "__main__":
    sys.exit(main())
