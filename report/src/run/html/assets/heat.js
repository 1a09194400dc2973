// Heat maps: a row for each thing that was tested, a column for each seed, or for each day.

import { element } from "./dom.js";

export const SIGNS = { v: "valid", x: "violation", "?": "unknown", "!": "infrastructure error", o: "tested nothing", ".": "not tested" };
const COLOURS = { v: "--heat-valid", x: "--culprit", "?": "--info", "!": "--fail", o: "--muted", ".": "--line" };
// The top and the height of each sign, as shares of its row. No two differ in colour alone.
const SHAPES = { v: [0.29, 0.5], x: [0, 1], "?": [0, 0.65], "!": [0.35, 0.65], o: [0.29, 0.5] };
// A cell of at least this many pixels also shows a symbol.
const SYMBOL_WIDTH_MIN = 10;
const SYMBOLS = { x: "×", "?": "?", "!": "!" };
// What is worse is seen where several seeds share a column.
const WORST = "x!?ov.";
const TALL = 14;

export function worst(signs) {
  return [...WORST].find((sign) => signs.includes(sign)) ?? ".";
}

// How many seeds stand in a column of `least` to `most` pixels, and how wide that is.
export function columns(seeds, width, least = 3, most = TALL) {
  const together = Math.max(1, Math.ceil((seeds * least) / width));
  const count = Math.ceil(seeds / together);
  return { together, count, wide: Math.min(most, Math.floor((width / count) * 4) / 4) };
}

function paintSign(ink, sign, { left, width, height }, style) {
  const [top, tall] = SHAPES[sign]?.map((share) => Math.round(share * height)) ?? [height / 2, 1];
  ink.fillStyle = ink.strokeStyle = style.getPropertyValue(COLOURS[sign]);
  if (sign === "o") ink.strokeRect(left + 0.5, top + 0.5, width - 1, tall - 1);
  else ink.fillRect(left, top, width, tall);
}

function paint(canvas, signs, { together, count, wide }, height) {
  const ratio = window.devicePixelRatio || 1;
  canvas.width = Math.round(count * wide * ratio);
  canvas.height = Math.round(height * ratio);
  const style = getComputedStyle(canvas);
  const ink = canvas.getContext("2d");
  ink.scale(ratio, ratio);
  Object.assign(ink, { font: `bold ${Math.round(0.62 * height)}px system-ui, sans-serif`, textAlign: "center", textBaseline: "middle" });
  const gap = wide > 6 ? 2 : 0;
  const shown = Array.from({ length: count }, (_, column) => worst(signs.slice(column * together, (column + 1) * together)));
  for (let from = 0, to = 1; from < count; from = to, to += 1) {
    // Narrow neighbours of a colour are one bar, without seams.
    while (gap === 0 && shown[to] === shown[from]) to += 1;
    const [sign, left, width] = [shown[from], from * wide, (to - from) * wide - gap];
    paintSign(ink, sign, { left, width, height }, style);
    if (wide < SYMBOL_WIDTH_MIN || !SYMBOLS[sign]) continue;
    const [top, tall] = SHAPES[sign];
    ink.fillStyle = style.getPropertyValue("--paper");
    ink.fillText(SYMBOLS[sign], left + width / 2, (top + tall / 2) * height + 1);
  }
}

// Returns a canvas that has its final size at once, and is painted when it has its colours.
function heatRow(signs, scale, height, attributes) {
  const canvas = element("canvas", { ...attributes, "data-together": scale.together, "data-wide": scale.wide });
  Object.assign(canvas.style, { width: `${scale.count * scale.wide}px`, height: `${height}px` });
  requestAnimationFrame(() => paint(canvas, signs, scale, height));
  return canvas;
}

// Lists the `meanings` of the signs that occur in `rows`.
export function heatLegend(rows, meanings) {
  const occurring = Object.keys(SIGNS).filter((sign) => rows.some((row) => row.signs.includes(sign)));
  const key = (sign) => heatRow(sign, { together: 1, count: 1, wide: 18 }, 18, { "aria-hidden": "true" });
  return element("ul", { class: "heat-legend" }, ...occurring.map((sign) => element("li", {}, key(sign), meanings[sign])));
}

// Outlines the cell at `place` in the heat map inside `container`. A `place` of null removes the outline.
export function markColumn(container, place) {
  container.querySelector(".marker")?.remove();
  const canvas = place && container.querySelectorAll("canvas")[place.row];
  if (!canvas) return;
  const [together, wide] = [Number(canvas.dataset.together), Number(canvas.dataset.wide)];
  const left = Math.floor(place.column / together) * wide;
  if (left >= canvas.clientWidth) return;
  const marker = element("span", { class: "marker" });
  Object.assign(marker.style, { left: `${left}px`, width: `${wide > 6 ? wide - 2 : wide}px`, height: canvas.style.height });
  canvas.before(marker);
}

// A row has its names, a sign a column, and perhaps what a click on its last name does. `ends` are written above the
// first and the last column, `between` says what the columns from one to another are. A click on a cell calls `select`
// with its row and its worst column. A cell has at most `size` pixels.
export function heatMap({ rows, ends, between, select, size = TALL, meanings = SIGNS }, width) {
  const said = element("p", { class: "said", role: "status" });
  const depth = rows[0]?.name.length ?? 1;
  const scale = columns(Math.max(1, rows[0]?.signs.length ?? 0), width, 3, size);
  const lines = rows.map((row, place) => {
    const bad = row.signs.split("x").length - 1;
    const label = `${row.name.join(", ")}: ${bad} of ${row.signs.length} had a violation`;
    const canvas = heatRow(row.signs, scale, size, { role: "img", "aria-label": label });
    const pointedAt = (event) => {
      const from = Math.max(0, Math.min(scale.count - 1, Math.floor(event.offsetX / scale.wide))) * scale.together;
      return { from, signs: row.signs.slice(from, from + scale.together) };
    };
    canvas.addEventListener("pointermove", (event) => {
      const { from, signs } = pointedAt(event);
      if (signs) said.textContent = `${row.name.join(", ")}, ${between(from, from + signs.length)}: ${meanings[worst(signs)]}`;
    });
    canvas.addEventListener("click", (event) => {
      const { from, signs } = pointedAt(event);
      if (signs) select?.(place, from + signs.indexOf(worst(signs)));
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
  const axis = element("td", {}, element("div", { class: "axis" }, ...ends.map((end) => element("span", {}, end))));
  axis.firstChild.style.width = `${Math.max(110, scale.count * scale.wide)}px`;
  const head = element("tr", { class: "head" }, element("td", { colspan: String(depth) }), axis);
  return element("div", { class: "heat" }, element("table", {}, element("tbody", {}, head, ...lines)), said);
}
