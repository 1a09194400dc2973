// Heat maps: a row for each thing that was tested, a column for each seed, or for each day.

import { element } from "./dom.js";

const SIGNS = { v: "valid", x: "violation", "?": "unknown", "!": "infrastructure error", ".": "not tested" };
// What is worse is seen where several seeds share a column.
const WORST = "x!?v.";
const TALL = 14;

export function worst(signs) {
  return [...WORST].find((sign) => signs.includes(sign)) ?? ".";
}

// Rows of a store in which everything is valid, as one: what is left is what somebody has to look at.
export function folded(rows) {
  const shown = [];
  for (const store of new Set(rows.map((row) => row.name[0]))) {
    const own = rows.filter((row) => row.name[0] === store);
    const isQuiet = (row) => /^[v.]*$/.test(row.signs);
    shown.push(...own.filter((row) => !isQuiet(row)));
    for (const faults of new Set(own.map((row) => row.name[2]))) {
      const all = own.filter((row) => row.name[2] === faults);
      const quiet = all.filter(isQuiet);
      if (quiet.length < 2) {
        shown.push(...quiet);
        continue;
      }
      const name = quiet.length === all.length ? `all ${quiet.length} workloads` : `${quiet.length} others`;
      const sign = (place) => (quiet.every((row) => row.signs[place] === "v") ? "v" : ".");
      shown.push({ name: [store, name, faults], signs: Array.from(quiet[0].signs, (_, place) => sign(place)).join("") });
    }
  }
  return shown;
}

// How many seeds stand in a column of at least `least` pixels, and how wide that is.
export function columns(seeds, width, least = 3) {
  const together = Math.max(1, Math.ceil((seeds * least) / width));
  const count = Math.ceil(seeds / together);
  return { together, count, wide: Math.min(TALL, Math.floor((width / count) * 4) / 4) };
}

function paint(canvas, signs, width) {
  const { together, count, wide } = columns(signs.length, width);
  const ratio = window.devicePixelRatio || 1;
  canvas.width = Math.round(count * wide * ratio);
  canvas.height = Math.round(TALL * ratio);
  canvas.style.width = `${count * wide}px`;
  canvas.style.height = `${TALL}px`;
  const style = getComputedStyle(canvas);
  const colour = (name) => style.getPropertyValue(name);
  const colours = { v: colour("--heat-valid"), x: colour("--culprit"), "?": colour("--info"), "!": colour("--fail"), ".": colour("--line") };
  const ink = canvas.getContext("2d");
  ink.scale(ratio, ratio);
  const gap = wide > 6 ? 2 : 0;
  const shown = Array.from({ length: count }, (_, column) => worst(signs.slice(column * together, (column + 1) * together)));
  for (let from = 0, to = 1; from < count; from = to, to += 1) {
    // Narrow neighbours of a colour are one bar, without seams.
    while (gap === 0 && shown[to] === shown[from]) to += 1;
    const sign = shown[from];
    ink.fillStyle = colours[sign];
    // Not by colour alone: what was not tested is a line, and what is no success is tall.
    const [top, tall] = sign === "." ? [TALL / 2, 1] : sign === "v" ? [4, TALL - 7] : [0, TALL];
    ink.fillRect(from * wide, top, (to - from) * wide - gap, tall);
  }
  return { together, wide };
}

// A row has its names, a sign a column, and perhaps what a click on its last name does. `ends` are written above the
// first and the last column, `between` says what the columns from one to another are.
export function heatMap({ rows, ends, between }, width) {
  const said = element("p", { class: "said", role: "status" });
  const depth = rows[0]?.name.length ?? 1;
  const lines = rows.map((row, place) => {
    const bad = [...row.signs].filter((sign) => sign === "x").length;
    const label = `${row.name.join(", ")}: ${bad} of ${row.signs.length} had a violation`;
    const canvas = element("canvas", { role: "img", "aria-label": label });
    let scale = null;
    requestAnimationFrame(() => {
      scale = paint(canvas, row.signs, width);
    });
    canvas.addEventListener("pointermove", (event) => {
      const from = Math.max(0, Math.floor(event.offsetX / scale.wide)) * scale.together;
      const to = Math.min(row.signs.length, from + scale.together);
      if (from < to) said.textContent = `${row.name.join(", ")}, ${between(from, to)}: ${SIGNS[worst(row.signs.slice(from, to))]}`;
    });
    const above = rows[place - 1]?.name ?? [];
    // What is the same as above is not said again.
    const isSame = (column) => row.name.slice(0, column + 1).every((name, at) => name === above[at]);
    const names = row.name.map((name, column) => {
      const isLast = column === depth - 1 && row.choose;
      return element("th", { scope: "row", class: isSame(column) ? "same" : "" }, isLast ? element("button", { type: "button", click: row.choose }, name) : name);
    });
    return element("tr", { class: isSame(0) ? "" : "first" }, ...names, element("td", {}, canvas));
  });
  const { count, wide } = columns(Math.max(1, rows[0]?.signs.length ?? 0), width);
  const axis = element("td", {}, element("div", { class: "axis" }, ...ends.map((end) => element("span", {}, end))));
  axis.firstChild.style.width = `${Math.max(110, count * wide)}px`;
  const head = element("tr", { class: "head" }, element("td", { colspan: String(depth) }), axis);
  return element("div", { class: "heat" }, element("table", {}, element("tbody", {}, head, ...lines)), said);
}
