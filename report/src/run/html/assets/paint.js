// Draws the timeline: faults behind, lanes of nodes and clients, the violation in front, charts below.

import { paintLane, paintMarks, paintOrder, paintPointed } from "./bars.js";
import { chartNames, figuresAt, paintCharts } from "./charts.js";
import { paintNodes } from "./cluster.js";
import { instant, tickLabel } from "./format.js";
import { CHARACTER, FONT, beginLabels, endLabels, writeText } from "./ink.js";
import { ROW } from "./layout.js";

// Draws a state and says how many operations the densest pixel stands for.
export function paint(c, state) {
  const { view, palette, layout, lanes } = state;
  c.font = FONT;
  c.textBaseline = "middle";
  c.clearRect(0, 0, view.left + view.width, layout.height);
  c.save();
  c.beginPath();
  c.rect(view.left, 0, view.width, layout.height);
  c.clip();
  beginLabels();
  paintCharts(c, state);
  bands(c, state);
  leaders(c, state);
  paintNodes(c, state);
  let densest = 0;
  let total = 0;
  for (let lane = 0; lane < lanes.lists.length; lane++) {
    c.globalAlpha = state.emphasis ? 0.5 : 1;
    const seen = paintLane(c, state, lane, lanes.lists[lane], false);
    densest = Math.max(densest, seen.densest);
    total += seen.total;
    c.globalAlpha = 1;
    if (state.emphasis) paintLane(c, state, lane, state.emphasis.lists[lane], true);
  }
  paintMarks(c, state);
  paintOrder(c, state);
  violationLine(c, state);
  endLabels(c);
  c.restore();
  frame(c, state, palette);
  return { densest, total };
}

// Its name may go on to where the next one of its row begins.
function bands(c, { view, palette, layout, faults, fault: chosen }) {
  const free = [Infinity, Infinity, Infinity];
  const names = [];
  for (let k = faults.length - 1; k >= 0; k--) {
    const fault = faults[k];
    const from = Math.max(view.left - 2, view.x(fault.from));
    const to = Math.min(view.left + view.width + 2, fault.to === null ? Infinity : view.x(fault.to));
    const row = layout.rows[k];
    const room = Math.min(free[row], view.left + view.width) - Math.max(from, view.left);
    free[row] = from;
    if (to < view.left || from > view.left + view.width) continue;
    const y = row * ROW;
    const width = Math.max(1, to - from);
    c.globalAlpha = fault === chosen ? 0.3 : fault.took_effect ? 0.1 : 0.04;
    c.fillStyle = palette.band;
    c.fillRect(from, y, width, layout.bottom - y);
    c.globalAlpha = fault.took_effect ? 0.45 : 0.15;
    c.fillStyle = palette.patterns[fault.pattern];
    c.fillRect(from, y, width, ROW - 2);
    c.globalAlpha = 1;
    c.fillStyle = fault === chosen ? palette.culprit : palette.band;
    c.fillRect(from, y, width, 2);
    const fits = (words) => words.length * CHARACTER < room - 10;
    const words = [fault.words, fault.name].find(fits);
    if (words) names.push([words, Math.max(from, view.left) + 4, y + ROW / 2 + 1]);
  }
  for (const [words, x, y] of names) writeText(c, words, x, y, palette.ink, palette.paper);
}

// The time of a violation that has no counterexample.
function violationLine(c, { view, palette, layout, moment }) {
  if (moment === null) return;
  const x = view.x(moment);
  c.fillStyle = palette.culprit;
  c.fillRect(x - 1, layout.faultHeight, 2, layout.bottom - layout.faultHeight);
}

function leaders(c, { view, palette, layout, leaders }) {
  c.strokeStyle = palette.ink;
  c.lineWidth = 1;
  for (const { at } of leaders) {
    const x = Math.round(view.x(at)) + 0.5;
    if (x < view.left || x > view.left + view.width) continue;
    c.globalAlpha = 0.45;
    c.setLineDash([2, 3]);
    c.beginPath();
    c.moveTo(x, layout.faultHeight + 2);
    c.lineTo(x, layout.bottom);
    c.stroke();
    c.setLineDash([]);
    c.globalAlpha = 1;
  }
}

// What follows the pointer: outlines, and a line through everything with the figures of its time.
export function paintPointer(c, state) {
  const { view, layout, pointer, palette, timed } = state;
  c.clearRect(0, 0, view.left + view.width, layout.height);
  c.font = FONT;
  c.textBaseline = "middle";
  c.save();
  c.beginPath();
  c.rect(view.left, 0, view.width, layout.height);
  c.clip();
  paintPointed(c, state);
  if (pointer >= view.left) {
    c.fillStyle = palette.ink;
    c.globalAlpha = 0.5;
    c.fillRect(Math.round(pointer), layout.nodesTop, 1, layout.bottom - layout.nodesTop);
    c.globalAlpha = 1;
    const figures = layout.charts.length > 0 ? `: ${figuresAt(state, pointer)}` : "";
    const words = instant(Math.max(view.origin, view.time(pointer)), timed, view.span / 10) + figures;
    const width = words.length * CHARACTER + 8;
    const x = Math.min(pointer + 6, view.left + view.width - width);
    c.fillStyle = palette.paper;
    c.fillRect(x, layout.bottom + 3, width, 16);
    writeText(c, words, x + 4, layout.bottom + 12, palette.ink, null);
  }
  c.restore();
}

function frame(c, state, palette) {
  const { view, layout, lanes, timed, nodes, lit } = state;
  c.textAlign = "left";
  nodes.forEach((node, k) => {
    c.fillStyle = node.name === lit ? palette.culprit : palette.ink;
    c.fillText(node.name.slice(0, 11), 0, layout.nodesTop + (k + 0.5) * layout.nodeHeight);
  });
  c.fillStyle = palette.muted;
  for (const [chart, high, low] of chartNames(state)) {
    c.fillText(chart.name.slice(0, 14), 0, chart.top + 7);
    c.textAlign = "right";
    if (chart.height > 24) c.fillText(high, view.left - 4, chart.top + 20);
    if (low) c.fillText(low, view.left - 4, chart.top + chart.height - 5);
    c.textAlign = "left";
  }
  const every = Math.ceil(13 / layout.laneHeight);
  lanes.names.forEach((name, lane) => {
    if (lane % every === 0) c.fillText(name, 0, layout.top + (lane + 0.5) * layout.laneHeight);
  });
  c.strokeStyle = palette.line;
  c.lineWidth = 1;
  c.beginPath();
  c.moveTo(view.left, layout.bottom + 0.5);
  c.lineTo(view.left + view.width, layout.bottom + 0.5);
  c.textAlign = "center";
  for (const tick of view.ticks()) {
    const x = Math.round(view.x(tick)) + 0.5;
    c.moveTo(x, layout.bottom);
    c.lineTo(x, layout.bottom + 4);
    const words = tickLabel(Math.max(Math.floor(view.origin / view.step()) * view.step(), tick), timed, view.step());
    const half = (words.length * CHARACTER) / 2;
    if (x + half < view.left + view.width) c.fillText(words, x, layout.bottom + 13);
  }
  c.stroke();
  c.textAlign = "left";
}
