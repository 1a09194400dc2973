// The elements around the timeline: filter, buttons, canvases, the panel for one operation.

import { element } from "./dom.js";

const EXAMPLE = "key:x1 f:read type:info lat>50ms during:cut";
const EXECUTION_EXAMPLE = "type:fail during:kill test_name";
const EXECUTION_HELP =
  "Scroll to zoom, drag to pan, and click a fault or an execution for details. Arrow keys move between executions. " +
  "Filters: type: (ok, fail or info), during: (a fault), node:, lat> and lat< (duration). Any other word searches the failed tests and the output.";
const HELP =
  "Mouse: scroll to zoom, drag to pan, double-click to show the whole run. Click a fault or an operation for details. " +
  "Keyboard: ← and → follow the order of the selected key, ↑ and ↓ change lanes, n and N move between matching operations, f and F between faults, Shift+arrows pan, + and - zoom, " +
  "0 shows the whole run, Enter zooms to the selected operation, and / focuses the filter, where Enter goes to the next match. " +
  "Filters: key:, p: (process), f: (function), type: (ok, fail or info), node:, during: (a fault), is:violation, lat> and lat< (latency). " +
  "Separate alternatives with commas, and negate a filter with !. Any other word searches the operations' text.";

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
  const { view, shown } = timeline.state;
  const zoom = (factor) => () => timeline.move(() => view.zoom(view.left + view.width / 2, factor));
  const violation = () => {
    timeline.filter("is:violation");
    timeline.showViolation();
  };
  const problem = element("span", { id: "problem", role: "status" });
  const toolbar = element("div", { class: "toolbar" },
    element("label", { for: "filter" }, "Filter"),
    filter,
    problem,
    element("span", { class: "buttons" },
      button("Previous", () => timeline.step(-1)),
      button("Next", () => timeline.step(1)),
      ...(shown.size > 0 ? [button("Violation", violation)] : []),
      button("Whole run", () => timeline.move(() => view.showAll())),
      button("Zoom in", zoom(0.6)),
      button("Zoom out", zoom(1 / 0.6)),
    ),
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
  const chart = element("div", { class: "chart" }, overview, surface, situation);
  const inspector = element("aside", { class: "inspector", "aria-label": "Selected operation" });
  const spoken = element("p", { class: "spoken", "aria-live": "polite" });
  const help = element("p", { class: "help", id: "help" }, areExecutions ? EXECUTION_HELP : HELP);
  place.append(toolbar, element("div", { class: "stage" }, chart, inspector), help, spoken);
  return { filter, problem, overview, canvas, pointer, surface, situation, chart, inspector, spoken };
}
