"""Tests the rules, the table and the commands, without databases."""

import contextlib
import io
import json
import random
import subprocess
import tempfile
import unittest
from dataclasses import replace
from pathlib import Path
from unittest import mock

import scoreboard
import supervisor
import table
from catalogue import CatalogueError, Target, load
from install import InstallError
from matching import Observation, ingredients, steps_of

CATALOGUE = load(scoreboard.HERE / "bugs.toml")
BUGS = {bug.id: bug for bug in CATALOGUE.bugs}
AIMED = "at 1s until 3s when n2 enters backend.defrag hold 30ms then kill n2 for 200ms"
DEFRAGMENT = "every 1s from 1s until 9s admin defragment on n2"
COMPACT = "at 1s admin compact on leader"


def finding(symptom, schedule="", workload="set", nodes=3, store="x", **more):
    command = f"rashomon test --store {store} --workload {workload} --schedule 'seed 1; {schedule}' --nodes {nodes}"
    return {"guarantee": symptom, "cause": symptom, "why": "", "command": command} | more


def result(findings=(), weaknesses=(), tested=("set",), budget=600):
    summary = {"findings": findings, "weaknesses": weaknesses, "coverage": {"tested": {"workloads": tested}}}
    return table.Result(budget, jobs=2, parallel=3, seed=1, machine="2 cores", summary=summary)


def score(name, *findings, **more):
    return table.score(BUGS[name], CATALOGUE, {BUGS[name].target: result(findings, **more)})


class Matching(unittest.TestCase):
    def test_ingredients_ignore_times_nodes_and_quoted_text(self):
        steps = steps_of(f'seed 3; list crash-points; {DEFRAGMENT}; when n1 logs "a; then kill" then cut n1 | rest')
        self.assertEqual(ingredients(steps), {"admin defragment", "crash point", "fault", "cut", "partition"})
        self.assertEqual(
            ingredients(["at 2s unplug everyone"]), {"fault", "crash", "power-loss", "power-loss everyone"}
        )

    def test_each_finding_is_credited_to_one_bug(self):
        etcd = [bug for bug in CATALOGUE.bugs if bug.target == Target("etcd-3.5.1")]
        skipped = "process 1 never got the {} of a at revision 5, which process 2 made"
        for item, expected in [
            (finding("convergence", f"{DEFRAGMENT}; {AIMED}"), "etcd-14685"),
            (finding("convergence", AIMED), "etcd-13766"),
            (finding("no-lost-writes", AIMED, nodes=1), "etcd-14370"),
            (finding("nothing-skipped", COMPACT, "long-watch", why=skipped.format("change")), "etcd-17529"),
            (finding("nothing-skipped", COMPACT, "long-watch", why=skipped.format("deletion")), "etcd-18089"),
            (finding("not-recovered", AIMED, why="n2 does not answer"), None),
            (finding("convergence"), None),
        ]:
            bug = Observation.of(item, is_finding=True).credited_to(etcd)
            self.assertEqual(bug and bug.id, expected, item)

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
            file.write_text((scoreboard.HERE / "bugs.toml").read_text().replace("without =", "witout ="))
            with self.assertRaisesRegex(CatalogueError, "bugs.toml: etcd-14370: .*witout"):
                load(file)


class Table(unittest.TestCase):
    def test_each_bug_has_its_own_time_limit(self):
        lost = finding("no-lost-writes", AIMED, nodes=1, reproduced=7, attempts=8)
        self.assertEqual(
            score("etcd-14370", lost | {"found_after": 61}), table.Score("**finding**", "1 min 1 s", "7 of 8")
        )
        self.assertEqual(score("etcd-14370", lost | {"found_after": 601}).found, "too late")
        self.assertEqual(score("etcd-14370", lost, budget=1800).found, "perhaps too late")
        self.assertEqual(score("etcd-13766", finding("convergence", AIMED, found_after=601)).found, "**finding**")

    def test_weaknesses_are_marked(self):
        for name, anomaly, schedule in [
            ("galera-stale-read", "stale read (linearizable)", ""),
            ("mariadb-repeatable-read", "read skew (G single) (snapshot-isolation)", ""),
            ("nats-7564", "no lost messages broken", "at 1s power-loss everyone"),
        ]:
            weakness = finding("", schedule, "list-append", anomaly=anomaly)
            self.assertEqual(score(name, weaknesses=[weakness]).found, "**weakness**", name)

    def test_a_control_that_tested_nothing_is_not_clean(self):
        bug = BUGS["nats-4320"]
        for hunt, expected in [
            (result(), "not seen"),
            (result(tested=[]), "nothing tested"),
            (result([finding("no-lost-writes")]), "**also seen**"),
            (replace(result(), summary=None, failure="not installed"), "not installed"),
        ]:
            self.assertEqual(table.control(bug, {bug.control: hunt}), f"nats-2.10.27: {expected}")

    def test_partial_results(self):
        results = {Target("nats-2.9.10"): result([finding("no-lost-writes"), finding("crash")])}
        text = table.render(CATALOGUE, results) + table.unmatched(CATALOGUE, results)
        self.assertIn("**Found: 1 of 23** (findings: 1; weaknesses: 0). Not tested: 22.", text)
        self.assertIn("- Hunts of 10 min, `--jobs 2`, `--seed 1`, up to 3 at once, on 2 cores: nats-2.9.10.", text)
        self.assertIn("| nats-2.9.10 | crash | set, 3 nodes | none | not recorded | not measured |", text)
        page = table.replace(f"a\n{table.BEGIN}\nold\n{table.END}\nb", "new")
        self.assertEqual(page, f"a\n{table.BEGIN}\n\nnew\n\n{table.END}\nb")


def fake_hunt(outputs):
    hunt = mock.MagicMock()
    process = hunt.return_value.__enter__.return_value
    process.communicate.side_effect = outputs
    return hunt, process


class Commands(unittest.TestCase):
    def test_a_hunt_ends_when_its_bugs_are_found_and_measured(self):
        lost = finding("no-lost-writes", found_after=9)
        summaries = [json.dumps(result(it).summary) for it in ([], [lost], [lost | {"attempts": 8, "reproduced": 8}])]
        hunt, process = fake_hunt([subprocess.TimeoutExpired("hunt", 1)] * 3 + [(summaries[-1], None)])
        with (
            tempfile.TemporaryDirectory() as out,
            mock.patch("scoreboard.install", return_value=Path("/nats")),
            mock.patch("subprocess.Popen", hunt),
            mock.patch("subprocess.run", side_effect=[mock.Mock(stdout=it) for it in summaries]),
            contextlib.redirect_stderr(io.StringIO()),
            contextlib.redirect_stdout(io.StringIO()) as printed,
        ):
            arguments = ["--only=nats-4320", "--no-controls", "--page=-", "--rashomon=true", "--out", out]
            self.assertTrue(scoreboard.carry_out(scoreboard.parser().parse_args(arguments)))
        process.send_signal.assert_called_once()
        self.assertIn("| **finding** | 9 s | 8 of 8 |", printed.getvalue())

    def test_only_unfinished_hunts_are_repeated(self):
        def install(name, *_):
            if name == "redis-7.4.7":
                raise InstallError("no such package")
            return Path("/redis")

        hunt, process = fake_hunt([(json.dumps(result().summary), None)] * 2)
        process.returncode = 0
        with (
            tempfile.TemporaryDirectory() as out,
            mock.patch("scoreboard.install", install),
            mock.patch("subprocess.Popen", hunt),
            mock.patch("scoreboard.time", monotonic=mock.Mock(side_effect=[0, 5, 0, 600])),
            contextlib.redirect_stderr(io.StringIO()),
        ):
            options = scoreboard.parser().parse_args(["--only=redis", "--page=-", "--rashomon=true", "--out", out])
            for found, calls in [("hunt failed", 1), ("no", 2), ("no", 2)]:
                with contextlib.redirect_stdout(io.StringIO()) as printed:
                    self.assertFalse(scoreboard.carry_out(options))
                self.assertIn(f"| redis-7.4.0 | {found} |  |  | redis-7.4.7: not installed |", printed.getvalue())
                self.assertEqual(hunt.call_count, calls)

    def test_random_crashes_stay_in_the_periods_of_aimed_ones(self):
        latest = mock.Mock(random.Random, uniform=max)
        self.assertEqual(supervisor.unaimed(AIMED, 10, latest), ["at 3000ms kill n2 for 200ms"])
        repeated = "every 2s from 1s until 4s when everyone calls fsync on * then kill everyone for 1s"
        self.assertEqual(
            supervisor.unaimed(repeated, 10, latest),
            ["at 3000ms kill random 1 for 1s", "at 5000ms kill random 1 for 1s"],
        )
