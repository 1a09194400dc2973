// Below the clients, on the same axis: how much succeeded, how many operations there were, and how long each
// function took, as a heat map (Gregg, "Visualizing System Latency", CACM 2010): a mean would hide that some
// take a hundred times as long.

import { duration } from "./format.js";
import { firstAfter } from "./lod.js";

const STEP = 4;
const GRID = 2048;
// Latencies by powers of two of microseconds.
const BINS = 26;
const MOST_FUNCTIONS = 4;

// The charts of a history; none where it has no times. The last reads of a run are no load of clients.
export function planCharts(ops, { timed, finalReaders }) {
  if (!timed || ops.count < 20) return { charts: [], functions: [] };
  const counts = new Map();
  for (let i = 0; i < ops.count; i++) {
    if (ops.process[i] < finalReaders) counts.set(ops.f(i), (counts.get(ops.f(i)) ?? 0) + 1);
  }
  const functions = [...counts.keys()].sort((a, b) => counts.get(b) - counts.get(a)).slice(0, MOST_FUNCTIONS);
  if (functions.length === 0) return { charts: [], functions };
  const charts = [
    { kind: "success", name: "share ok", height: 22 },
    { kind: "rate", name: "rate", height: 34 },
    ...functions.map((name, f) => ({ kind: "latency", name: name.length > 6 ? name : `${name} latency`, f, height: 40 })),
  ];
  return { charts, functions };
}

// Counts operations into buckets of time: by outcome, and by function and latency.
function tally(state, order, from, to, buckets) {
  const { ops, functions, finalReaders } = state;
  const number = new Map(functions.map((name, f) => [name, f]));
  const outcomes = new Uint32Array(buckets * 3);
  const latencies = functions.map(() => new Uint32Array(buckets * BINS));
  const scale = buckets / (to - from);
  for (let k = firstAfter(order, ops.from, from - 1); k < order.length; k++) {
    const i = order[k];
    if (ops.from[i] >= to) break;
    if (ops.process[i] >= finalReaders) continue;
    const bucket = Math.min(buckets - 1, Math.max(0, Math.floor((ops.from[i] - from) * scale)));
    outcomes[bucket * 3 + ops.outcome[i]]++;
    const f = number.get(ops.f(i));
    if (ops.outcome[i] !== 0 || f === undefined) continue;
    const bin = Math.min(BINS - 1, Math.floor(Math.log2(Math.max(1, ops.to[i] - ops.from[i]))));
    latencies[f][bucket * BINS + bin]++;
  }
  return { buckets, outcomes, latencies };
}

// The buckets in sight. With much in sight they are put together from a grid that is counted once.
function inSight(state) {
  const { view, ops, functions } = state;
  const buckets = Math.max(1, Math.floor(view.width / STEP));
  const whole = view.last - view.first;
  if (view.span * 4 < whole) return tally(state, ops.order, view.from, view.to, buckets);
  const grid = (state.grid ??= tally(state, ops.order, view.first, view.last, GRID));
  const latencies = functions.map(() => new Uint32Array(buckets * BINS));
  const seen = { buckets, outcomes: new Uint32Array(buckets * 3), latencies };
  for (let g = 0; g < GRID; g++) {
    const bucket = Math.floor(((view.first + ((g + 0.5) / GRID) * whole - view.from) / view.span) * buckets);
    if (bucket < 0 || bucket >= buckets) continue;
    for (let o = 0; o < 3; o++) seen.outcomes[bucket * 3 + o] += grid.outcomes[g * 3 + o];
    grid.latencies.forEach((own, f) => {
      for (let bin = 0; bin < BINS; bin++) seen.latencies[f][bucket * BINS + bin] += own[g * BINS + bin];
    });
  }
  return seen;
}

export function paintCharts(c, state) {
  const { layout, view } = state;
  if (layout.charts.length === 0) return;
  const seen = inSight(state);
  state.seen = seen;
  for (const chart of layout.charts) {
    c.fillStyle = state.palette.panel;
    c.fillRect(view.left, chart.top, view.width, chart.height);
    PAINT[chart.kind](c, state, chart, seen);
  }
}

const total = ({ outcomes }, b) => outcomes[b * 3] + outcomes[b * 3 + 1] + outcomes[b * 3 + 2];
const step = ({ view }, seen) => view.width / seen.buckets;

const PAINT = {
  success(c, state, { top, height }, seen) {
    const { view, palette } = state;
    const width = step(state, seen);
    for (let b = 0; b < seen.buckets; b++) {
      const all = total(seen, b);
      if (all === 0) continue;
      const ok = (seen.outcomes[b * 3] / all) * height;
      c.fillStyle = palette["ok-pale"];
      c.fillRect(view.left + b * width, top + height - ok, width, ok);
      c.fillStyle = palette.info;
      c.fillRect(view.left + b * width, top, width, (seen.outcomes[b * 3 + 2] / all) * height);
    }
  },
  rate(c, state, { top, height }, seen) {
    const { view, palette } = state;
    const width = step(state, seen);
    let most = 1;
    for (let b = 0; b < seen.buckets; b++) most = Math.max(most, total(seen, b));
    seen.most = most;
    for (let b = 0; b < seen.buckets; b++) {
      let y = top + height;
      ["ok", "fail", "info"].forEach((style, outcome) => {
        const part = (seen.outcomes[b * 3 + outcome] / most) * height;
        c.fillStyle = palette[style];
        c.fillRect(view.left + b * width, (y -= part), Math.max(1, width - 0.6), part);
      });
    }
  },
  latency(c, state, { top, height, f }, seen) {
    const { view, palette } = state;
    const width = step(state, seen);
    const [low, high] = range(state);
    const tall = height / (high - low + 1);
    c.fillStyle = palette.ok;
    for (let b = 0; b < seen.buckets; b++) {
      for (let bin = low; bin <= high; bin++) {
        const count = seen.latencies[f][b * BINS + bin];
        if (count === 0) continue;
        c.globalAlpha = Math.min(1, 0.35 + 0.16 * Math.log2(count));
        c.fillRect(view.left + b * width, top + height - (bin - low + 1) * tall, width, tall);
      }
    }
    c.globalAlpha = 1;
  },
};

// The fastest and the slowest of the whole run, so that all functions and zooms have one scale.
function range(state) {
  if (state.latencyRange) return state.latencyRange;
  const { view, ops } = state;
  const grid = (state.grid ??= tally(state, ops.order, view.first, view.last, GRID));
  let [low, high] = [BINS - 1, 0];
  for (const own of grid.latencies) {
    own.forEach((count, k) => {
      if (count === 0) return;
      low = Math.min(low, k % BINS);
      high = Math.max(high, k % BINS);
    });
  }
  return (state.latencyRange = [Math.min(low, high), Math.max(high, low + 3)]);
}

// What stands beside each chart.
export function chartNames(state) {
  const [low, high] = state.layout.charts.some((it) => it.kind === "latency") ? range(state) : [0, 0];
  const seconds = state.view.span / 1e6 / (state.seen?.buckets ?? 1);
  const units = [[1e6, "s"], [1e3, "ms"], [1, "µs"]];
  const short = (ticks) => {
    const [size, unit] = units.find(([size]) => ticks >= size);
    return `${Math.round(ticks / size)} ${unit}`;
  };
  return state.layout.charts.map((chart) => {
    if (chart.kind === "success") return [chart, "100 %", ""];
    // In a few milliseconds a rate says nothing.
    if (chart.kind === "rate") return [chart, seconds < 0.01 ? "" : `${Math.round((state.seen?.most ?? 0) / seconds)}/s`, ""];
    return [chart, short(2 ** (high + 1)), short(2 ** low)];
  });
}

// The figures at a point of the axis, in words.
export function figuresAt(state, x) {
  const { seen, view, functions } = state;
  if (!seen) return "";
  const b = Math.floor(((x - view.left) / view.width) * seen.buckets);
  const all = b >= 0 && b < seen.buckets ? total(seen, b) : 0;
  if (all === 0) return "no operations invoked";
  const ok = Math.round((seen.outcomes[b * 3] / all) * 100);
  const rate = Math.round(all / (view.span / 1e6 / seen.buckets));
  const slowest = functions.map((name, f) => {
    let bin = BINS - 1;
    while (bin >= 0 && seen.latencies[f][b * BINS + bin] === 0) bin--;
    return bin < 0 ? "" : `, ${name} up to ${duration(2 ** (bin + 1), true)}`;
  });
  return `${rate}/s, ${ok} % ok${slowest.join("")}`;
}
