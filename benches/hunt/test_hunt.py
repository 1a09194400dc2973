"""Tests the rules, the table and the commands, without databases."""

import contextlib
import io
import json
import random
import shutil
import subprocess
import sys
import tempfile
import unittest
from dataclasses import replace
from pathlib import Path
from unittest import mock

import discovery
import evidence
import scoreboard
import supervisor
import table
from catalogue import CatalogueError, Target, load
from credit import Hunt, Result, repeats_needed
from install import InstallError
from matching import Conditions, Observation, ingredients, searched, steps_of

CATALOGUE = load(scoreboard.HERE / "bugs.toml")
BUGS = {bug.id: bug for bug in CATALOGUE.bugs}
AIMED = "at 1s until 3s when n2 enters backend.defrag hold 30ms then kill n2 for 200ms"
DEFRAGMENT = "every 1s from 1s until 9s admin defragment on n2"
COMPACT = "at 1s admin compact on leader"
DRILL = (
    "track first-start; allow async-io; then wait for 5 writes within 2s; then wait 500ms±400ms; "
    "then when n1 calls rename on db + 2 calls hold 20ms then power-loss victim; then admin defragment on n1; "
    "then wait for crash-point within 1s; then restart; then repeat 40 times"
)
DEFRAGMENTING, RESTORED = '{"msg":"defragmenting"}', '{"msg":"restored mvcc store"}'


def finding(symptom, schedule="", workload="set", nodes=3, store="x", **more):
    command = f"rashomon test --store {store} --workload {workload} --schedule 'seed 1; {schedule}' --nodes {nodes}"
    return {"guarantee": symptom, "cause": symptom, "why": "", "command": command} | more


def result(findings=(), weaknesses=(), tested=("set",), budget=600, **coverage):
    coverage["tested"] = {"workloads": tested}
    summary = {"findings": findings, "weaknesses": weaknesses, "coverage": coverage}
    return Result(budget, jobs=2, parallel=3, seed=1, machine="2 cores", summary=summary, rashomon="v1")


def run(*steps, effective=None, store="x", workload="set", nodes=3, after=1, **more):
    """Returns a line of runs.jsonl."""
    setup = {"store": store, "workload": workload, "nodes": nodes, "roam": False}
    timeline = {"steps": [it if isinstance(it, dict) else f"then {it}" for it in steps]}
    outcome = {"effective": list(range(len(steps))) if effective is None else effective}
    trial = {"setup": setup, "pattern": "random walk", "timeline": timeline}
    return {"ending": "valid", "round": 0, "hunt": {"trial": trial, "outcome": outcome, "ended_after": after}} | more


def hunt(target, outcome, directory=Path("/nonexistent"), runs=()):
    return Hunt(target, [bug for bug in CATALOGUE.bugs if bug.target == target], outcome, directory, searched(runs))


def put(value, revision, process=0):
    """Returns the events of an acknowledged put."""
    call = {"process": process, "type": "invoke", "f": "put", "key": "x", "value": value, "node": "n1"}
    return [call, call | {"type": "ok", "value": [revision, value]}]


def watch(reached, *changes, node="n1"):
    """Returns the events of a watch that had reached a revision, and got changes of the form (value, revision)."""
    call = {"process": 9, "type": "invoke", "f": "watch", "value": 0, "node": node}
    messages = [{"revision": reached}, {"events": [[revision, "x", value] for value, revision in changes]}]
    return [call, call | {"type": "ok", "value": messages}]


WRITES = [event for value in range(1, 6) for event in put(value, value + 1)]
HIGHER, LOWER, REUSED = WRITES + watch(6, (5, 8)), WRITES + watch(3, (5, 5)), WRITES + put(6, 4)


class WithRuns(unittest.TestCase):
    """Provides a hunt's directory, in which tests create runs."""

    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def stored(self, history=(), log="", message=""):
        """Creates a run's directory, and returns its name."""
        directory = Path(tempfile.mkdtemp(dir=self.directory))
        (directory / "nodes/n1").mkdir(parents=True)
        (directory / "nodes/n1/log").write_text(log)
        (directory / "history.jsonl").write_text("".join(json.dumps(event) + "\n" for event in history))
        (directory / "results.json").write_text(json.dumps({"findings": [{"message": message}]}))
        return directory.name

    def credit(self, release, item):
        """Returns the name of the bug that a finding is credited to."""
        hunted = hunt(Target(release), result([item]), self.directory)
        bug = hunted.credited_to(hunted.seen[0])
        return bug and bug.id

    def score(self, name, *findings, **more):
        return table.score(BUGS[name], hunt(BUGS[name].target, result(findings, **more), self.directory)).found


class Matching(unittest.TestCase):
    def test_ingredients_ignore_times_nodes_and_quoted_text(self):
        steps = steps_of(f'seed 3; list crash-points; {DEFRAGMENT}; when n1 logs "a; then kill" then cut n1 | rest')
        self.assertEqual(ingredients(steps), {"admin defragment", "crash point", "fault", "cut", "partition"})
        self.assertEqual(
            ingredients(["at 2s unplug everyone"]), {"fault", "crash", "power-loss", "power-loss everyone"}
        )

    def test_ingredients_do_not_depend_on_when_a_step_happens(self):
        kill = {"fault", "crash", "kill"}
        prefixes = ["then ", "then after 20ms ", "at 1s ", "every 1s from 2s until 3s ", "after 9 operations "]
        for prefix in ["", *prefixes, "when leader changes + 1s "]:
            for action, expected in [
                ("kill leader", kill),
                ("kill everyone for 1s", kill | {"kill everyone"}),
                ("when victim calls rename on * then kill victim", kill | {"crash point"}),
                ("when victim calls rename on * then kill everyone", kill | {"crash point", "kill everyone"}),
                ("when everyone calls rename on * then kill everyone", kill | {"crash point"}),
                ("when n1 calls any on * + 1 call then kill victim", kill | {"crash point"}),
                ("when n1 runs backup + 3 calls then fail EIO", {"crash point", "fault", "fail"}),
                ("admin compact on leader", {"admin compact"}),
                ("wait for membership within 5s", set()),
                ("wait for election within 2s", set()),
                ('wait for log "x then kill y" within 2s', set()),
                *[(it, set()) for it in ("restart stalest", "heal", "resume", "steady", "clear", "end")],
            ]:
                self.assertEqual(ingredients([prefix + action]), expected, prefix + action)

    def test_a_drill_has_the_ingredients_of_its_cycle(self):
        expected = {"admin defragment", "crash point", "fault", "crash", "power-loss"}
        self.assertEqual(ingredients(steps_of(DRILL)), expected)
        without_faults = "track first-start; allow async-io; then wait 5ms±4ms; then repeat 9 times"
        self.assertEqual(ingredients(steps_of(without_faults)), set())

    def test_a_setting_matches_only_as_a_whole(self):
        for name, setting, wrong in [
            ("redis-13793", "waitaof=1", ["waitaof=10", "no-waitaof=1"]),
            ("postgres-merge", "statements=varied", ["statements=varied2", "log_statements=varied"]),
        ]:
            for it in [setting, *wrong]:
                for store in (f"x:{it}", f"x:a=1,{it},b=2", f"x:program=/{setting},{it}"):
                    lacks = Conditions.of_run(run(store=store)).lacks(BUGS[name].rules[0])
                    self.assertEqual("settings" in lacks, it in wrong, store)

    def test_every_symptom_of_a_finding_counts(self):
        lost = {"guarantee": "no-lost-writes", "cause": "no-lost-writes"}
        for symptoms, expected in [([], False), ([[lost, 1]], True)]:
            observation = Observation.of(finding("crash", symptoms=symptoms), is_finding=True)
            self.assertEqual(observation.matches(BUGS["nats-4320"]), expected)

    def test_setup_and_schedule_replace_the_command(self):
        setup = {"store": "redis:program=/a,waitaof=1", "workload": "log", "nodes": 1, "roam": True}
        seen = Observation.of(finding("x", "at 1s kill n1", setup=setup) | {"schedule": []}, is_finding=True)
        self.assertEqual((seen.settings, seen.workload, seen.nodes), ("waitaof=1 --roam", "log", 1))
        self.assertEqual(seen.ingredients, set())

    def test_a_wrong_entry_is_named(self):
        with tempfile.TemporaryDirectory() as directory:
            file = Path(directory, "bugs.toml")
            text = (scoreboard.HERE / "bugs.toml").read_text()
            for wrong, message in [
                (text.replace("without =", "witout ="), "etcd-14685: .*witout"),
                (text.replace('"higher"', '"up"'), "etcd-14685: revisions must be one of higher"),
                (text.replace('"writes"', '"write"'), "etcd-14370: there is no activity write"),
                (text.replace("{ control = true }", "{}"), "nats-4320: give every rule and confirmation a condition"),
                (text.replace('{ source = "sync_interval=always" }', "{ control = true }"), "nats-7564: `control"),
                (f'limt = "20m"\n{text}', "top level: there is no field limt"),
                (f"limit = 20\n{text}", "top level: give a time"),
            ]:
                file.write_text(wrong)
                with self.assertRaisesRegex(CatalogueError, f"bugs.toml: {message}"):
                    load(file)


class Credit(WithRuns):
    def test_the_list_has_only_published_bugs(self):
        self.assertEqual([bug.source[:8] for bug in CATALOGUE.bugs], ["https://"] * 22)

    def test_the_direction_of_a_shift_is_read(self):
        differ = "replicas differ after applying the same log: the revision is {}; the KV hash is 1 at n1 but 2 at n2"
        for nodes, history, message, expected in [
            (1, WRITES + watch(1, (1, 2), (None, 9)), "", None),
            (1, HIGHER, "", "higher"),
            (1, LOWER + put(6, 3), "", "lower"),
            (1, REUSED, "", "reused"),
            (1, WRITES + put(6, 5), "", None),
            (1, WRITES + put(6, 5) + put(7, 4), "", None),
            (1, put(6, 2, process=1)[:1] + WRITES[2:] + put(6, 2, process=1)[1:], "", None),
            (3, HIGHER, "", None),
            (3, [], differ.format("100 at n1 but 99 at n2, n3"), "higher"),
            (5, [], differ.format("100 at n1, n2, n4, n5 but 99 at n3"), "lower"),
            (3, [], differ.format("7 at n1 but 8 at n2 but 9 at n3"), None),
            (3, [], differ.format("7 at n1 but 8 at n2"), None),
            (3, watch(1, (1, 2)) + watch(2, (1, 2)), "", "repeated"),
            (3, watch(1, (1, 2)) + watch(2, (1, 2), node="n2"), "", None),
            (3, watch(1, (1, 2)) + watch(1, (1, 2)), "", None),
        ]:
            directory = self.directory / self.stored(history, message=message)
            self.assertEqual(evidence.revisions(directory, nodes), expected, (history, message))

    def test_bugs_with_one_symptom_are_told_apart_by_their_evidence(self):
        for history, log, point, expected in [
            (HIGHER, DEFRAGMENTING, None, "etcd-14685"),
            (HIGHER, "", None, None),
            (LOWER, DEFRAGMENTING, None, "etcd-13766"),
            (LOWER, "resume scheduled compaction", None, None),
            (REUSED, "", None, "etcd-14370"),
            (WRITES, "", "calls fdatasync on wal/*", "etcd-14370"),
            (LOWER, "", "calls fdatasync on wal/*", "etcd-13766"),
            (HIGHER, "", "calls fdatasync on wal/*", None),
            (WRITES, "", "calls write on wal/* + 4 calls", None),
            (WRITES, DEFRAGMENTING, None, None),
        ]:
            item = finding("nothing-skipped", DRILL, "long-watch", 1, run=self.stored(history, log), point=point)
            self.assertEqual(self.credit("etcd-3.5.1", item), expected, (history, log, point))

    def test_a_finding_that_confirms_two_bugs_is_credited_once(self):
        stored = self.stored(HIGHER, DEFRAGMENTING)
        item = finding("same-events", DRILL, "long-watch", 1, run=stored, point="calls write on wal/*")
        scores = [self.score(name, item) for name in ("etcd-14685", "etcd-14370", "etcd-13766")]
        self.assertEqual(scores, ["**yes**", "no", "no"])

    def test_a_log_line_confirms_a_cause(self):
        late = "process 1 got the change of x at revision 5, after a progress notification for revision 9"
        early = finding("nothing-late", "then cut n1 | rest", "long-watch", why=late)
        missed = finding("nothing-skipped", COMPACT, "long-watch", why="1 never got the deletion of x at revision 5 (")
        stopped = finding("convergence", "then stop n1")
        for release, item, log, expected in [
            ("etcd-3.5.16", early, RESTORED, "etcd-20221"),
            ("etcd-3.5.16", early, "", None),
            ("etcd-3.5.1", early, RESTORED, None),
            ("etcd-3.5.1", missed, '"msg":"compact tree index","revision":5}', "etcd-18089"),
            ("etcd-3.5.1", missed, '"msg":"compact tree index","revision":50}', None),
            ("nats-2.10.25", stopped, "Error applying entries to '$G > KV_x': server is not running", "nats-6459"),
            ("nats-2.10.25", stopped, "Catchup for stream '$G > KV_x' complete", None),
        ]:
            self.assertEqual(self.credit(release, item | {"run": self.stored(log=log)}), expected, log)
            self.assertIsNone(self.credit(release, item | {"run": "deleted"}))

    def test_the_damaged_file_must_be_needed_and_of_the_right_kind(self):
        for file, is_minimised, expected in [
            ("msgs/1.blk", True, "nats-7549"),
            ("msgs/1.blk", False, None),
            ("meta.inf", True, None),
        ]:
            fault = {"process": "nemesis", "type": "info", "f": "heal", "value": {"observed": f"bit 1 of {file}"}}
            item = finding("no-lost-messages", "then flip n1", run=self.stored([fault]), is_minimised=is_minimised)
            self.assertEqual(self.credit("nats-2.12.1", item), expected)

    def test_a_rarer_finding_needs_more_repeats_on_the_control(self):
        for reproduced, attempts, expected in [(8, 8, 3), (1, 1, 5), (1, 4, 14), (1, 8, None), (0, 4, None)]:
            seen = Observation.of(finding("x", reproduced=reproduced, attempts=attempts), is_finding=True)
            self.assertEqual(repeats_needed(seen), expected)

    def test_a_control_confirms_only_if_it_passes_every_repeat(self):
        bug, item = BUGS["nats-4320"], finding("no-lost-writes", reproduced=4, attempts=4)
        for codes, is_confirmed in [([0, 0, 0], True), ([], False), ([0, 0], False), ([0, 0, 1], False), ([3], False)]:
            hunted = hunt(bug.target, replace(result([item]), repeats={"nats-2.10.27": {item["command"]: codes}}))
            self.assertEqual(table.score(bug, hunted).found, "**yes**" if is_confirmed else "unconfirmed", codes)


class Table(WithRuns):
    def test_each_bug_has_its_own_time_limit(self):
        lost = finding("same-events", AIMED, "watch", 1, run=self.stored(REUSED))
        self.assertEqual(self.score("etcd-14370", lost | {"found_after": 61}), "**yes**")
        self.assertEqual(self.score("etcd-14370", lost | {"found_after": 601}), "too late")
        self.assertEqual(self.score("etcd-14370", lost, budget=1800), "perhaps too late")
        skipped = lost | {"run": self.stored(LOWER), "found_after": 601}
        self.assertEqual(self.score("etcd-13766", skipped), "**yes**")

    def test_a_weakness_needs_its_source(self):
        for name, anomaly, schedule, source in [
            ("galera-stale-read", "stale read (linearizable)", "", "wsrep_sync_wait=1 avoids that"),
            ("nats-7564", "no lost messages broken", "at 1s power-loss everyone", "sync_interval=always avoids that"),
        ]:
            weakness = finding("", schedule, "list-append", anomaly=anomaly)
            self.assertEqual(self.score(name, weaknesses=[weakness]), "unconfirmed", name)
            self.assertEqual(self.score(name, weaknesses=[weakness | {"sources": [source]}]), "**as a weakness**", name)

    def test_read_skew_counts_only_within_one_server_at_repeatable_read(self):
        for store, nodes, expected in [
            ("galera", 1, "**as a weakness**"),
            ("galera:isolation=repeatable-read", 3, "unconfirmed"),
            ("galera:isolation=read-committed", 1, "no"),
        ]:
            weakness = finding("", "", "list-append", nodes, store, anomaly="read skew (G single) (snapshot-isolation)")
            self.assertEqual(self.score("mariadb-repeatable-read", weaknesses=[weakness]), expected)

    def test_a_control_that_tested_nothing_is_not_clean(self):
        bug = BUGS["nats-4320"]
        for outcome, expected in [
            (result(), "not seen"),
            (replace(result(), has_time_left=True), "not seen yet"),
            (result(tested=[]), "nothing tested"),
            (result([finding("no-lost-writes")]), "**also seen**"),
            (replace(result(), summary=None, failure="not installed"), "not installed"),
        ]:
            self.assertEqual(table.control(bug, [hunt(bug.control, outcome)]), f"nats-2.10.27: {expected}")

    def test_runs_with_the_needed_faults_are_counted(self):
        aimed = {"action": "kill victim", "aim": {"node": "victim", "point": {}}}
        defragment, watch = "admin defragment on leader", {"workload": "long-watch"}
        for name, lines, expected in [
            ("etcd-14685", [run(defragment, aimed), run(defragment, "restart stalest")], "1 of 2 runs"),
            ("etcd-14685", [run(defragment, aimed, effective=[1])], "0 of 1 runs; never: admin defragment|admin race"),
            ("etcd-14685", [run(defragment), run({"wait": "election"}, aimed)], "0 of 2 runs; never together"),
            ("etcd-14370", [run(aimed, nodes=1), run(aimed), run("flip n1", aimed, nodes=1)], "2 of 3 runs"),
            ("etcd-15247", [run(aimed, workload="lease"), run("kill n1", workload="lease")], "1 of 2 runs"),
            ("etcd-15271", [run("cut ring", **watch), run("pause n1", **watch), run("pause n1")], "2 of 3 runs"),
            ("etcd-20221", [run("end", nodes=1)], "0 of 1 runs; never: fault, nodes 3|5, workload long-watch"),
            ("postgres-merge", [run(store="x:a=1,statements=varied,b=2"), run(store="x:a=1")], "1 of 2 runs"),
            ("nats-4320", [run(), run(round=1), run(ending="infrastructure"), run(ending="unknown")], "2 of 2 runs"),
        ]:
            self.assertEqual(table.runs_with_faults(BUGS[name], searched(lines)), expected, name)

    def test_a_stored_hunt_is_read(self):
        with tempfile.TemporaryDirectory() as directory:
            archive = scoreboard.ROOT / "tests/data/compat/stored/d8b315d.tar.gz"
            subprocess.run(["tar", "-xzof", archive], cwd=directory, check=True)
            runs = searched(scoreboard.read_runs(Path(directory), Target("d8b315d")))
        self.assertEqual(runs[0], Conditions("", "register", 3, set()))

    def test_a_missed_bug_shows_its_activity(self):
        def activity(name, cycles, interrupted):
            steps = {"steps_known": 9, "steps_interrupted": 4}
            return {"name": name, "runs": 2, "cycles": cycles, "interrupted": interrupted, **steps}

        outcome = result(activities=[activity("admin defragment", 80, 60), activity("catch-up", 5, 0)])
        hunts = [hunt(Target("etcd-3.5.1"), outcome, runs=[run("pause n1", workload="lease")])] * 2
        for name, expected in [
            ("etcd-14685", "admin defragment: 120 of 160 cycles interrupted"),
            ("etcd-13766", "writes: never ran"),
            ("etcd-15271", "catch-up: 0 of 10 cycles interrupted; catch-up after compact-log: never ran"),
            ("etcd-15247", "2 of 2 runs"),
        ]:
            suitable = table.runs_with_faults(BUGS[name], [*hunts[0].runs] * 2)
            self.assertEqual(table.attempts(BUGS[name], hunts), "; ".join(dict.fromkeys([expected, suitable])))

    def test_partial_results(self):
        hunts = [hunt(Target("nats-2.9.10"), result([finding("no-lost-writes"), finding("crash")]))]
        text = table.render(CATALOGUE, hunts) + table.uncredited(CATALOGUE, hunts)
        headline = "**Found: 0 of 1 tested bugs.** Unconfirmed, and not counted: 1. Not tested: 21."
        self.assertIn(headline, text)
        method = "v1, `--jobs 2`, `--seed 1`, up to 3 at once, on 2 cores. Their budgets were 10 min for nats-2.9.10."
        self.assertIn(method, text)
        self.assertIn("| nats-2.9.10 | crash | set, 3 nodes | none | not recorded | not measured |  |", text)
        self.assertIn("| no-lost-writes | set, 3 nodes | none | not recorded | not measured | nats-4320 |", text)
        page = table.replace(f"a\n{table.BEGIN}\nold\n{table.END}\nb", "new")
        self.assertEqual(page, f"a\n{table.BEGIN}\n\nnew\n\n{table.END}\nb")


# Stands in for the binary. Each `hunt` takes the next entry of script.json, which says what it logs and how it ends.
FAKE_RASHOMON = """
import json, os, pathlib, signal, sys
home, words = pathlib.Path(os.environ["FAKE_HOME"]), sys.argv[1:]
if words[0] == "--version":
    print("rashomon 0")
elif words[0] == "merge":
    summaries = json.loads((home / "polls.json").read_text()) if (home / "waiting").exists() else []
    if summaries:
        (home / "polls.json").write_text(json.dumps(summaries[1:]))
        print(json.dumps(summaries[0]))
elif words[0] == "test":
    with open(home / "repeats", "a") as repeats:
        print(words[2], file=repeats)
    sys.exit(int(os.environ.get("FAKE_EXIT", 0)))
else:
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
    part, *rest = json.loads((home / "script.json").read_text())
    (home / "script.json").write_text(json.dumps(rest))
    out = pathlib.Path(words[words.index("--out") + 1])
    out.mkdir(exist_ok=True)
    with open(home / "calls", "a") as calls, open(out / "runs.jsonl", "a") as runs:
        print(out.parent.name, words[words.index("--time-budget") + 1], file=calls)
        runs.writelines(json.dumps(it) + "\\n" for it in part["runs"])
    if part["ending"] == "killed":
        os.kill(os.getpid(), signal.SIGKILL)
    if part["ending"] == "waits":
        (home / "waiting").touch()
        part["ending"] = 130 if signal.sigtimedwait([signal.SIGINT], 60) else 70
        (home / "waiting").unlink()
    print(json.dumps(part["summary"]))
    (home / "clock.new").write_text(str(float((home / "clock").read_text()) + part["takes"]))
    (home / "clock.new").replace(home / "clock")
    sys.exit(part["ending"])
"""
LIST = """
limit = "20m"
[releases]
old = { store = "x", pip = ["x"], binary = "x" }
new = { store = "x", pip = ["x"], binary = "x" }
[[bugs]]
id = "lost"
source = "https://example.com"
summary = "A write is lost"
release = "old"
control = { release = "new" }
rules = [{ symptoms = ["no-lost-writes"], needs = ["crash"] }]
confirm = [{ minimised = true }]
"""
LOST = finding("no-lost-writes", "then kill leader", store="x:program=/old/x", found_after=900, is_minimised=True)
MEASURED = LOST | {"attempts": 8, "reproduced": 8}


def part(ending=0, takes=0, runs=(), findings=()):
    """Describes one start of the fake hunt. `ending` is an exit code, "killed", or "waits" for SIGINT."""
    return {"ending": ending, "takes": takes, "runs": runs, "summary": result(findings).summary}


class Commands(unittest.TestCase):
    """Runs the scoreboard on LIST, with a fake binary that also advances the clock."""

    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.binary, self.out = self.home / "rashomon", self.home / "runs/list"
        self.binary.write_text(f"#!{sys.executable} -S{FAKE_RASHOMON}")
        self.binary.chmod(0o755)
        for name, text in [("list.toml", LIST), ("clock", "0"), ("polls.json", "[]")]:
            (self.home / name).write_text(text)
        self.wait_takes = 0
        self.install = self.enterContext(mock.patch("scoreboard.install", return_value=Path("/x")))
        self.enterContext(mock.patch("scoreboard.time", monotonic=self.clock))
        self.enterContext(mock.patch("scoreboard.POLL", 0.02))
        self.enterContext(mock.patch.dict("os.environ", FAKE_HOME=str(self.home)))

    def clock(self):
        return float((self.home / "clock").read_text()) + self.wait_takes * (self.home / "waiting").exists()

    def invoke(self, *arguments, parts=()):
        """Returns the exit code, and the name and time budget of each hunt that was started."""
        (self.home / "script.json").write_text(json.dumps(parts))
        (self.home / "calls").write_text("")
        words = ["scoreboard.py", f"--bugs={self.home}/list.toml", f"--rashomon={self.binary}", *arguments]
        with (
            mock.patch("sys.argv", words),
            contextlib.redirect_stdout(io.StringIO()) as printed,
            contextlib.redirect_stderr(printed),
        ):
            code = scoreboard.main()
        self.printed = printed.getvalue()
        return code, (self.home / "calls").read_text().splitlines()

    def test_another_list_has_its_own_limit_and_directory(self):
        page = scoreboard.ROOT / "docs/known-bugs.md"
        before = page.read_text()
        parts = [part(1, 1200, findings=[MEASURED]), part(0, 1200)]
        self.assertEqual(self.invoke(parts=parts), (0, ["old 1200s", "new 1200s"]))
        self.assertIn("| old | **yes** | 15 min | 8 of 8 | new: not seen |", self.printed)
        self.assertEqual(sorted(it.name for it in self.out.iterdir()), ["new", "old", "rashomon"])
        self.assertEqual(page.read_text(), before)
        self.assertEqual(self.invoke(), (0, []))

    def test_a_finding_is_repeated_on_the_control_once(self):
        (self.home / "list.toml").write_text(LIST.replace("minimised", "control"))
        self.install.side_effect = lambda name, *_: Path("/", name, "x")
        for code, count, row in [
            ("0", 3, "| **yes** | 15 min | 8 of 8 | new: passed 3 of 3 repeats |"),
            ("1", 1, "| unconfirmed | 15 min | 8 of 8 | new: passed 0 of 1 repeats |"),
        ]:
            shutil.rmtree(self.out, ignore_errors=True)
            (self.home / "repeats").write_text("")
            with mock.patch.dict("os.environ", FAKE_EXIT=code):
                self.assertEqual(self.invoke("--no-controls", parts=[part(1, 1200, findings=[MEASURED])])[0], 0)
                self.assertEqual(self.invoke("--no-controls"), (0, []))
            self.assertIn(row, self.printed)
            self.assertEqual((self.home / "repeats").read_text(), "x:program=/new/x\n" * count)

    def test_one_table_scores_short_hunts_with_several_seeds(self):
        outs = [f"--out={self.home}/{seed}" for seed in range(3)]
        early = MEASURED | {"found_after": 30}
        for seed, findings in enumerate([[], [early], [early]]):
            parts = [part(1, 120, findings=findings)]
            self.invoke("--no-controls", "--budget=2m", f"--seed={seed}", outs[seed], parts=parts)
        self.assertEqual(self.invoke("table", *outs), (0, []))
        self.assertIn("| old | **yes** in 2 of 3 hunts | 30 s | 8 of 8 | new: not run |", self.printed)
        printed = " ".join(self.printed.split())
        self.assertEqual(printed.count("The hunts used rashomon 0"), 3)
        self.assertEqual(printed.count("Their budgets were 2 min for old."), 3)
        self.assertIn("For 1 of the 1 tested bugs, the hunts were shorter than the limit.", printed)
        self.assertEqual(self.invoke(*outs), (2, []))

    def test_only_names_bugs_stores_and_hunts(self):
        for only, controls, expected in [
            ("nats-4320", True, ["nats-2.9.10", "nats-2.10.27"]),
            ("redis", False, ["redis-7.4.0"]),
            ("etcd-3.5.1,mariadb-10.11+safe", True, ["etcd-3.5.1", "mariadb-10.11+safe"]),
        ]:
            self.assertEqual([it.name for it in scoreboard.select(CATALOGUE, [only], controls)], expected)
        self.assertEqual(self.invoke("--only=older"), (2, []))
        self.assertIn("no bug, store or hunt older; there are lost, new, old, x", self.printed)

    def test_the_total_time_interrupts_a_hunt_and_starts_no_other(self):
        self.wait_takes = 300
        first = part("waits", 300, [run("kill leader", after=290.5)])
        self.assertEqual(self.invoke("--total-time=5m", parts=[first]), (3, ["old 1200s"]))
        self.assertIn("| old | not yet |  |  | new: not run | 1 of 1 runs |", self.printed)
        self.assertEqual(self.invoke("--only=old", parts=[part(0, 909, [run(after=1200)])]), (0, ["old 909s"]))
        self.assertIn("| old | no |  |  | new: not run | 1 of 2 runs |", self.printed)
        self.assertIn("old (in 2 parts)", self.printed)

    def test_a_hunt_resumes_with_the_rest_of_its_budget_however_it_ended(self):
        for ending, code in [(130, 3), (143, 3), (1, 3), ("killed", 3), (4, 1), (70, 1)]:
            for used, left in [(200, 1000), (1300, 1)]:
                shutil.rmtree(self.out, ignore_errors=True)
                self.assertEqual(self.invoke("--only=old", parts=[part(ending, runs=[run(after=used)])])[0], code)
                with (self.out / "old/hunt/runs.jsonl").open("a") as runs:
                    runs.write('{"incomplete')
                self.assertEqual(self.invoke("--only=old", parts=[part(0, left)]), (0, [f"old {left}s"]), ending)

    def test_a_hunt_resumes_only_with_its_options(self):
        self.invoke("--only=old", parts=[part(130)])
        for option in ("--seed=2", "--jobs=1", "--budget=1m"):
            self.assertEqual(self.invoke(option), (2, []))
            self.assertIn("old was started with --budget 1200s --seed 1", self.printed)

    def test_results_of_two_binaries_are_not_mixed(self):
        for first in (part(0, 1200), part(130), part("killed")):
            shutil.rmtree(self.out, ignore_errors=True)
            self.invoke("--only=old", parts=[first])
            self.binary.write_text(self.binary.read_text() + "# Rebuilt.\n")
            self.assertEqual(self.invoke("--only=new"), (2, []))
            self.assertIn(f"continue with --rashomon {self.out}/rashomon", self.printed)
            resumed = self.invoke("--only=new", f"--rashomon={self.out}/rashomon", parts=[part(0, 1200)])
            self.assertEqual(resumed, (0, ["new 1200s"]))
        self.invoke("--only=old", f"--out={self.home}/other", parts=[part(0, 1200)])
        shutil.copytree(self.home / "other/old", self.out / "old", dirs_exist_ok=True)
        self.assertEqual(self.invoke("table"), (2, []))
        self.assertIn("mixes results", self.printed)

    def test_a_hunt_ends_when_its_bugs_are_found_and_measured(self):
        (self.home / "polls.json").write_text(json.dumps([result(it).summary for it in ([], [LOST], [MEASURED])]))
        self.assertEqual(self.invoke("--no-controls", parts=[part("waits", findings=[MEASURED])]), (0, ["old 1200s"]))
        self.assertEqual((self.home / "polls.json").read_text(), "[]")
        self.assertIn("| **yes** | 15 min | 8 of 8 |", self.printed)
        self.assertEqual(self.invoke("--no-controls"), (0, []))

    def test_a_hunt_that_ended_early_resumes_as_a_control(self):
        (self.home / "list.toml").write_text(LIST.replace('release = "new"', 'release = "old"'))
        early = part(130, runs=[run(after=950)], findings=[MEASURED])
        self.assertEqual(self.invoke("--no-controls", parts=[early]), (0, ["old 1200s"]))
        self.assertEqual(self.invoke(parts=[part(1, 250, findings=[MEASURED])]), (0, ["old 250s"]))

    def test_a_release_that_is_not_installed_is_tried_again(self):
        self.install.side_effect = [Path("/x"), InstallError("no such package"), Path("/x")]
        self.assertEqual(self.invoke(parts=[part(0, 1200)]), (1, ["old 1200s"]))
        self.assertIn("| old | no |  |  | new: not installed |", self.printed)
        self.assertEqual(self.invoke(parts=[part(0, 1200)]), (0, ["new 1200s"]))


class Supervisor(unittest.TestCase):
    def test_random_crashes_stay_in_the_periods_of_aimed_ones(self):
        latest = mock.Mock(random.Random, uniform=max)
        self.assertEqual(supervisor.unaimed(AIMED, 10, latest), ["at 3000ms kill n2 for 200ms"])
        repeated = "every 2s from 1s until 4s when everyone calls fsync on * then kill everyone for 1s"
        self.assertEqual(
            supervisor.unaimed(repeated, 10, latest),
            ["at 3000ms kill random 1 for 1s", "at 5000ms kill random 1 for 1s"],
        )
        with self.assertRaisesRegex(supervisor.MeasurementError, "has no time"):
            supervisor.unaimed("then when n1 calls fsync on * then kill victim", 10, latest)


class DiscoveryTest(unittest.TestCase):
    def test_a_miss_counts_as_the_limit_and_a_control_not_at_all(self):
        subjects = [discovery.Subject("db", 90, [], {"a": "", "b": ""}), discovery.Subject("correct", 20, [], {})]
        times = {"db": [{"a": 1, "b": 5}, {"a": 10}, {}], "correct": [{}, {"correct": 3}, {}]}
        cells = [line.split("|")[2].strip() for line in discovery.render(subjects, {"new": times}).splitlines()[2:]]
        self.assertEqual(cells, ["10.0 s (2 of 3)", "> 90.0 s (1 of 3)", "1 alarms in 3", "30.0 s"])

    def test_every_listed_release_has_its_bugs(self):
        with mock.patch.object(discovery, "install", return_value=Path("binary")):
            subjects = discovery.read_subjects(scoreboard.HERE / "discovery.toml", ["published"], Path("cache"))
        self.assertTrue(subjects)
        for subject in subjects:
            self.assertEqual({bug.target.name for bug in subject.published}, {subject.name})
