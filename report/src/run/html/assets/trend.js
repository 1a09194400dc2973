// Violations over weeks: a row for each kind, a column for each day. What ends was mended or is rare; what begins is new.

const DAY = 86400;
const MOST = 42;

// Days are counted in local time.
export function dayOf(seconds) {
  return Math.floor((seconds - new Date(seconds * 1000).getTimezoneOffset() * 60) / DAY);
}

// The kinds of violation that single runs have shown, the latest first, each with a sign a day.
export function trend(runs, now) {
  const last = dayOf(now);
  const kinds = new Map();
  const tested = new Map();
  const note = (map, name, at) => map.set(name, (map.get(name) ?? new Set()).add(dayOf(at)));
  for (const run of runs) {
    if (run.state === "valid" || run.state === "violation") note(tested, run.store, run.at);
    if (run.state === "violation") note(kinds, `${run.store}: ${run.cause}`, run.at);
  }
  const all = [...kinds.values()].flatMap((days) => [...days]);
  const first = Math.max(last - MOST + 1, Math.min(last - 6, ...all));
  const rows = [...kinds].map(([title, days]) => {
    const at = title.indexOf(": ");
    const name = [title.slice(0, at), title.slice(at + 2)];
    const sign = (day) => (days.has(day) ? "x" : tested.get(name[0])?.has(day) ? "v" : ".");
    return { name, latest: Math.max(...days), signs: Array.from({ length: last - first + 1 }, (_, place) => sign(first + place)).join("") };
  });
  const order = (a, b) => b.latest - a.latest || (a.name.join() < b.name.join() ? -1 : 1);
  return { first, rows: rows.filter((row) => row.latest >= first).sort(order) };
}
