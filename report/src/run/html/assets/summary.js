// The page of a campaign or hunt: draws its grid of seeds, and keeps the selected run in the address.

import { OUTCOMES, nextProblem, runPanel, seedOf } from "./chosen.js";
import { element } from "./dom.js";
import { heatLegend, heatMap, markColumn } from "./heat.js";
import { keepReloading, restorePlace } from "./reload.js";

// The largest cell and the narrowest grid, in pixels.
const CELL_SIZE = 22;
const GRID_WIDTH_MIN = 120;
// Most runs end within this time, and each changes the page.
const SILENT_MINUTES = 10;

// Returns the cell in an address such as `#run=2.17`, or null.
function placeInAddress(grid) {
  const [, row, column] = (/^#run=(\d+)\.(\d+)$/.exec(location.hash) ?? []).map(Number);
  return grid.rows[row] ? { row, column } : null;
}

// Returns the controls that find a cell which is too narrow to point at.
function gridControls(grid, select, selected) {
  const goTo = ({ key, target }) => {
    if (key !== "Enter" || !/^\d+$/.test(target.value)) return;
    const [row, column] = [selected()?.row ?? 0, Number(BigInt(target.value) - BigInt(grid.first))];
    const exists = column >= 0 && column < grid.rows[row].signs.length;
    target.setAttribute("aria-invalid", String(!exists));
    if (!exists) return;
    target.blur();
    select({ row, column });
  };
  const controls = [element("input", { inputmode: "numeric", placeholder: "Go to seed", "aria-label": "Go to seed", keydown: goTo })];
  const showNext = () => select(nextProblem(grid.rows, selected() ?? undefined));
  if (nextProblem(grid.rows)) controls.push(element("button", { type: "button", click: showNext }, "Next problem"));
  return controls;
}

// Draws the grid into `container`, as wide as the names of its rows allow.
function drawGrid(grid, container, select) {
  const name = (column) => seedOf(grid, column);
  const map = {
    rows: grid.rows.map((row) => ({ name: [row.name], signs: row.signs })),
    ends: [`seed ${name(0)}`, name(grid.rows[0].signs.length - 1)],
    between: (from, to) => (to - from > 1 ? `seeds ${name(from)} to ${name(to - 1)}` : `seed ${name(from)}`),
    select: (row, column) => select({ row, column }),
    size: CELL_SIZE,
    meanings: OUTCOMES,
  };
  container.replaceChildren(heatMap({ ...map, rows: map.rows.map((row) => ({ ...row, signs: "." })) }, GRID_WIDTH_MIN));
  const room = container.getBoundingClientRect().right - container.querySelector("canvas").getBoundingClientRect().left;
  container.replaceChildren(heatMap(map, Math.max(GRID_WIDTH_MIN, Math.floor(room))));
}

function showGrid(grid, section) {
  const container = element("div", {});
  const selected = () => placeInAddress(grid);
  const select = (place) => {
    history.replaceState(null, "", place ? `#run=${place.row}.${place.column}` : location.pathname);
    showSelection();
  };
  const { panel, show } = runPanel(grid, select);
  const showSelection = () => {
    show(selected());
    markColumn(container, selected());
  };
  const hint = element("span", { class: "note" }, "Select a cell to open its run.");
  const legend = heatLegend(grid.rows, OUTCOMES);
  section.replaceChildren(container, element("div", { class: "toolbar" }, legend, hint, ...gridControls(grid, select, selected)));
  document.body.append(panel);
  let width = 0;
  const draw = () => {
    width = innerWidth;
    drawGrid(grid, container, select);
    markColumn(container, selected());
  };
  draw();
  showSelection();
  addEventListener("hashchange", showSelection);
  addEventListener("resize", () => innerWidth === width || draw());
  addEventListener("keydown", ({ key }) => key === "Escape" && select(null));
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => {
    draw();
    section.querySelector(".heat-legend").replaceWith(heatLegend(grid.rows, OUTCOMES));
  });
}

// Says when the page was written. A command that was killed cannot say so itself.
function describeAge(written) {
  const minutes = Math.floor((Date.now() - written) / 60_000);
  const sentence = `It was last written at ${written.toLocaleTimeString()}`;
  return minutes < SILENT_MINUTES ? `${sentence}.` : `${sentence}, ${minutes} minutes ago, so the command has probably stopped.`;
}

function startSummary() {
  const grid = JSON.parse(document.getElementById("summary")?.textContent ?? "null");
  if (grid?.rows.length > 0) showGrid(grid, document.getElementById("grid"));
  restorePlace();
  const written = document.querySelector(".written");
  if (!written) return;
  written.textContent = describeAge(new Date(document.lastModified));
  keepReloading();
}

startSummary();
