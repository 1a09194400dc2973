// The layers of the timeline, and when each is drawn again: everything, or only what follows the pointer.

import { situation } from "./inspector.js";
import { Overview } from "./overview.js";
import { paint, paintPointer } from "./paint.js";
import { onSchemeChange, readPalette } from "./palette.js";

const GUTTER = 98;

export class Screen {
  constructor(page, state, moved) {
    this.page = page;
    this.state = state;
    this.overview = new Overview(page.overview, state, moved);
    new ResizeObserver(() => this.resize()).observe(page.chart);
    onSchemeChange(() => this.resize());
  }

  resize() {
    const { state, page } = this;
    const ratio = devicePixelRatio || 1;
    const width = page.chart.clientWidth;
    // Out of sight there is nothing to draw on; coming into sight is another change of size.
    if (width === 0) return;
    state.palette = readPalette();
    state.view.left = GUTTER;
    state.view.width = Math.max(50, width - GUTTER);
    for (const canvas of [page.canvas, page.pointer]) {
      canvas.width = Math.round(width * ratio);
      canvas.height = Math.round(state.layout.height * ratio);
      canvas.style.height = `${state.layout.height}px`;
    }
    this.ratio = ratio;
    this.overview.resize(width, ratio);
    // There are no frames on the way to paper.
    if (matchMedia("print").matches) this.paint();
    else this.draw();
  }

  draw() {
    this.frame ??= requestAnimationFrame(() => {
      this.frame = null;
      if (this.state.palette) this.paint();
    });
  }

  paint() {
    const c = this.page.canvas.getContext("2d");
    c.setTransform(this.ratio, 0, 0, this.ratio, 0, 0);
    const seen = paint(c, this.state);
    this.page.situation.textContent = situation(this.state, seen);
    this.overview.paint();
    this.paintPointer();
  }

  // Draws only what follows the pointer.
  point() {
    this.pointing ??= requestAnimationFrame(() => {
      this.pointing = null;
      if (!this.frame && this.state.palette) this.paintPointer();
    });
  }

  paintPointer() {
    const c = this.page.pointer.getContext("2d");
    c.setTransform(this.ratio, 0, 0, this.ratio, 0, 0);
    paintPointer(c, this.state);
  }
}
