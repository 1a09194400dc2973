// What of a lane is drawn at a zoom: bars where operations are wide enough, else a column of
// pixels for all that fall into it. A column shows the worst of them, never just the first.

const NARROWEST = 2.5;
// With much in sight of a long list, its columns are added up from buckets that are counted once.
const BUCKETS = 8192;
const LONG = 3200;
const MANY = 10_000;

// `list` holds rows by invocation.
export function gather(list, ops, end, view, pixels) {
  const seen = { bars: [], counts: new Uint32Array(pixels), worst: new Uint8Array(pixels), densest: 0, total: 0 };
  const scale = view.width / view.span;
  const whole = view.last - view.first;
  const put = (from, count, worst) => {
    const column = Math.min(pixels - 1, Math.max(0, Math.floor((from - view.from) * scale)));
    seen.counts[column] += count;
    if (seen.counts[column] > seen.densest) seen.densest = seen.counts[column];
    if (worst > seen.worst[column]) seen.worst[column] = worst;
  };
  const look = (list, k) => {
    for (; k < list.length; k++) {
      const i = list[k];
      const from = ops.from[i];
      if (from > view.to) break;
      if (end[i] < view.from) continue;
      seen.total++;
      if ((end[i] - from) * scale >= NARROWEST) seen.bars.push(i);
      else put(from, 1, ops.severity[i]);
    }
  };
  if (list.length < MANY || view.span * 4 < whole || pixels > BUCKETS / 4) {
    look(list, firstReaching(list, end, view.from));
    return seen;
  }
  const { counts, worst, long } = (list.coarse ??= addUp(list, ops, end, view));
  const width = whole / BUCKETS;
  const first = Math.max(0, Math.floor((view.from - view.first) / width));
  const last = Math.min(BUCKETS - 1, Math.floor((view.to - view.first) / width));
  for (let b = first; b <= last; b++) {
    if (counts[b] === 0) continue;
    seen.total += counts[b];
    put(view.first + b * width, counts[b], worst[b]);
  }
  look(long, 0);
  return seen;
}

function addUp(list, ops, end, view) {
  const whole = view.last - view.first;
  const counts = new Uint32Array(BUCKETS);
  const worst = new Uint8Array(BUCKETS);
  const long = [];
  for (const i of list) {
    if ((end[i] - ops.from[i]) * LONG >= whole) {
      long.push(i);
      continue;
    }
    const bucket = Math.min(BUCKETS - 1, Math.floor(((ops.from[i] - view.first) / whole) * BUCKETS));
    counts[bucket]++;
    if (ops.severity[i] > worst[bucket]) worst[bucket] = ops.severity[i];
  }
  return { counts, worst, long };
}

// The place of the first row before which all have ended by a time.
function firstReaching(list, end, time) {
  if (!list.reach) {
    let latest = -Infinity;
    list.reach = Float64Array.from(list, (i) => (latest = Math.max(latest, end[i])));
  }
  let low = 0;
  let high = list.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (list.reach[middle] >= time) high = middle;
    else low = middle + 1;
  }
  return low;
}

// The place of the first row that begins after a time.
export function firstAfter(list, from, time) {
  let low = 0;
  let high = list.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (from[list[middle]] > time) high = middle;
    else low = middle + 1;
  }
  return low;
}

// The operation of a lane at a point of time, give or take, among those that are `wanted`; -1 if there is none.
export function nearest(list, ops, end, time, tolerance, wanted = () => true) {
  let best = -1;
  let distance = tolerance;
  for (let k = firstReaching(list, end, time - tolerance); k < list.length && ops.from[list[k]] <= time + tolerance; k++) {
    const i = list[k];
    const away = Math.max(ops.from[i] - time, time - end[i], 0);
    if ((away < distance || (away === distance && best < 0)) && wanted(i)) {
      best = i;
      distance = away;
    }
  }
  return best;
}
