// A lane a node: when it led and in which term, when it was cut off from a majority, paused or down, and how far
// its clock was off.

import { duration } from "./format.js";
import { CHARACTER, writeText } from "./ink.js";

// What is known of each node, from the faults and the leaders that were seen.
export function readNodes({ nodes, faults, leaders, clocks = {} }) {
  return nodes.map((name) => ({
    name,
    clock: clocks[name] ?? [],
    // The times of its log lines, and whether each is alarming.
    marks: [],
    spells: faults.filter((fault) => fault.took_effect).flatMap((fault) =>
      fault.nodes
        .filter(([node]) => node === name)
        .map(([, condition, words]) => ({ fault, condition, words, from: fault.from, to: fault.to ?? Infinity })),
    ),
    // Until another one leads, whether it knows or not. A crash ends a term.
    leads: leaders.flatMap(({ at, node, term }, k) =>
      node === name ? [{ from: at, to: Math.min(leaders[k + 1]?.at ?? Infinity, term > 0 ? nextDown(faults, name, at) : Infinity), term }] : [],
    ),
  }));
}

// When a node next goes down after a time.
function nextDown(faults, name, after) {
  const isDown = ([node, condition]) => node === name && condition === "down";
  return faults.find((fault) => fault.took_effect && fault.from >= after && fault.nodes.some(isDown))?.from ?? Infinity;
}

export function paintNodes(c, state) {
  const { view, layout, nodes, palette, lit } = state;
  nodes.forEach((node, k) => {
    const y = layout.nodesTop + k * layout.nodeHeight + 2;
    const height = layout.nodeHeight - 4;
    const box = ({ from, to }) => {
      const left = Math.max(view.left, view.x(from));
      return [left, Math.min(view.left + view.width, view.x(to)) - left];
    };
    c.fillStyle = palette["ok-pale"];
    c.fillRect(view.left, y, view.width, height);
    for (const spell of node.leads) {
      const [x, width] = box(spell);
      if (width <= 0) continue;
      c.fillStyle = palette.ok;
      c.fillRect(x, y, Math.max(1.5, width), height);
    }
    for (const spell of node.spells) {
      const [x, width] = box(spell);
      if (width > 0) paintSpell(c, palette, spell.condition, x, y, Math.max(2, width), height);
    }
    for (const spell of node.leads) {
      const [x, width] = box(spell);
      const labels = spell.term ? [`leader, term ${spell.term}`, `term ${spell.term}`] : ["leader"];
      const words = labels.find((it) => it.length * CHARACTER < width - 8);
      if (!words) continue;
      const end = x + words.length * CHARACTER + 6;
      const isCovered = node.spells.some((it) => it.condition !== "impaired" && view.x(it.from) < end && view.x(it.to) > x);
      const [ink, halo] = isCovered ? [palette.ink, palette.paper] : [palette["ok-ink"], null];
      writeText(c, words, x + 4, y + height / 2 + 0.5, ink, halo);
    }
    for (const spell of node.spells) {
      const [x, width] = box(spell);
      const words = SAID[spell.condition];
      const room = width - (node.leads.some((it) => it.from < spell.to && spell.from < it.to) ? 110 : 8);
      if (words && words.length * CHARACTER < room) {
        const left = x + width - words.length * CHARACTER - 4;
        c.fillStyle = palette.paper;
        c.fillRect(left - 2, y + 1, words.length * CHARACTER + 4, height - 2);
        writeText(c, words, left, y + height / 2 + 0.5, palette.ink, palette.paper);
      }
    }
    for (const [at, isAlarming] of node.marks.filter(([at]) => at >= view.from && at <= view.to)) {
      c.fillStyle = isAlarming ? palette.culprit : palette.ink;
      c.fillRect(view.x(at), y, isAlarming ? 2 : 1, isAlarming ? 7 : 3);
    }
    if (node.clock.length > 0) paintClock(c, state, node.clock, y, height);
    if (node.name !== lit) return;
    c.strokeStyle = palette.culprit;
    c.lineWidth = 2.5;
    c.strokeRect(view.left + 1, y - 0.5, view.width - 2, height + 1);
  });
}

// How far a clock was off: a line above or below the middle, with the figure wherever it stayed.
function paintClock(c, { view, palette }, readings, y, height) {
  const most = Math.max(1, ...readings.map(([, off]) => Math.abs(off)));
  const place = (off) => y + (height / 2) * (1 - (0.8 * off) / most);
  const end = [Infinity, readings.at(-1)[1]];
  c.strokeStyle = palette.ink;
  c.lineWidth = 1.5;
  c.beginPath();
  for (const [at, off] of [...readings, end]) c.lineTo(Math.min(view.x(at), view.left + view.width), place(off));
  c.stroke();
  readings.forEach(([at, off], k) => {
    const [next, then] = readings[k + 1] ?? end;
    const words = `clock ${off < 0 ? "-" : "+"}${duration(Math.abs(off), true)}`;
    const x = Math.max(view.left, view.x(at)) + 4;
    const fits = x + words.length * CHARACTER < Math.min(view.x(next), view.left + view.width);
    if (off !== 0 && off === then && fits) writeText(c, words, x, y + height / 2 + 0.5, palette.ink, palette.paper);
  });
}

export const SAID = { down: "down", paused: "paused", cut: "in a minority" };

function paintSpell(c, palette, condition, x, y, width, height) {
  if (condition === "impaired") {
    c.fillStyle = palette.info;
    c.fillRect(x, y + height - 3, width, 3);
    return;
  }
  c.fillStyle = palette.paper;
  c.globalAlpha = condition === "down" ? 1 : 0.55;
  c.fillRect(x, y, width, height);
  c.globalAlpha = 1;
  if (condition !== "down") {
    c.fillStyle = condition === "cut" ? palette.hatch : palette.patterns[3];
    c.fillRect(x, y, width, height);
  }
  c.strokeStyle = palette.fail;
  c.lineWidth = 1;
  c.strokeRect(x + 0.5, y + 0.5, Math.max(1, width - 1), height - 1);
}
