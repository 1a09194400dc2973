// The elements around the timeline: filter, buttons, canvases, the panel for one operation.

import { element } from "./dom.js";

const EXAMPLE = "key:x1 f:read type:failed lat>50ms during:partition";
const EXECUTION_EXAMPLE = "type:failed during:kill test_name";
const MOUSE = ["Mouse", "Drag to pan, scroll with Ctrl to zoom, and double-click to show the whole run. Click a bar or a fault for details."];
const EXECUTION_HELP = [
  MOUSE,
  ["Keyboard", "Arrow keys move between executions."],
  ["Filter", "type: (passed, failed or unavailable), during: (a fault), node:, lat> and lat< (duration). Any other word searches the failed tests and the output."],
];
const HELP = [
  ["Charts", "Below the lanes are the share of operations that succeeded, their rate, and the latency of each function, all by time of invocation."],
  MOUSE,
  ["Keyboard", "← and → follow the order of the selected key, ↑ and ↓ change lanes, n and N move between matching operations, f and F between faults, Shift+arrows pan, + and - zoom, 0 shows the whole run, Enter zooms to the selected operation, and / focuses the filter, where Enter goes to the next match."],
  ["Filter", "key:, process:, f: (function), type: (ok, failed or indeterminate), node:, during: (a fault), term: (at its leader), line:, is:violation, lat> and lat< (latency). Separate alternatives with commas, and negate a filter with !. Any other word is looked for in all fields."],
];

// What the colours mean. It lists only what the timeline has.
function legend({ ops, culprit, shown, faults, leaders, lanes, moment }) {
  const has = (outcome) => ops.outcome.includes(outcome);
  const bars = ops.areExecutions
    ? [[has(0), "ok", "passed"], [has(1), "alarming", "failed"], [has(2), "inconclusive", "unavailable, killed or all skipped"]]
    : [[has(0), "ok", "ok"], [has(1), "fail", "failed"], [has(2), "info", "indeterminate (outcome unknown)"]];
  const items = [
    ...bars,
    [culprit >= 0, "culprit", shown.get(culprit) ?? "first violation"],
    [faults.length > 0, "fault", "fault"],
    [leaders.length > 0, "leader", "new leader"],
    [moment !== null, "moment", "violation"],
    [document.querySelector(".log.merged") !== null, "mark", "log line of a node"],
    [lanes.names.some((name) => name.endsWith("+")), "none", "“3+”: process 3, and those that replaced it after an indeterminate operation"],
  ];
  const item = ([, kind, words]) => element("li", {}, element("i", { class: `key ${kind}` }), words);
  return element("ul", { class: "legend" }, ...items.filter(([isPresent]) => isPresent).map(item));
}

export function buildControls(place, timeline) {
  const { areExecutions } = timeline.state.ops;
  const filter = element("input", {
    type: "search",
    id: "filter",
    placeholder: areExecutions ? EXECUTION_EXAMPLE : EXAMPLE,
    spellcheck: "false",
    autocomplete: "off",
    "aria-describedby": "problem",
    input: () => timeline.filter(filter.value),
    keydown: (event) => event.key === "Enter" && timeline.step(event.shiftKey ? -1 : 1),
  });
  const button = (words, click) => element("button", { type: "button", click }, words);
  const { view, shown, moment, orders } = timeline.state;
  const zoom = (factor) => () => timeline.move(() => view.zoom(view.left + view.width / 2, factor));
  const violation = () => {
    timeline.filter(shown.size > 0 ? "is:violation" : "");
    timeline.showViolation();
  };
  const problem = element("span", { id: "problem", role: "status" });
  const order = element("input", { type: "checkbox", id: "order", change: () => timeline.showOrder(order.checked) });
  const toolbar = element("div", { class: "toolbar" },
    element("label", { for: "filter" }, "Filter"),
    filter,
    problem,
    element("span", { class: "buttons" },
      button("Previous", () => timeline.step(-1)),
      button("Next", () => timeline.step(1)),
      ...(shown.size > 0 || moment !== null ? [button("Violation", violation)] : []),
      button("Whole run", () => timeline.move(() => view.showAll())),
      button("Zoom in", zoom(0.6)),
      button("Zoom out", zoom(1 / 0.6)),
    ),
    ...(orders.size > 0 ? [element("label", {}, order, " Show a valid order of the selected key")] : []),
  );
  const overview = element("canvas", { class: "overview", "aria-hidden": "true" });
  const canvas = element("canvas", { "aria-hidden": "true" });
  const pointer = element("canvas", { "aria-hidden": "true", class: "pointer" });
  const surface = element("div", {
    class: "surface",
    tabindex: "0",
    role: "application",
    "aria-label": "Timeline of the run: faults, one lane per node and client, and charts",
    "aria-describedby": "help",
  }, canvas, pointer);
  const situation = element("p", { class: "situation" });
  const chart = element("div", { class: "chart" }, overview, surface, legend(timeline.state), situation);
  const inspector = element("aside", { class: "inspector", "aria-label": "Selected operation" });
  const spoken = element("p", { class: "spoken", "aria-live": "polite" });
  const topics = (areExecutions ? EXECUTION_HELP : HELP).flatMap(([name, text]) => [element("dt", {}, name), element("dd", {}, text)]);
  const help = element("details", { class: "help" },
    element("summary", {}, "How to use the timeline"),
    element("dl", { class: "because", id: "help" }, ...topics),
  );
  place.append(toolbar, element("div", { class: "stage" }, chart, inspector), help, spoken);
  return { filter, problem, order, overview, canvas, pointer, surface, situation, chart, inspector, spoken };
}
