// The modules that need no browser.

import assert from "node:assert/strict";
import { test } from "node:test";
import { gzipSync } from "node:zlib";

import { paintNodes, readNodes } from "../cluster.js";
import { decode, expand, OUTCOMES, UNKNOWN } from "../decode.js";
import { parseFilter } from "../filter.js";
import { count, duration, instant, tickLabel } from "../format.js";
import { assignLanes } from "../lanes.js";
import { layOut } from "../layout.js";
import { readLink, writeLink } from "../link.js";
import { firstAfter, gather, nearest } from "../lod.js";
import { View } from "../view.js";

const REPORT = { stride: 2, finalReaders: 2 ** 32, clients: {} };

// write 1 (client 0) · read (client 1, open) · cas (client 1 as process 3) · final read
const COLUMNS = {
  id: [0, 1, 1, 1],
  from: [1000, 500, 2500, 6000],
  took: [2000, -1, 1000, 500],
  process: [0, 1, 3, 2 ** 32 + 1],
  f: [0, 1, 2, 1],
  key: [1, 1, 2, 0],
  node: [1, 2, 2, 1],
  error: [0, 1, 2, 0],
  errors: ["", "timeout", "mismatch: the value was 367"],
  outcome: "0210",
  label: ["write 1", "read", "cas 1 -> 2", "read -> </script>"],
  line: [1, 1, 2, 2],
  functions: ["write", "read", "cas"],
  keys: ["", "x1", "x2"],
  nodes: ["", "n1", "n2"],
};

const world = (ops, report = REPORT) => ({
  ...report,
  ops,
  timed: true,
  nodes: [{ name: "n2", leads: [{ from: 3500, to: Infinity, term: 2 }], spells: [{ condition: "down", from: 0, to: 2000 }] }],
  lanes: assignLanes(ops, report),
  outcomes: OUTCOMES,
  shown: new Map([[2, "newer"]]),
  faults: [
    { id: 1, kind: "cut", name: "partition", words: "partition: no messages", from: 0, to: 1200 },
    { id: 2, kind: "kill", name: "kill", words: "n2 killed", from: 4500, to: null },
  ],
});

test("operations come out as they went in", async () => {
  const ops = await decode(gzipSync(JSON.stringify(COLUMNS)).toString("base64"));
  assert.equal(ops.count, 4);
  assert.deepEqual([...ops.from], [1000, 1500, 4000, 10000]);
  assert.deepEqual([...ops.to], [3000, UNKNOWN, 5000, 10500]);
  assert.deepEqual([...ops.id], [0, 1, 2, 3]);
  assert.deepEqual([...ops.line], [1, 2, 4, 6]);
  assert.deepEqual([ops.f(2), ops.key(2), ops.node(2), ops.label[3]], ["cas", "x2", "n2", "read -> </script>"]);
  assert.equal(OUTCOMES[ops.outcome[1]], "info");
  assert.equal(ops.rowOf.get(3), 3);
});

test("operations are put in the order of invocation", () => {
  const ops = expand({ ...COLUMNS, from: [1000, -500, 100, 0] });
  assert.deepEqual([...ops.order], [1, 2, 3, 0]);
});

test("a client keeps its lane as it changes its process", () => {
  const ops = expand(COLUMNS);
  const lanes = assignLanes(ops, REPORT);
  assert.deepEqual(lanes.names, ["process 0", "process 1+", "final readers"]);
  assert.deepEqual([...lanes.of], [0, 1, 1, 2]);
  assert.deepEqual(lanes.lists.map((list) => [...list]), [[0], [1, 2], [3]]);
  assert.deepEqual([...lanes.end], [3000, 4000, 5000, 10500]);
});

test("clients with names have lanes by these", () => {
  const ops = expand(COLUMNS);
  const lanes = assignLanes(ops, { ...REPORT, clients: { 1: "eve", 3: "eve" } });
  assert.deepEqual(lanes.names, ["eve", "process 0", "final readers"]);
  assert.deepEqual([...lanes.of], [1, 0, 0, 2]);
});

test("an execution before the workload has an end, and its output can be searched", () => {
  const executions = ["setting up", "KeyError"].map((output) => ({ tests: "", failed: [], output }));
  const ops = expand({ ...COLUMNS, from: [1000, 500, -2500, 6000], took: [2000, -1, 999, 500], executions });
  assert.equal(assignLanes(ops, REPORT).end[2], -1);
  assert.deepEqual([...ops.severity], [0, 2, 3, 0]);
  assert.deepEqual([0, 1, 2, 3].filter(parseFilter("keyerror", world(ops)).test), [3]);
  assert.deepEqual([-1_500_000, -1].map((time) => tickLabel(time, true, 500_000)), ["-1.5 s", "0.0 s"]);
});

test("filters", () => {
  const ops = expand(COLUMNS);
  const rows = (text) => {
    const { test, error } = parseFilter(text, world(ops));
    assert.equal(error, undefined, text);
    return [0, 1, 2, 3].filter(test);
  };
  assert.equal(parseFilter("  ", world(ops)).test, null);
  assert.deepEqual(rows("key:x1"), [0, 1]);
  assert.deepEqual(rows("key:x1,x2 !f:read"), [0, 2]);
  assert.deepEqual(rows("p:3"), [2]);
  assert.deepEqual(rows("process:0,4294967297"), [0, 3]);
  assert.match(parseFilter("type:failed,indeterminat", world(ops)).error, /unknown type indeterminat/);
  assert.deepEqual(rows("type:info"), [1]);
  assert.deepEqual(rows("node:n2"), [1, 2]);
  assert.deepEqual(rows("lat>1.5ms"), [0]);
  assert.deepEqual(rows("latency>1.5ms"), [0]);
  assert.deepEqual(rows("!cas [1 2]"), [0, 1, 3]);
  assert.match(parseFilter("cas [2 1]", world(ops)).error, /no operation has the cas/);
  assert.deepEqual(rows("element 2"), [2]);
  assert.deepEqual(rows(`line ${ops.line[2]}`), [2]);
  assert.deepEqual(rows("lat<1.5ms"), [2, 3]);
  assert.deepEqual(rows("!lat>1ms"), [1, 2, 3]);
  assert.deepEqual(rows("during:cut"), [0]);
  assert.deepEqual(rows("during:2"), [1, 2, 3]);
  assert.deepEqual(rows("during:fault"), [0, 1, 2, 3]);
  assert.deepEqual(rows("is:violation"), [2]);
  assert.deepEqual(rows("READ"), [1, 3]);
  assert.deepEqual(rows("->"), [2, 3]);
  assert.match(parseFilter("colour:red", world(ops)).error, /unknown field colour; expected one of key,/);
  assert.match(parseFilter("lat>soon", world(ops)).error, /lat>50ms/);
});

test("a filter accepts the words of the page, and names a word that it does not know", () => {
  const ops = expand(COLUMNS);
  const rows = (text, report) => [0, 1, 2, 3].filter(parseFilter(text, world(ops, report)).test);
  for (const [text, expected] of Object.entries({
    "type:failed": [2], "type:indeterminate": [1], indeterminate: [1], "during:partition": [0], partition: [0],
    "process 3": [2], "process 1+": [1, 2], "final reader 2": [3], "key x2": [2], 'key:"x1"': [0, 1], n2: [1, 2],
    "mismatch: the value was 367": [2], violation: [2], newer: [2],
    killed: [1, 2, 3], "final readers": [3], "fault 1": [0], leader: [1, 2], "term 2": [1, 2], down: [1], "key:x2,zz": [2],
  })) assert.deepEqual(rows(text), expected, text);
  assert.deepEqual(rows("p:bob", { ...REPORT, clients: { 1: "bob" } }), [1]);
  assert.match(parseFilter('key:"my key 1"', world(ops)).error, /my key 1/);
  for (const text of ["key:zz", "p:zz", "f:zz", "node:zz", "type:zz", "during:zz", "is:zz", "zz", "term zz", "!zz"]) {
    assert.match(parseFilter(text, world(ops)).error, /zz/, text);
  }
});

test("a node stops being drawn as the leader when it goes down", () => {
  const faults = [{ took_effect: true, from: 70, to: 80, nodes: [["n3", "down", "killed"]] }];
  const [node] = readNodes({ nodes: ["n3"], faults, leaders: [{ at: 60, node: "n3", term: 2 }] });
  assert.deepEqual(node.leads, [{ from: 60, to: 70, term: 2 }]);
});

test("recorded numbers have no unit and keep every digit", () => {
  assert.equal(instant(42, 0n), "42");
  assert.equal(tickLabel(1, 1_700_000_000_000_000_000n, 1), "1700000000000000001");
  assert.deepEqual([duration(15, 0n), duration(1, false)], ["15", "1 event"]);
});

test("the window stays within the run and zooms about the pointer", () => {
  const view = new View(0, 1_000_000);
  view.left = 100;
  view.width = 1000;
  assert.ok(view.isWhole);
  const before = view.time(350);
  view.zoom(350, 0.1);
  assert.ok(Math.abs(view.time(350) - before) < 1e-6);
  assert.ok(!view.isWhole);
  view.pan(-1e9);
  assert.equal(view.from, view.first);
  view.zoom(600, 1e9);
  assert.ok(view.isWhole);
  for (let i = 0; i < 100; i++) view.zoom(100, 0.5);
  assert.ok(view.span >= 20);
  view.showAll();
  view.show(400, 300);
  assert.ok(view.from < view.to);
  view.show(0, 10_000);
  view.reveal(900_000, 900_100);
  assert.ok(view.from <= 900_000 && view.to >= 900_100);
});

test("ticks are round and not too many", () => {
  const view = new View(0, 30_000_000);
  view.width = 1100;
  assert.ok(view.ticks().every((tick) => tick % 1_000_000 === 0));
  assert.ok(view.ticks().length >= 5 && view.ticks().length <= 11);
});

test("a pixel shows the worst of what falls into it, and counts all", () => {
  const count = 1000;
  const zeros = () => Array.from({ length: count }, () => 0);
  const ops = expand({
    ...COLUMNS, id: zeros(), from: zeros().map(() => 10), took: zeros().map(() => 5), process: zeros(), f: zeros(),
    key: zeros(), node: zeros(), line: zeros(), label: zeros(), outcome: "0".repeat(700) + "2" + "0".repeat(299),
  });
  const lanes = assignLanes(ops, REPORT);
  const view = new View(0, 10_010);
  view.width = 100;
  const seen = gather(lanes.lists[0], ops, lanes.end, view, 100);
  assert.equal(seen.total, count);
  assert.equal(seen.counts.reduce((sum, n) => sum + n, 0) + seen.bars.length, count);
  assert.deepEqual([...seen.worst].filter((outcome) => outcome > 0), [2]);
  assert.ok(seen.densest >= 9);
  view.show(5_000, 5_100);
  const close = gather(lanes.lists[0], ops, lanes.end, view, 100);
  assert.equal(close.densest, 0);
  assert.ok(close.bars.length >= 10 && close.bars.length <= 12);
});

test("the operation under the pointer", () => {
  const ops = expand(COLUMNS);
  const lanes = assignLanes(ops, REPORT);
  const at = (lane, time, tolerance) => nearest(lanes.lists[lane], ops, lanes.end, time, tolerance);
  assert.equal(at(0, 2000, 0), 0);
  assert.equal(at(0, 3400, 300), -1);
  assert.equal(at(0, 3400, 500), 0);
  assert.equal(at(1, 3000, 10), 1);
  assert.equal(at(1, 4500, 10), 2);
  assert.equal(firstAfter(lanes.lists[1], ops.from, 1500), 1);
});

test("links lead back to where they were made", () => {
  const place = { op: 12, from: 1_200_000, to: 1_300_000, filter: "key:x7 !f:read" };
  assert.deepEqual(readLink(writeLink(place)), place);
  const nowhere = { op: null, from: null, to: null, filter: null };
  assert.equal(writeLink(nowhere), "");
  assert.deepEqual(readLink(""), nowhere);
  assert.deepEqual(readLink("#op=x&t=5..1&filter"), { ...nowhere, filter: "" });
});

test("faults that overlap get rows of their own", () => {
  const faults = [{ from: 0, to: 10 }, { from: 5, to: 6 }, { from: 10, to: null }];
  assert.deepEqual(layOut(3, faults, 0, []).rows, [0, 1, 0]);
  const { nodesTop, top, lanesBottom, charts, bottom } = layOut(20, faults, 5, [{ kind: "rate", height: 30 }]);
  assert.ok(nodesTop < top && top < lanesBottom && lanesBottom < charts[0].top && charts[0].top + 30 <= bottom);
});

test("many clients share lanes, and those of the violation have their own", () => {
  const many = 200;
  const each = (of) => Array.from({ length: many }, (_, i) => of(i));
  const ops = expand({
    ...COLUMNS, id: each((i) => Math.min(i, 1)), from: each(() => 1), took: each(() => 500), process: each((i) => i), f: each(() => 0),
    key: each(() => 0), node: each(() => 0), line: each(() => 1), label: each(() => "write"), outcome: "0".repeat(many),
  });
  const lanes = assignLanes(ops, { ...REPORT, stride: many, shown: { 150: "newer" } });
  assert.equal(lanes.names[0], "process 150");
  assert.ok(lanes.names.length <= 20, `${lanes.names.length} lanes`);
  assert.equal(lanes.depth.reduce((sum, depth) => sum + depth, 0), many);
  const places = new Set(each((i) => `${lanes.of[i]}/${lanes.row[i]}`));
  assert.equal(places.size, many, "no two clients have the same row");
  // All operations overlap: none that reaches into the window is missed.
  const view = new View(0, 1_000);
  view.width = 1_000;
  view.show(450, 470);
  const seen = lanes.lists.map((list) => gather(list, ops, lanes.end, view, 1_000).total);
  assert.equal(seen.reduce((sum, total) => sum + total, 0), many);
});

test("a long list is counted alike from its buckets and one by one", () => {
  const many = 40_000;
  const each = (of) => Array.from({ length: many }, (_, i) => of(i));
  const ops = expand({
    ...COLUMNS, id: each((i) => Math.min(i, 1)), from: each(() => 100), took: each((i) => (i % 1000 === 0 ? 90_000 : 50)), process: each(() => 0),
    f: each(() => 0), key: each(() => 0), node: each(() => 0), line: each(() => 1), label: each(() => "write"), outcome: "0".repeat(many),
  });
  const lanes = assignLanes(ops, REPORT);
  const view = new View(0, many * 100);
  view.width = 1_000;
  const seen = gather(lanes.lists[0], ops, lanes.end, view, 1_000);
  assert.equal(seen.total, many);
  assert.equal(seen.bars.length, many / 1000);
});

test("nodes tell when they led and what was wrong", () => {
  const cut = { id: 1, took_effect: true, from: 10, to: null, nodes: [["n1", "cut", "was cut off"]] };
  const missed = { id: 2, took_effect: false, from: 10, to: 20, nodes: [["n2", "down", "was down"]] };
  const leaders = [{ at: 0, node: "n1", term: 1 }, { at: 12, node: "n2", term: 2 }];
  const [one, two] = readNodes({ nodes: ["n1", "n2"], faults: [cut, missed], leaders });
  assert.deepEqual(one.leads, [{ from: 0, to: 12, term: 1 }]);
  assert.deepEqual([one.spells[0].condition, one.spells[0].to], ["cut", Infinity]);
  assert.deepEqual([two.leads[0].to, two.spells], [Infinity, []]);
});

test("the clock of a node is a line with its offset", () => {
  const clocks = { n1: [[10, 0], [10, 3e6]] };
  const [one, two] = readNodes({ nodes: ["n1", "n2"], faults: [], leaders: [], clocks });
  const [points, words] = [[], []];
  const ignore = () => {};
  const c = { fillRect: ignore, beginPath: ignore, stroke: ignore, strokeText: ignore };
  c.lineTo = (x, y) => points.push([x, y]);
  c.fillText = (text, x) => words.push([text, x]);
  const view = { left: 0, width: 1000, x: (time) => time * 10 };
  paintNodes(c, { view, layout: { nodesTop: 0, nodeHeight: 18 }, nodes: [one, two], palette: {}, lit: null });
  assert.deepEqual(points.map(([x]) => x), [100, 100, 1000]);
  assert.ok(points[1][1] < points[0][1], "ahead is above");
  assert.deepEqual(words, [["clock +3.00 s", 104]]);
});

test("the labels of ticks are distinct at every zoom and width", () => {
  for (let span = 20; span < 1e11; span *= 1.3) {
    for (const width of [300, 800, 2000]) {
      const view = Object.assign(Object.create(View.prototype), { from: 1_234_567, to: 1_234_567 + span, width });
      const labels = view.ticks().map((tick) => tickLabel(tick, true, view.step()));
      assert.equal(new Set(labels).size, labels.length, labels.join());
    }
  }
});

test("numbers read well", () => {
  assert.equal(count(1234567), "1,234,567");
  assert.equal(instant(4_102_400, true), "4.102400 s");
  assert.equal(instant(4_102_400, true, 30_000_000), "4 s");
  assert.equal(instant(4_102_400, true, 5_000), "4.102 s");
  assert.equal(instant(17, false), "#17");
  assert.deepEqual([90, 3140, 1_204_000].map((ticks) => duration(ticks, true)), ["90 µs", "3.1 ms", "1.20 s"]);
});
