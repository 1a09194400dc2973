// Where things are on the timeline, from top to bottom: names of faults, a lane a node, the lanes of clients,
// availability, throughput and latencies, and the times.

export const ROW = 17;
export const AXIS = 22;
const MOST_ROWS = 3;
const NODE = 18;
const GAP = 8;

export function layOut(laneCount, faults, nodeCount, charts) {
  const rows = faultRows(faults);
  const faultHeight = ROW * rows.reduce((most, row) => Math.max(most, row + 1), 0);
  const nodesTop = faultHeight + 4;
  const top = nodesTop + (nodeCount > 0 ? nodeCount * NODE + GAP : 0);
  const laneHeight = Math.max(9, Math.min(24, Math.floor(360 / Math.max(1, laneCount))));
  const lanesBottom = top + laneCount * laneHeight;
  let bottom = lanesBottom;
  const placed = charts.map((chart) => {
    bottom += GAP;
    const placed = { ...chart, top: bottom };
    bottom += chart.height;
    return placed;
  });
  bottom += 2;
  return { rows, faultHeight, nodesTop, nodeHeight: NODE, top, laneHeight, lanesBottom, charts: placed, bottom, height: bottom + AXIS };
}

// Faults that overlap get rows of their own; beyond the last row they share it.
function faultRows(faults) {
  const ends = [];
  return faults.map((fault) => {
    let row = ends.findIndex((end) => end <= fault.from);
    if (row < 0) row = Math.min(ends.length, MOST_ROWS - 1);
    ends[row] = Math.max(ends[row] ?? 0, fault.to ?? Infinity);
    return row;
  });
}
