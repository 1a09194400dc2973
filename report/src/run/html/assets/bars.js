// Draws operations: a lane of bars and columns, and what stands out among them.

import { FAILED_EXECUTION } from "./decode.js";
import { CHARACTER, writeText } from "./ink.js";
import { gather } from "./lod.js";

// The colour of each severity.
const STYLES = ["ok", "fail", "info", "culprit"];

// The operations of one lane. With `bold` they are never too narrow to be found.
export function paintLane(c, state, lane, list, bold) {
  const { view, palette, layout, ops, lanes } = state;
  const seen = gather(list, ops, lanes.end, view, Math.ceil(view.width));
  const y = layout.top + lane * layout.laneHeight + 3;
  const height = layout.laneHeight - 6;
  const alpha = c.globalAlpha;
  const shade = (x) => (seen.counts[x] === 0 ? 0 : 1 + Math.min(3, Math.floor(Math.log2(seen.counts[x]))));
  for (let x = 0; x < seen.counts.length; ) {
    const [level, worst] = [shade(x), seen.worst[x]];
    let next = x + 1;
    while (next < seen.counts.length && seen.worst[next] === worst && shade(next) === level) next++;
    if (level > 0) {
      c.globalAlpha = alpha * (0.4 + 0.15 * level);
      c.fillStyle = palette[STYLES[worst]];
      c.fillRect(view.left + x - (bold ? 1 : 0), y, next - x + (bold ? 2 : 0), height);
    }
    x = next;
  }
  c.globalAlpha = alpha;
  const tall = height / lanes.depth[lane];
  for (const i of seen.bars) bar(c, state, i, y + lanes.row[i] * tall, Math.max(1, tall));
  return seen;
}

function bar(c, { view, palette, ops, lanes }, i, y, height) {
  const from = Math.max(view.left - 4, view.x(ops.from[i]));
  const to = Math.min(view.left + view.width + 4, view.x(lanes.end[i]));
  const width = Math.max(1.5, to - from - 0.75);
  const outcome = STYLES[ops.outcome[i]];
  const colour = palette[STYLES[ops.severity[i]]];
  if (height < 6) {
    c.fillStyle = colour;
    c.fillRect(from, y, width, height);
    return;
  }
  // What nobody knows of matters least, and lasts longest: a line.
  if (outcome === "info" && !ops.execution(i)) {
    c.fillStyle = palette.info;
    c.fillRect(from, y, 2, height);
    const label = ops.label[i];
    const isTold = height >= 11 && (label.length + 3) * CHARACTER < width;
    const begins = isTold ? (label.length + 1.5) * CHARACTER : 0;
    c.fillStyle = width > 12 ? fading(c, palette.info, from, width) : palette.info;
    c.fillRect(from + begins, y + height / 2 - 1, width - begins, 2);
    if (isTold) writeText(c, label, from + 6, y + height / 2 + 0.5, palette.ink, null);
    return;
  }
  if (outcome === "fail") {
    c.fillStyle = ops.severity[i] === FAILED_EXECUTION ? palette.alarmingHatch : palette.hatch;
    c.fillRect(from, y, width, height);
    c.strokeStyle = colour;
    c.lineWidth = 1;
    c.strokeRect(from + 0.5, y + 0.5, Math.max(0.5, width - 1), height - 1);
  } else {
    c.fillStyle = palette[outcome];
    c.fillRect(from, y, width, height);
  }
  const label = ops.label[i];
  if (height >= 11 && label.length * CHARACTER < width - 6) {
    const ink = outcome === "fail" ? palette.ink : palette[`${outcome}-ink`];
    writeText(c, label, from + 4, y + height / 2 + 0.5, ink, outcome === "fail" ? palette.paper : null);
  }
}

function fading(c, colour, from, width) {
  const gradient = c.createLinearGradient(from, 0, from + width, 0);
  gradient.addColorStop(0.5, colour);
  gradient.addColorStop(1, "transparent");
  return gradient;
}

// Names of what is emphasised, as far as they find room, and the outline of the culprit.
export function paintMarks(c, state) {
  const { emphasis, culprit, palette } = state;
  if (emphasis && emphasis.count <= 60) callouts(c, state);
  if (culprit >= 0) outline(c, state, culprit, palette.culprit, true);
}

// What follows the pointer has a layer of its own, so that nothing else is drawn again.
export function paintPointed(c, state) {
  const { hovered, selected, palette } = state;
  for (const i of [hovered, selected]) if (i >= 0) outline(c, state, i, palette.ink, false);
}

// Joins the linearization points of the selected operation's key, and outlines the update that it observed.
export function paintOrder(c, state) {
  const { orders, selected, view, layout, lanes, palette } = state;
  const order = orders.get(selected);
  if (!order || !state.showsOrder) return;
  const { rows, points } = order;
  const middle = (i) => layout.top + lanes.of[i] * layout.laneHeight + 3 + ((lanes.row[i] + 0.5) * (layout.laneHeight - 6)) / lanes.depth[lanes.of[i]];
  const step = rows.indexOf(selected);
  let steps = [...rows.keys()].filter((k) => !(points[k + 1] < view.from || points[k - 1] > view.to));
  // More points than this would hide the bars.
  const most = view.width / 4;
  if (steps.length > most) steps = steps.filter((k) => Math.abs(k - order.stops.indexOf(selected)) < most / 2);
  [c.strokeStyle, c.lineWidth, c.globalAlpha] = [palette.ink, 1, 0.5];
  c.beginPath();
  for (const k of steps) c.lineTo(view.x(points[k]), middle(rows[k]));
  c.stroke();
  [c.fillStyle, c.strokeStyle, c.globalAlpha] = [palette.ink, palette.paper, 1];
  for (const k of steps) {
    c.beginPath();
    c.arc(view.x(points[k]), middle(rows[k]), k === step ? 5.5 : 3, 0, 2 * Math.PI);
    c.fill();
    c.stroke();
  }
  if (order.observed(step) >= 0) outline(c, state, order.observed(step), palette.info, true);
}

// Behind the bar, or before it where the edge is near; not at all if a neighbour is.
function callouts(c, { view, palette, layout, ops, lanes, emphasis, culprit, shown }) {
  if (layout.laneHeight < 15) return;
  emphasis.lists.forEach((list, lane) => {
    const y = layout.top + (lane + 0.5) * layout.laneHeight + 0.5;
    list.forEach((i, k) => {
      const [from, to] = [view.x(ops.from[i]), view.x(lanes.end[i])];
      const words = i === culprit && !ops.execution(i) ? `${ops.label[i]}: ${shown.get(i)}` : ops.label[i];
      const width = words.length * CHARACTER;
      if (to - from > ops.label[i].length * CHARACTER || to < view.left || from > view.left + view.width) return;
      const before = k > 0 ? view.x(lanes.end[list[k - 1]]) : view.left;
      const after = k + 1 < list.length ? view.x(ops.from[list[k + 1]]) : view.left + view.width;
      const x = to + 6 + width < after ? to + 6 : from - 6 - width;
      if (x > before) writeText(c, words, x, y, i === culprit ? palette.culprit : palette.ink, palette.paper);
    });
  });
}

function outline(c, { view, layout, ops, lanes }, i, colour, thick) {
  const middle = (view.x(ops.from[i]) + view.x(lanes.end[i])) / 2;
  const width = Math.max(thick ? 7 : 5, view.x(lanes.end[i]) - view.x(ops.from[i]) + 3);
  const tall = (layout.laneHeight - 6) / lanes.depth[lanes.of[i]];
  const y = layout.top + lanes.of[i] * layout.laneHeight + 1 + lanes.row[i] * tall;
  c.strokeStyle = colour;
  c.lineWidth = thick ? 2.5 : 1.5;
  c.strokeRect(middle - width / 2, y + 0.5, width, tall + 3);
}
