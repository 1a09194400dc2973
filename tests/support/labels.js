// Returns a promise of the defects in a page's labels, on its canvases and in its SVG figures.
(async () => {
  const figures = new Map();
  const add = (figure, label) => figures.set(figure, [...(figures.get(figure) ?? []), label]);
  const brush = CanvasRenderingContext2D.prototype;
  const { fillText, clearRect } = brush;
  brush.clearRect = function (x, y, ...size) {
    if (x === 0 && y === 0) figures.delete(this.canvas);
    clearRect.call(this, x, y, ...size);
  };
  brush.fillText = function (text, x, y) {
    const size = this.measureText(text);
    const [left, right] = [x - size.actualBoundingBoxLeft, x + size.actualBoundingBoxRight];
    add(this.canvas, { text, left, right, top: y - size.actualBoundingBoxAscent, bottom: y + size.actualBoundingBoxDescent });
    fillText.call(this, text, x, y);
  };
  // A change of width makes the timeline paint itself again.
  const timeline = document.querySelector(".surface")?.closest("section");
  if (timeline) timeline.style.width = `${timeline.clientWidth - 2}px`;
  while (timeline && figures.size === 0) await new Promise(requestAnimationFrame);
  Object.assign(brush, { fillText, clearRect });

  const defects = [];
  for (const details of document.querySelectorAll("details")) details.open = true;
  for (const element of document.querySelectorAll("svg text")) {
    const { left, right, top, bottom, height } = element.getBoundingClientRect();
    const text = [...element.childNodes].filter((it) => it.nodeName !== "title").map((it) => it.textContent).join(" ");
    // The box of a line is a third higher than its letters.
    if (text) add(element.closest("svg"), { text, left, right, top: top + height / 6, bottom: bottom - height / 6 });
  }
  for (const labels of figures.values()) {
    labels.forEach((one, index) => {
      for (const other of labels.slice(0, index)) {
        const overlap = (from, to) => Math.min(one[to], other[to]) - Math.max(one[from], other[from]) > 1;
        const isTick = /^[\d.]+ (s|min|h)$/.test(one.text);
        if (overlap("left", "right") && overlap("top", "bottom")) defects.push(`"${one.text}" overlaps "${other.text}"`);
        else if (isTick && one.text === other.text && overlap("top", "bottom")) defects.push(`the tick "${one.text}" is repeated`);
      }
    });
  }
  if (document.documentElement.scrollWidth > innerWidth) defects.push("the page is wider than the window");
  return defects;
})();
