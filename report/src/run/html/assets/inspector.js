// Everything about one operation, beside the timeline and in one spoken sentence.

import { OUTCOMES, UNKNOWN } from "./decode.js";
import { element } from "./dom.js";
import { count, duration, instant } from "./format.js";
import { processName } from "./lanes.js";

const MEANING = {
  ok: "ok: succeeded",
  fail: "failed: did not take effect",
  info: "indeterminate: may take effect at any time after its invocation, or never",
};

// Fills the panel for an operation, or says how to choose one. `act` carries out what it offers.
export function inspect(panel, state, i, act) {
  panel.replaceChildren(...(i < 0 ? invitation(state) : (state.ops.execution(i) ? executionDetails : details)(state, i, act)));
  const output = panel.querySelector("pre");
  if (output) output.scrollTop = output.scrollHeight;
}

// The faults that were active during an operation.
function faultsDuring({ ops, faults }, i) {
  const end = Math.max(ops.from[i], ops.to[i]);
  const active = faults.filter((fault) => fault.from <= end && ops.from[i] <= (fault.to ?? Infinity));
  return active.map((fault) => `${fault.words}${fault.took_effect ? "" : " (no effect)"}`).join("; ");
}

function definitions(rows) {
  const filled = rows.filter(([, value]) => value);
  return element("dl", {}, ...filled.flatMap(([name, value]) => [element("dt", {}, name), element("dd", {}, value)]));
}

function executionDetails(state, i, act) {
  const { ops } = state;
  const { tests, failed, output } = ops.execution(i);
  const rows = [
    ["Command", ops.f(i)],
    ["Node", ops.node(i)],
    ["Started", `${instant(ops.from[i], true, 1e4)}${ops.from[i] < 0 ? ", before the workload" : ""}`],
    ["Ran for", duration(ops.to[i] - ops.from[i], true)],
    ["Faults", faultsDuring(state, i)],
    ["Tests", tests],
    ...failed.map((test) => ["Failed", test]),
  ];
  return [
    element("h3", {}, ops.label[i]),
    definitions(rows),
    ...(output ? [element("pre", { tabindex: "0" }, output)] : []),
    element("p", { class: "buttons" }, element("button", { type: "button", click: () => act.zoomTo(i) }, "Zoom to execution")),
  ];
}

function details(state, i, act) {
  const { ops, timed } = state;
  const outcome = OUTCOMES[ops.outcome[i]];
  const open = ops.to[i] === UNKNOWN;
  const part = state.shown.get(i);
  const rows = [
    ["Process", processName(state, ops.process[i]).replace(/^process /, "")],
    ["Node", ops.node(i)],
    ["Key", ops.key(i)],
    ["Function", ops.f(i)],
    ["Outcome", MEANING[outcome]],
    ["Error", ops.error(i)],
    ["Invoked", instant(ops.from[i], timed)],
    ["Completed", open ? "unknown" : instant(ops.to[i], timed)],
    ["Latency", open ? "" : duration(ops.to[i] - ops.from[i], timed)],
    ["Faults", faultsDuring(state, i)],
    ["Source", ops.line[i] > 0 ? `line ${ops.line[i]} of ${state.file}` : ""],
  ];
  const list = definitions(rows);
  const button = (words, filter) => element("button", { type: "button", click: () => act.filter(filter) }, words);
  const more = [element("button", { type: "button", click: () => act.zoomTo(i) }, "Zoom to operation")];
  if (ops.key(i)) more.push(button("Same key", /^[^"].*[\s,]/.test(ops.key(i)) ? `key:"${ops.key(i)}"` : `key:${ops.key(i)}`));
  const name = processName(state, ops.process[i]);
  more.push(button("Same process", name === `process ${ops.process[i]}` ? name : `process:"${name}"`));
  return [
    element("h3", {}, element("code", {}, ops.label[i])),
    ...(part === undefined ? [] : [element("p", { class: i === state.culprit ? "part culprit" : "part" }, part || "part of the counterexample")]),
    ...(state.orders.size > 0 && outcome !== "fail" ? [element("div", { class: "order" }, ...placeInOrder(state, i, act))] : []),
    list,
    element("p", { class: "buttons" }, ...more),
  ];
}

// Where an operation takes effect in a valid order of its key.
function placeInOrder({ ops, orders, timed }, i, act) {
  const order = orders.get(i);
  const say = (words) => element("p", {}, words);
  if (!order) return [say("No order is shown for this operation.")];
  const step = order.stops.indexOf(i);
  if (step < 0) return [say("This order does not need the operation: every result is explained if it never took effect.")];
  const [before, after] = order.states(step).map((text) => element("code", {}, text));
  const observed = order.observed(step);
  const button = (words, row) => element("button", { type: "button", click: () => act.goTo(row ?? i) }, words);
  const isPlaced = step < order.rows.length;
  const needed = ops.to[i] === UNKNOWN ? ` This order ${order.isMinimal ? "needs" : "assumes"} the operation to have taken effect.` : "";
  const ending = order.failing < 0 ? "" : ", up to the violation";
  return [
    say(isPlaced ? `Step ${count(step + 1)} of ${count(order.rows.length)} shown, in one valid order of possibly many${ending}.${needed}` : "No valid order has a place for this operation. The one shown ends before its completion."),
    definitions([
      ["Point", isPlaced && instant(Math.round(order.points[step]), timed)],
      [isPlaced ? "State before" : "Last state", before ?? "too large for this page"],
      ["State after", isPlaced && after],
      ["Observed", observed >= 0 && button(`${ops.label[observed]}${ops.line[observed] > 0 ? ` (line ${ops.line[observed]})` : ""}`, observed)],
    ]),
    element("p", { class: "buttons" }, button("← Earlier", order.stops[step - 1]), button("Later →", order.stops[step + 1])),
  ];
}

// Everything about a fault: what it did to whom, and when.
export function inspectFault(panel, state, fault, act) {
  const rows = [
    ["Fault", `${fault.id}: ${fault.name}`],
    ["From", instant(fault.from, state.timed, 1e6)],
    ["To", fault.to === null ? "the end" : `${instant(fault.to, state.timed, 1e6)} (lasted ${duration(fault.to - fault.from, state.timed)})`],
    ["Effect", fault.took_effect ? fault.observed || "yes" : "none observed"],
    ...fault.nodes.map(([node, , words]) => [node, words]),
  ];
  const list = element("dl", {});
  for (const [name, value] of rows) list.append(element("dt", {}, name), element("dd", {}, value));
  const button = (words, click) => element("button", { type: "button", click }, words);
  panel.replaceChildren(
    element("h3", {}, fault.words),
    list,
    element("p", { class: "buttons" },
      button("Zoom to fault", () => act.zoomToFault(fault)),
      button(`${state.ops.areExecutions ? "Executions" : "Operations"} during this fault`, () => act.filter(`during:${fault.id}`)),
    ),
  );
}

function invitation({ ops }) {
  const [noun, more] = ops.areExecutions ? ["execution", " for its tests and output"] : ["operation", ""];
  return [element("h3", {}, `No ${noun} selected`), element("p", {}, `Select an ${noun}${more}.`)];
}

// The operation as a sentence, for the live region.
export function spoken(state, i) {
  const { ops, timed } = state;
  const took = ops.to[i] === UNKNOWN ? "no completion time" : `took ${duration(ops.to[i] - ops.from[i], timed)}`;
  const execution = ops.execution(i);
  if (execution) return [ops.label[i], execution.tests, instant(ops.from[i], timed, 1e5), took].filter(Boolean).join(", ");
  const at = ops.node(i) ? ` at ${ops.node(i)}` : "";
  const key = ops.key(i) ? ` on ${ops.key(i)}` : "";
  const part = state.shown.get(i) ? `, ${state.shown.get(i)}` : "";
  return `${ops.label[i]}${key}, ${processName(state, ops.process[i])}${at}, ${MEANING[OUTCOMES[ops.outcome[i]]].split(":")[0]}, ${instant(ops.from[i], timed, 1e5)}, ${took}${part}`;
}

// What is in sight, in words.
export function situation(state, seen) {
  const { view, timed, emphasis, ops } = state;
  const window = `${instant(Math.max(view.origin, view.from), timed, view.span)} to ${instant(view.to, timed, view.span)}`;
  const dense = seen.densest > 1 ? `, up to ${count(seen.densest)} in one pixel` : "";
  const matching = emphasis ? `${count(emphasis.count)} of ${count(ops.count)} match; ` : "";
  return `${matching}${count(seen.total)} ${ops.areExecutions ? "execution" : "operation"}${seen.total === 1 ? "" : "s"} from ${window}${dense}`;
}
