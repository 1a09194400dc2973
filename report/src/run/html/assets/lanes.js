// Which operation is drawn in which lane. A client that is not sure of an operation goes on as a
// new process, `stride` further on; they share a lane, which is named after the first. Each process of the violation
// has its own, and those come first, then clients with names. Many clients share lanes, each with a row of its own in them.

import { UNKNOWN } from "./decode.js";

const MOST_LANES = 20;

// The name of a process, as in the counterexample.
export function processName({ clients, finalReaders }, process) {
  return clients[process] ?? (process >= finalReaders ? `final reader ${process - finalReaders + 1}` : `process ${process}`);
}

export function assignLanes(ops, report) {
  const { stride, finalReaders, clients: named, shown } = report;
  const concerned = Object.keys(shown ?? {}).map((id) => ops.rowOf.get(Number(id))).filter((i) => i !== undefined);
  const apart = new Set(concerned.map((i) => ops.process[i]));
  const worker = (process) => named[process] ?? (process >= finalReaders ? Infinity : process % stride);
  const client = (process) => (apart.has(process) ? processName(report, process) : worker(process));
  const isName = (client) => typeof client === "string";
  const order = (a, b) => isName(b) - isName(a) || (isName(a) ? a.localeCompare(b, "en", { numeric: true }) : a - b || 0);
  const clients = [...new Set(Array.from(ops.process, client))].sort(order);
  const first = new Set(Array.from(apart, client));
  const groups = pool(clients, first);
  const place = new Map(groups.flatMap((group, lane) => group.map((client, row) => [client, [lane, row]])));
  const of = new Uint16Array(ops.count);
  const row = new Uint16Array(ops.count);
  const lists = groups.map(() => []);
  const last = new Map();
  const end = Float64Array.from(ops.to);
  let latest = 0;
  for (const i of ops.order) {
    const own = worker(ops.process[i]);
    [of[i], row[i]] = place.get(client(ops.process[i]));
    lists[of[i]].push(i);
    latest = Math.max(latest, ops.from[i], ops.to[i]);
    // One without a known end is open, and drawn up to the client's next operation.
    const before = last.get(own);
    if (before !== undefined && ops.to[before] === UNKNOWN) end[before] = ops.from[i];
    last.set(own, i);
  }
  for (const i of last.values()) if (ops.to[i] === UNKNOWN) end[i] = latest;
  const numbered = (list) => `process ${ops.process[list[0]]}${ops.process[list[0]] === ops.process[list.at(-1)] ? "" : "+"}`;
  const name = (client, lane) => (isName(client) ? client : client === Infinity ? "final readers" : numbered(lists[lane]));
  const names = groups.map((group, lane) => (group.length === 1 ? name(group[0], lane) : `${group[0]} to ${group.at(-1)}`));
  return { of, row, names, depth: groups.map((group) => group.length), lists: lists.map((list) => Int32Array.from(list)), end };
}

// Clients lane by lane.
function pool(clients, first) {
  const alone = (client) => [client];
  const own = clients.filter((client) => first.has(client));
  const others = clients.filter((client) => !first.has(client));
  if (clients.length <= MOST_LANES) return [...own, ...others].map(alone);
  const many = others.filter((client) => client !== Infinity);
  const size = Math.ceil(many.length / Math.max(5, MOST_LANES - own.length - 1));
  const groups = [];
  for (let at = 0; at < many.length; at += size) groups.push(many.slice(at, at + size));
  return [...own.map(alone), ...groups, ...others.slice(many.length).map(alone)];
}
