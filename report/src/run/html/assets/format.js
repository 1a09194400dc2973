// How numbers are written. Times are ticks. `timed` is true if they are microseconds, and false if they are ranks.
// If they are recorded numbers without a unit, it is the BigInt from which they count.

// A time that rounds to zero has no sign.
function seconds(ticks, digits) {
  return (ticks / 1e6).toFixed(digits).replace(/^-(?=[0.]+$)/, "");
}

function unitless(ticks, origin) {
  return origin === false ? `#${Math.round(ticks)}` : String(origin + BigInt(Math.round(ticks)));
}

// A point in time, with as many digits as a window of `span` ticks calls for.
export function instant(ticks, timed, span = 0) {
  if (timed !== true) return unitless(ticks, timed);
  const digits = Math.min(6, Math.max(0, Math.ceil(6.5 - Math.log10(Math.max(1, span)))));
  return `${seconds(ticks, span > 0 ? digits : 6)} s`;
}

// The label of a tick, on an axis whose ticks are `step` apart.
export function tickLabel(ticks, timed, step) {
  if (timed !== true) return unitless(ticks, timed);
  return `${seconds(ticks, Math.max(0, 6 - Math.floor(Math.log10(step))))} s`;
}

// A span of time in the unit that suits it.
export function duration(ticks, timed) {
  if (timed === false) return `${Math.round(ticks)} event${Math.round(ticks) === 1 ? "" : "s"}`;
  if (timed !== true) return String(Math.round(ticks));
  if (ticks < 1e3) return `${Math.round(ticks)} µs`;
  if (ticks < 1e6) return `${(ticks / 1e3).toFixed(1)} ms`;
  return `${(ticks / 1e6).toFixed(2)} s`;
}

// A count with its thousands apart.
export function count(number) {
  return String(number).replace(/\B(?=(\d{3})+$)/g, ",");
}
