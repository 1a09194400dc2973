// Which stretch of time shows something: the violation, what led to it, a fault.

import { UNKNOWN } from "./decode.js";

// The operations of the violation, or more, from an earlier time on; nothing if there is none.
export function ofViolation({ shown, ops, lanes, moment }, since = Infinity) {
  const rows = [...shown.keys()];
  if (rows.length === 0) return moment === null ? null : [moment - 2e6, moment + 5e5];
  const from = Math.min(since, ...rows.map((i) => ops.from[i]));
  const to = Math.max(...rows.map((i) => (ops.to[i] === UNKNOWN ? ops.from[i] : lanes.end[i])));
  return [from - (to - from) * 0.08 - 1, to + (to - from) * 0.12 + 1];
}

// From when the first fault began that stood at one of them.
export function ofStory(state) {
  const begun = [...state.shown.keys()].map((i) => state.ops.from[i]);
  const stood = state.faults.filter(({ took_effect, from, to }) => took_effect && begun.some((at) => from <= at && at <= (to ?? Infinity)));
  return ofViolation(state, Math.min(...stood.map((fault) => fault.from)));
}

export function ofFault({ view }, { from, to }) {
  const end = to ?? view.last;
  return [from - (end - from) * 0.15, end + (end - from) * 0.15];
}

// The fault after the chosen one, or the first in sight.
export function nextFault({ faults, fault, view }, by) {
  const next = fault ? faults.indexOf(fault) + by : Math.max(0, faults.findIndex((it) => it.from >= view.from));
  return faults[Math.max(0, Math.min(faults.length - 1, next))];
}
