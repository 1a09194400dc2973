// What the timeline knows: the operations and where they go, the window, what is chosen.

import { assignLanes } from "./lanes.js";
import { planCharts } from "./charts.js";
import { readNodes } from "./cluster.js";
import { layOut } from "./layout.js";
import { ordersByRow } from "./order.js";
import { View } from "./view.js";

export function beginning(ops, report) {
  const lanes = assignLanes(ops, report);
  const { faults, leaders, file, clients, finalReaders, moment } = report;
  const timed = report.origin !== null ? BigInt(report.origin) : report.timed;
  const nodes = readNodes(report);
  const { charts, functions } = planCharts(ops, report);
  const rows = Object.entries(report.shown).map(([id, part]) => [ops.rowOf.get(Number(id)), part]);
  let last = Math.max(1, moment ?? 0);
  for (let i = 0; i < ops.count; i++) last = Math.max(last, lanes.end[i]);
  return {
    ops,
    lanes,
    faults,
    leaders,
    timed,
    moment,
    file,
    clients,
    view: new View(ops.count > 0 ? ops.from[ops.order[0]] : 0, last),
    layout: layOut(lanes.lists.length, faults, nodes.length, charts),
    nodes,
    functions,
    finalReaders,
    shown: new Map(rows.filter(([i]) => i !== undefined)),
    culprit: ops.rowOf.get(report.culprit) ?? -1,
    orders: ordersByRow(report.orders ?? [], ops),
    showsOrder: false,
    emphasis: null,
    hovered: -1,
    selected: -1,
    // The fault that was chosen, the node that is pointed out, where the pointer is.
    fault: null,
    lit: null,
    pointer: -1,
    palette: null,
  };
}
