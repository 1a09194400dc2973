// What the page of all runs works out without a browser.

import assert from "node:assert/strict";
import { test } from "node:test";

import { columns, worst } from "../heat.js";
import { command } from "../pair.js";
import { matches, since, sorted } from "../rows.js";
import { trend } from "../trend.js";

const run = (name, state, at, seed) => ({ run: name, state, at, seed, store: "Raft", workload: "set", faults: "kill", cause: "", why: "" });

test("no violation is hidden behind other seeds of its column", () => {
  assert.equal(worst("vvv?v!vxv"), "x");
  assert.equal(worst("v?."), "?");
  assert.equal(worst(""), ".");
  for (const [seeds, width] of [[1, 600], [50, 600], [200, 600], [10000, 600], [601, 200]]) {
    const { together, count, wide } = columns(seeds, width);
    assert.ok(together * count >= seeds && (together - 1) * count < seeds + count, `${seeds}`);
    assert.ok(count * wide <= width && wide > 0, `${seeds}: ${count} of ${wide}`);
  }
});

test("runs are found by words and sorted by what matters", () => {
  const runs = [run("a", "valid", 1, 20), run("b", "violation", 2, 3), run("c", "running", 3, 100)];
  assert.ok(matches(runs[1], ["violation", "raft"]) && !matches(runs[0], ["violation"]));
  const cut = { ...run("20270110T120000Z-raft", "valid", 1, 7), faults: "cut", why: "no unknown outcome" };
  assert.ok(matches(cut, ["partition", "seed:7", "20270110"]) && matches(runs[1], ["violations"]));
  for (const word of ["20", "seed:70", "unknown"]) assert.ok(!matches(cut, [word]), word);
  const names = (column, down) => sorted(runs, column, down).map((it) => it.run).join("");
  assert.deepEqual([names("state", false), names("seed", false), names("at", true)], ["cba", "bac", "cba"]);
});

test("times are told roughly", () => {
  assert.deepEqual([5, 240, 7200, 864000].map(since), ["5 s ago", "4 min ago", "2 h ago", "10 days ago"]);
});

test("a kind of violation has a row, and a day without it is one only if its store was run", () => {
  const now = 1_700_000_000;
  const seen = (name, state, daysAgo) => ({ ...run(name, state, now - daysAgo * 86400, 1), cause: state === "violation" ? "stale read" : "" });
  const runs = [seen("a", "violation", 3), seen("b", "valid", 1)];
  const { rows } = trend(runs, now);
  assert.deepEqual(rows.map((row) => [row.name[1], row.signs]), [["stale read", "...x.v."]]);
  assert.deepEqual(trend([], now).rows, []);
});

test("only stores that can have the same operations get a command", () => {
  const [one, other] = [run("a", "valid", 1, 2), { ...run("b", "valid", 1, 2), store: "raft:reads=local" }];
  assert.equal(command([one, other]), "rashomon compare Raft raft:reads=local --workload set");
  assert.equal(command([one, one]), "");
  assert.equal(command([one, { ...other, store: "raft with stale-read" }]), "");
  assert.equal(command([one, { ...other, workload: "bank" }]), "");
});
