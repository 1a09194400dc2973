// How numbers are written. Times are ticks: microseconds, or ranks where no times were recorded.

// A time that rounds to zero has no sign.
function seconds(ticks, digits) {
  return (ticks / 1e6).toFixed(digits).replace(/^-(?=[0.]+$)/, "");
}

// A point in time, with as many digits as a window of `span` ticks calls for.
export function instant(ticks, timed, span = 0) {
  if (!timed) return `#${Math.round(ticks)}`;
  const digits = Math.min(6, Math.max(0, Math.ceil(6.5 - Math.log10(Math.max(1, span)))));
  return `${seconds(ticks, span > 0 ? digits : 6)} s`;
}

// The label of a tick, on an axis whose ticks are `step` apart.
export function tickLabel(ticks, timed, step) {
  if (!timed) return `#${Math.round(ticks)}`;
  return `${seconds(ticks, Math.max(0, 6 - Math.floor(Math.log10(step))))} s`;
}

// A span of time in the unit that suits it.
export function duration(ticks, timed) {
  if (!timed) return `${Math.round(ticks)} events`;
  if (ticks < 1e3) return `${Math.round(ticks)} µs`;
  if (ticks < 1e6) return `${(ticks / 1e3).toFixed(1)} ms`;
  return `${(ticks / 1e6).toFixed(2)} s`;
}

// A count with its thousands apart.
export function count(number) {
  return String(number).replace(/\B(?=(\d{3})+$)/g, ",");
}
