// One valid order of each key's operations: its linearization points, and the state after each (orders.rs).

/**
 * What a step does. An update is an edit of the state's text. A read is the ID of the update that it observed,
 * `true` for the latest update, or `false` for none. `null` is unknown.
 * @typedef {[kept: number, removed: number, inserted: string] | number | boolean | null} Effect
 * @typedef {{start: ?string, ids: number[], effects: Effect[], unneeded: number[], isMinimal: boolean, failing: ?number}} Encoded
 * @typedef {{from: Float64Array, to: Float64Array, rowOf: {get(id: number): number | undefined}}} Operations
 */

const MAX_STATE_CHARS = 90;
// Number of steps on each side of an operation that count as its surroundings.
const NEIGHBOURS = 8;

// The order of one key. Operations are given by their rows, and steps count from 0.
export class KeyOrder {
  /** @param {Encoded} encoded @param {Operations} ops */
  constructor({ start, ids, effects, unneeded, isMinimal, failing }, ops) {
    let id = 0;
    this.rowOf = (/** @type {number} */ id) => ops.rowOf.get(id) ?? -1;
    this.start = start;
    this.isMinimal = isMinimal;
    this.effects = effects;
    this.rows = ids.map((difference) => this.rowOf((id += difference)));
    this.unneeded = unneeded.map(this.rowOf);
    this.failing = this.rowOf(failing ?? -1);
    // The failing operation is the last that the reader can step to.
    this.stops = this.failing < 0 || this.rows.includes(this.failing) ? this.rows : [...this.rows, this.failing];
    this.points = linearizationPoints(this.rows, ops, ops.to[this.failing] ?? Infinity);
  }

  /** Returns the states before and after a step, or nothing if they are unknown. @param {number} step */
  states(step) {
    let [before, after] = [this.start, this.start];
    for (let k = 0; k <= step; k++) {
      const effect = this.effects[k];
      if (effect === null || after === null) return [];
      before = after;
      if (!Array.isArray(effect)) continue;
      const end = after.length - effect[0];
      after = after.slice(0, end - effect[1]) + effect[2] + after.slice(end);
    }
    return aroundDifference(before ?? "", after ?? "");
  }

  /** Returns a stretch of time with the steps around an operation. @param {number} row */
  surroundings(row) {
    const step = this.stops.indexOf(row);
    const near = this.points.slice(Math.max(0, step - NEIGHBOURS), step + NEIGHBOURS);
    const [first, last] = [near[0], near[near.length - 1]];
    return [first - (last - first) / 4, last + (last - first) / 4];
  }

  /** Returns the update that a read observed, or -1. @param {number} step */
  observed(step) {
    const effect = this.effects[step];
    if (effect === true) return this.rows[this.effects.slice(0, step).findLastIndex(Array.isArray)];
    return typeof effect === "number" ? this.rowOf(effect) : -1;
  }
}

/**
 * Returns an ascending time within each operation, and before `end`. Those that must share a stretch divide it.
 * @param {number[]} rows @param {Operations} ops @param {number} end
 */
function linearizationPoints(rows, { from, to }, end) {
  const bounds = [];
  for (let k = rows.length - 1, latest = end, sharing = 0; k >= 0; k--) {
    if (Number.isFinite(to[rows[k]]) && to[rows[k]] < latest) [latest, sharing] = [to[rows[k]], 0];
    bounds.push({ latest, sharing: ++sharing });
  }
  let point = -Infinity;
  return bounds.reverse().map(({ latest, sharing }, k) => {
    point = Math.max(point, from[rows[k]] ?? point);
    if (Number.isFinite(latest - point)) point += Math.max(0, latest - point) / (sharing + 1);
    return point;
  });
}

/** Shortens two long states to where they differ, or to their ends. @param {string} before @param {string} after */
function aroundDifference(before, after) {
  let same = 0;
  while (same < before.length && before[same] === after[same]) same++;
  const longest = Math.max(before.length, after.length);
  const start = Math.max(0, Math.min(same - MAX_STATE_CHARS / 3, longest - MAX_STATE_CHARS));
  const end = start + MAX_STATE_CHARS;
  return [before, after].map((text) => (start > 0 ? "…" : "") + text.slice(start, end) + (end < text.length ? "…" : ""));
}

/** Returns the order that each operation belongs to. @param {Encoded[]} encoded @param {Operations} ops */
export function ordersByRow(encoded, ops) {
  /** @type {Map<number, KeyOrder>} */
  const orders = new Map();
  for (const order of encoded.map((one) => new KeyOrder(one, ops))) {
    for (const row of [...order.stops, ...order.unneeded]) if (row >= 0) orders.set(row, order);
  }
  return orders;
}
