// Two runs side by side: in what they differ, and the command that gives their stores the same operations and faults.

import { element } from "./dom.js";

const FIELDS = [
  ["state", "Verdict"],
  ["store", "Store"],
  ["workload", "Workload"],
  ["faults", "Faults"],
  ["seed", "Seed"],
  ["operations", "Operations"],
  ["why", "Summary"],
];

// `rashomon compare` takes stores without planted bugs, and one workload for all.
export function command([one, other]) {
  const isPlain = [one, other].every((run) => /^[\w:,=.-]+$/.test(run.store));
  if (!isPlain || one.store === other.store || one.workload !== other.workload) return "";
  return `rashomon compare ${one.store} ${other.store} --workload ${one.workload}`;
}

export function pair(runs, close) {
  const heads = runs.map((run) => element("th", { scope: "col" }, element("a", { href: `./${run.run.split("/").map(encodeURIComponent).join("/")}/report.html` }, run.run)));
  const rows = FIELDS.map(([name, title]) => {
    const isSame = runs[0][name] === runs[1][name];
    const cells = runs.map((run) => element("td", { class: run.state }, String(run[name] || "–")));
    return element("tr", { class: isSame ? "same" : "" }, element("th", { scope: "row" }, title), ...cells);
  });
  const again = command(runs);
  return element("section", { class: "pair", "aria-label": "Comparison of two runs" },
    element("button", { type: "button", click: close }, "Close"),
    element("table", {}, element("thead", {}, element("tr", {}, element("td", {}), ...heads)), element("tbody", {}, ...rows)),
    ...(again ? [element("p", {}, "To run both stores with the same operations and faults:  ", element("code", {}, again))] : []));
}
