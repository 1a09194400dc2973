// What the page of a campaign works out without a browser.

import assert from "node:assert/strict";
import { test } from "node:test";

import { nextProblem, reportCommand } from "../chosen.js";

test("every run that is not valid is reached in turn", () => {
  const rows = [{ signs: "v.xv" }, { signs: "vvvv" }, { signs: "o?v!" }];
  const visited = [nextProblem(rows)];
  while (visited.length < 5) visited.push(nextProblem(rows, visited.at(-1)));
  assert.deepEqual(visited.map(({ row, column }) => `${row}.${column}`), ["0.2", "2.0", "2.1", "2.3", "0.2"]);
  assert.equal(nextProblem([{ signs: "v.v" }]), null);
});

test("a command has the exact seed, and writes a report", () => {
  const row = (before) => ({ command: { before, after: " --bug b" } });
  const grid = { first: "18446744073709551610", rows: [row("rashomon sim --seed "), row("rashomon test --seed "), { command: null }] };
  const command = (index, details = {}) => reportCommand(grid, { row: index, column: 3 }, details);
  assert.equal(command(0), "rashomon sim --seed 18446744073709551613 --bug b --out runs");
  assert.equal(command(1), "rashomon test --seed 18446744073709551613 --bug b");
  assert.equal(command(2, { command: "rashomon test" }), "rashomon test");
  assert.equal(command(2), null);
});
