// The panel that describes the selected run of a campaign or hunt, and leads to its report.

import { element } from "./dom.js";
import { duration } from "./format.js";
import { SIGNS } from "./heat.js";

// What each sign of the grid means. The words are those of the verdict's sentence.
export const OUTCOMES = { ...SIGNS, o: "untested", ".": "not run" };

// Returns the seed of a column, as text.
export function seedOf(grid, column) {
  return String(BigInt(grid.first) + BigInt(column));
}

// Returns the command that writes the report of a run. The simulator writes one only on request.
export function reportCommand(grid, { row, column }, details) {
  const shared = grid.rows[row].command;
  const command = details.command ?? (shared && `${shared.before}${seedOf(grid, column)}${shared.after}`);
  return command?.startsWith("rashomon sim ") ? `${command} --out runs` : command;
}

// Returns the first cell after `from` in which a run was not valid, or null. The search wraps around.
export function nextProblem(rows, from = { row: 0, column: -1 }) {
  for (let step = 0; step <= rows.length; step += 1) {
    const row = (from.row + step) % rows.length;
    const problem = /[^v.]/g;
    problem.lastIndex = step === 0 ? from.column + 1 : 0;
    const found = problem.exec(rows[row].signs);
    if (found) return { row, column: found.index };
  }
  return null;
}

function wayToReport(grid, place, details) {
  if (details.report) return [element("p", {}, element("a", { href: details.report }, "Open this run's report"))];
  const command = reportCommand(grid, place, details);
  if (!command && details.sign === ".") return [];
  if (!command) {
    const seed = seedOf(grid, place.column);
    return [element("p", {}, "This page has no room for the command. Find it in runs.jsonl, in the line with ", element("code", {}, `"seed":${seed}`), ".")];
  }
  const advice = command.startsWith("rashomon sim ")
    ? "This command repeats the run exactly, and writes runs/latest/report.html:"
    : "This command runs the same plan on real processes, and writes runs/latest/report.html:";
  return [element("p", { class: "note" }, advice), element("pre", { class: "lines command" }, command)];
}

function describeRun(grid, place, details) {
  const { sign, why, permille, latency, faults, warnings = [] } = details;
  const figures = [
    permille !== undefined && `available ${permille / 10} % of the time`,
    latency && `median latency ${duration(latency[0], true)}, 99th percentile ${duration(latency[1], true)}`,
    faults && `faults that took effect: ${faults}`,
  ];
  return [
    element("p", {}, element("b", {}, OUTCOMES[sign] ?? "Outside the grid"), why ? `: ${why}` : ""),
    ...warnings.map((warning) => element("p", {}, element("b", {}, "Warning"), `: ${warning}.`)),
    element("p", { class: "note" }, figures.filter(Boolean).join(" · ")),
    ...wayToReport(grid, place, details),
  ];
}

// Creates the panel. `select` is called with the cell that the reader moves to, or with null.
export function runPanel(grid, select) {
  const [title, body] = [element("h3", {}), element("div", { "aria-live": "polite" })];
  let current = null;
  const button = (label, target) => element("button", { type: "button", click: () => select(target()) }, label);
  const moved = (step) => ({ row: current.row, column: Math.max(0, Math.min(grid.rows[current.row].signs.length - 1, current.column + step)) });
  const buttons = [button("Previous", () => moved(-1)), button("Next", () => moved(1))];
  if (nextProblem(grid.rows)) buttons.push(button("Next problem", () => nextProblem(grid.rows, current)));
  const head = element("div", { class: "head" }, title, element("div", { class: "buttons" }, ...buttons, button("Close", () => null)));
  const panel = element("aside", { id: "chosen", "aria-label": "Selected run", hidden: "" }, head, body);
  const show = (place) => {
    current = place;
    panel.hidden = !place;
    if (!place) return;
    const row = grid.rows[place.row];
    title.textContent = `${row.name} · seed ${seedOf(grid, place.column)}`;
    // A seed that was repeated has several runs.
    const runs = grid.runs.filter((run) => run.at === `${place.row}.${place.column}`);
    const known = runs.length > 0 ? runs : [{ sign: row.signs[place.column] }];
    body.replaceChildren(...known.flatMap((details) => describeRun(grid, place, details)));
  };
  return { panel, show };
}
