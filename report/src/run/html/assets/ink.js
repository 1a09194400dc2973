// Words on a canvas.

export const FONT = "11px ui-monospace, Menlo, Consolas, 'DejaVu Sans Mono', monospace";
// The advance of a character, which makes measuring words a multiplication.
export const CHARACTER = 6.65;

// The labels that wait to be drawn, or null if labels are drawn at once.
let waitingLabels = null;

// Holds back the labels of `writeText` until `endLabels`.
export function beginLabels() {
  waitingLabels = [];
}

// Draws the waiting labels. Of two that would overlap, only the later one is drawn.
export function endLabels(c) {
  const [labels, rows] = [waitingLabels.reverse(), new Map()];
  waitingLabels = null;
  for (const { words, x, y, ink, halo, alpha } of labels) {
    const [row, end] = [Math.round(y / 10), x + words.length * CHARACTER];
    const near = [row - 1, row, row + 1].flatMap((it) => rows.get(it) ?? []);
    if (near.some((it) => Math.abs(it.y - y) < 10 && it.x < end + 3 && x < it.end + 3)) continue;
    rows.set(row, [...(rows.get(row) ?? []), { x, y, end }]);
    c.globalAlpha = alpha;
    writeText(c, words, x, y, ink, halo);
  }
  c.globalAlpha = 1;
}

// Words on a halo of paper, so that they can be read on anything.
export function writeText(c, words, x, y, ink, halo) {
  if (waitingLabels) {
    waitingLabels.push({ words, x, y, ink, halo, alpha: c.globalAlpha });
    return;
  }
  if (halo) {
    c.strokeStyle = halo;
    c.lineWidth = 3;
    c.lineJoin = "round";
    c.strokeText(words, x, y);
  }
  c.fillStyle = ink;
  c.fillText(words, x, y);
}
