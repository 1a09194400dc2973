// The timeline: its state, what can be done to it, and when it is drawn again.

import { OUTCOMES } from "./decode.js";
import { buildControls } from "./controls.js";
import { parseFilter } from "./filter.js";
import { instant } from "./format.js";
import { listen } from "./gestures.js";
import { inspect, inspectFault, spoken } from "./inspector.js";
import { readLink, writeLink } from "./link.js";
import { firstAfter } from "./lod.js";
import { Screen } from "./screen.js";
import { beginning } from "./state.js";
import { nextFault, ofFault, ofStory, ofViolation } from "./story.js";

const OF_VIOLATION = "is:violation";

export class Timeline {
  constructor(place, ops, report) {
    this.state = beginning(ops, report);
    this.steps = ops.order;
    this.page = buildControls(place, this);
    this.screen = new Screen(this.page, this.state, () => this.moved());
    listen(this.page.surface, this.state, this);
    addEventListener("hashchange", () => this.follow(readLink(location.hash)));
    const link = readLink(location.hash);
    if (link.filter === null && this.state.shown.size > 0) link.filter = OF_VIOLATION;
    this.screen.resize();
    this.showStory();
    // The page already shows the output of a failed execution.
    this.select(ops.execution(this.state.culprit) ? -1 : this.state.culprit);
    this.follow(link);
    // What is there before anybody has done anything needs neither an address nor an announcement.
    clearTimeout(this.linking);
    this.page.spoken.textContent = "";
  }

  // Goes where a link points.
  follow({ op, from, to, filter }) {
    if (filter !== null) this.filter(filter);
    if (from !== null) this.state.view.show(from, to);
    if (op !== null) this.select(this.state.ops.rowOf.get(op) ?? -1, from === null);
    this.moved();
  }

  showViolation() {
    const stretch = ofViolation(this.state);
    if (stretch) this.state.view.show(...stretch);
    this.moved();
  }

  showStory() {
    const stretch = ofStory(this.state);
    if (stretch) this.state.view.show(...stretch);
    this.moved();
  }

  filter(text) {
    const { state, page } = this;
    page.filter.value = text;
    const parsed = parseFilter(text, { ...state, outcomes: OUTCOMES });
    page.filter.setAttribute("aria-invalid", String(Boolean(parsed.error)));
    page.problem.textContent = parsed.error ?? "";
    if (parsed.error) parsed.test = () => false;
    const matching = (list) => (parsed.test ? list.filter(parsed.test) : list);
    this.steps = matching(state.ops.order);
    state.emphasis = parsed.test && { lists: state.lanes.lists.map(matching), count: this.steps.length };
    this.moved();
  }

  select(i, reveal = false) {
    const { state, page } = this;
    state.selected = i;
    state.fault = null;
    if (i >= 0 && reveal) state.view.reveal(state.ops.from[i], state.lanes.end[i]);
    if (i >= 0) this.onChosen?.(state.ops.from[i]);
    inspect(page.inspector, state, i, this);
    page.spoken.textContent = i < 0 ? "" : spoken(state, i);
    this.moved();
  }

  // Follows the pointer, which may be over an operation or a fault.
  hover(i, x = -1, fault = null) {
    const { state, page } = this;
    const changed = i !== state.hovered || fault !== this.hoveredFault;
    state.pointer = x;
    state.hovered = i;
    this.hoveredFault = fault;
    page.surface.style.cursor = fault ? "pointer" : "";
    if (changed) {
      const shown = fault ?? (i < 0 ? state.fault : null);
      if (shown) inspectFault(page.inspector, state, shown, this);
      else inspect(page.inspector, state, i >= 0 ? i : state.selected, this);
    }
    this.screen.point();
  }

  selectFault(fault) {
    const { state, page } = this;
    state.selected = -1;
    state.fault = fault;
    this.onChosen?.(fault.from);
    inspectFault(page.inspector, state, fault, this);
    page.spoken.textContent = `${fault.words}, from ${instant(fault.from, state.timed, 1e6)}`;
    this.moved();
  }

  stepFault(by) {
    const fault = nextFault(this.state, by);
    if (!fault) return;
    this.state.view.reveal(fault.from, fault.to ?? fault.from);
    this.selectFault(fault);
  }

  zoomToFault(fault) {
    this.state.view.show(...ofFault(this.state, fault));
    this.moved();
  }

  // Draws the valid order of the selected operation's key, or hides it.
  showOrder(isShown) {
    this.state.showsOrder = this.page.order.checked = isShown;
    this.screen.draw();
  }

  // To the next or previous of the operations that match, from the selected one or from what is in sight.
  step(by) {
    const { ops, selected, view } = this.state;
    const { steps } = this;
    if (steps.length === 0) return;
    const next = firstAfter(steps, ops.from, selected < 0 ? view.from : ops.from[selected]);
    const here = selected < 0 ? -1 : steps.indexOf(selected);
    const place = here >= 0 ? here + by : by > 0 && Number.isFinite(by) ? next : Math.min(next - 1, next + by);
    this.select(steps[Math.max(0, Math.min(steps.length - 1, place))], true);
  }

  // Selects an operation of an order, and zooms in if its neighbours there could not be told apart.
  goTo(i) {
    const { orders, view } = this.state;
    const [from, to] = orders.get(i)?.surroundings(i) ?? [];
    if (from < to && view.span > (to - from) * 4) view.show(from, to);
    this.showOrder(true);
    this.select(i, true);
    this.page.surface.focus({ preventScroll: true });
  }

  // To the operation at about the same time in the next lane that has one.
  stepLane(by) {
    const { ops, selected, lanes, emphasis } = this.state;
    if (selected < 0) return this.step(by);
    const lists = emphasis?.lists ?? lanes.lists;
    for (let lane = lanes.of[selected] + by; lane >= 0 && lane < lists.length; lane += by) {
      const list = lists[lane];
      if (list.length === 0) continue;
      const after = firstAfter(list, ops.from, ops.from[selected]);
      return this.select(list[Math.max(0, after - 1)], true);
    }
  }

  zoomTo(i) {
    const { ops, lanes, view } = this.state;
    const span = lanes.end[i] - ops.from[i];
    view.show(ops.from[i] - span * 2, lanes.end[i] + span * 2);
    this.moved();
  }

  zoomToSelected() {
    if (this.state.selected >= 0) this.zoomTo(this.state.selected);
  }

  move(change) {
    change();
    this.moved();
  }

  // Draws again, and lets the address follow once things have come to rest.
  moved() {
    this.screen.draw();
    clearTimeout(this.linking);
    this.linking = setTimeout(() => this.link(), 400);
  }

  link() {
    const { view, selected, ops, shown } = this.state;
    const filter = this.page.filter.value;
    const usual = shown.size > 0 ? OF_VIOLATION : "";
    const link = writeLink({
      op: selected < 0 ? null : ops.id[selected],
      from: view.isWhole ? null : view.from,
      to: view.isWhole ? null : view.to,
      filter: filter === usual ? null : filter,
    });
    history.replaceState(null, "", link || location.pathname + location.search);
  }
}
