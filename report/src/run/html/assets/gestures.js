// Pointer, wheel and keys on the timeline, as what they mean to it.

import { ROW } from "./layout.js";
import { nearest } from "./lod.js";

const GRAB = 4;

// The operation under a point: what is emphasised first, because it is drawn in front.
export function pick(state, x, y) {
  const { view, layout, lanes, ops, emphasis } = state;
  const lane = Math.floor((y - layout.top) / layout.laneHeight);
  if (lane < 0 || lane >= lanes.lists.length || x < view.left) return -1;
  const time = view.time(x);
  const tolerance = (GRAB / view.width) * view.span;
  // Where clients share a lane, those of the row are meant first.
  const tall = (layout.laneHeight - 6) / lanes.depth[lane];
  const row = Math.floor((y - layout.top - lane * layout.laneHeight - 3) / tall);
  const isMeant = (i) => lanes.row[i] === row;
  const front = emphasis ? nearest(emphasis.lists[lane], ops, lanes.end, time, tolerance) : -1;
  if (front >= 0) return front;
  const meant = nearest(lanes.lists[lane], ops, lanes.end, time, tolerance, isMeant);
  return meant >= 0 ? meant : nearest(lanes.lists[lane], ops, lanes.end, time, tolerance);
}

// The fault under a point: by its name above, or by what it did to a node.
export function pickFault(state, x, y) {
  const { view, layout, faults, nodes } = state;
  if (x < view.left) return null;
  const time = view.time(x);
  const stands = ({ from, to }) => from <= time && time <= (to ?? Infinity);
  if (y < layout.faultHeight) {
    const row = Math.floor(y / ROW);
    // A name goes on behind a short fault.
    const begun = faults.filter((fault, k) => layout.rows[k] === row && fault.from <= time);
    return begun.findLast(stands) ?? begun.at(-1) ?? null;
  }
  const node = nodes[Math.floor((y - layout.nodesTop) / layout.nodeHeight)];
  return node?.spells.findLast(stands)?.fault ?? null;
}

export function listen(surface, state, act) {
  const { view } = state;
  let grabbed = null;
  let dragged = false;
  surface.addEventListener("pointerdown", (event) => {
    if (event.button !== 0) return;
    surface.setPointerCapture(event.pointerId);
    grabbed = event.offsetX;
    dragged = false;
  });
  surface.addEventListener("pointermove", (event) => {
    if (grabbed === null) return act.hover(pick(state, event.offsetX, event.offsetY), event.offsetX, pickFault(state, event.offsetX, event.offsetY));
    if (!dragged && Math.abs(event.offsetX - grabbed) < GRAB) return;
    dragged = true;
    surface.classList.add("dragging");
    act.move(() => view.pan(grabbed - event.offsetX));
    grabbed = event.offsetX;
  });
  const release = () => {
    grabbed = null;
    surface.classList.remove("dragging");
  };
  surface.addEventListener("pointerup", release);
  surface.addEventListener("pointercancel", release);
  surface.addEventListener("pointerleave", () => act.hover(-1));
  surface.addEventListener("click", (event) => {
    if (dragged) return;
    const fault = pickFault(state, event.offsetX, event.offsetY);
    if (fault) act.selectFault(fault);
    else act.select(pick(state, event.offsetX, event.offsetY));
  });
  surface.addEventListener("dblclick", () => act.move(() => view.showAll()));
  surface.addEventListener("wheel", (event) => wheel(event, view, act), { passive: false });
  surface.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const key = (event.shiftKey ? "Shift " : "") + event.key;
    const meaning = KEYS[key] ?? KEYS[event.key];
    if (!meaning) return;
    event.preventDefault();
    meaning(act, view);
  });
}

function wheel(event, view, act) {
  const sideways = Math.abs(event.deltaX) > Math.abs(event.deltaY);
  // The wheel alone scrolls the page. A pinch on a touchpad counts as the wheel with Ctrl.
  if (sideways ? view.isWhole : !event.ctrlKey && !event.metaKey) return;
  event.preventDefault();
  const pixels = event.deltaMode === 0 ? 1 : 20;
  if (sideways) act.move(() => view.pan(event.deltaX * pixels));
  else act.move(() => view.zoom(event.offsetX, Math.exp(event.deltaY * pixels * 0.0016)));
}

const middle = (view) => view.left + view.width / 2;
const zoomIn = (act, view) => act.move(() => view.zoom(middle(view), 0.7));
const zoomOut = (act, view) => act.move(() => view.zoom(middle(view), 1 / 0.7));

// To the next or previous step in the order of the selected operation's key, if it has a place in one.
function stepInOrder(act, by) {
  const { orders, selected } = act.state;
  const stops = orders.get(selected)?.stops ?? [];
  if (stops.includes(selected)) act.goTo(stops[stops.indexOf(selected) + by] ?? selected);
  else act.step(by);
}

const KEYS = {
  ArrowRight: (act) => stepInOrder(act, 1),
  ArrowLeft: (act) => stepInOrder(act, -1),
  ArrowDown: (act) => act.stepLane(1),
  ArrowUp: (act) => act.stepLane(-1),
  "Shift ArrowRight": (act, view) => act.move(() => view.pan(view.width * 0.2)),
  "Shift ArrowLeft": (act, view) => act.move(() => view.pan(view.width * -0.2)),
  Home: (act) => act.step(-Infinity),
  End: (act) => act.step(Infinity),
  "+": zoomIn,
  "=": zoomIn,
  "-": zoomOut,
  0: (act, view) => act.move(() => view.showAll()),
  Enter: (act) => act.zoomToSelected(),
  n: (act) => act.step(1),
  N: (act) => act.step(-1),
  f: (act) => act.stepFault(1),
  F: (act) => act.stepFault(-1),
  Escape: (act) => act.select(-1),
  "/": (act) => act.page.filter.focus(),
};
