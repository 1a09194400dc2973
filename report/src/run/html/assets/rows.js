// The table of runs. Of ten thousand rows only those in sight are in the page.

import { count } from "./format.js";
import { element } from "./dom.js";
import { pair } from "./pair.js";

const HEIGHT = 33;
const SPARE = 12;
const COLUMNS = [
  ["at", "When"],
  ["state", "Verdict"],
  ["store", "Store"],
  ["workload", "Workload"],
  ["faults", "Faults"],
  ["seed", "Seed"],
  ["operations", "Operations"],
  ["why", "Summary"],
];
export const STATES = ["running", "violation", "unknown", "aborted", "valid"];

export function since(seconds) {
  if (seconds < 100) return `${Math.max(0, Math.round(seconds))} s ago`;
  if (seconds < 6000) return `${Math.round(seconds / 60)} min ago`;
  if (seconds < 172800) return `${Math.round(seconds / 3600)} h ago`;
  return `${Math.round(seconds / 86400)} days ago`;
}

// The kinds of fault as the reports name them.
const faultNames = (run) => (run.faults ?? "").replace(/\bcut\b/, "partition");

// Whether every word describes a run or a campaign, by the rules of `Entry::matches`. `is:` selects any state.
export function matches(run, words) {
  const fields = [run.run, run.state, run.store, run.workload, run.faults, faultNames(run), run.seed, run.cause, run.why];
  run.line ??= fields.join(" ").toLowerCase();
  return words.every((word) => {
    const state = word.replace(/s$/, "");
    if (STATES.includes(state)) return run.state === state;
    if (word.startsWith("is:")) return word === `is:${run.state}`;
    if (word.startsWith("seed:")) return word === `seed:${run.seed}`;
    return /^\d{1,5}$/.test(word) ? run.line.split(/[^\p{L}\d]/u).includes(word) : run.line.includes(word);
  });
}

// The filter in the address, which anybody may have typed.
function filterInAddress() {
  return new URLSearchParams(`filter=${location.hash.slice(1)}`).get("filter");
}

export function sorted(runs, column, down) {
  const key = column === "state" ? (run) => STATES.indexOf(run.state) : (run) => run[column];
  const order = (a, b) => (key(a) < key(b) ? -1 : key(a) > key(b) ? 1 : b.at - a.at);
  return [...runs].sort(down ? (a, b) => order(b, a) : order);
}

export class Rows {
  // `showCampaigns` is called with those that match the filter.
  constructor(toolbar, place, runs, campaigns, showCampaigns) {
    [this.runs, this.campaigns, this.showCampaigns] = [runs, campaigns, showCampaigns];
    [this.column, this.down] = ["at", true];
    this.filter = element("input", { type: "search", placeholder: "Filter, for example: violation raft partition", "aria-label": "Filter runs" });
    this.filter.value = filterInAddress();
    this.said = element("p", { class: "said", role: "status" });
    this.body = element("tbody", {});
    this.heads = COLUMNS.map(([name, title]) =>
      element("th", { scope: "col" }, element("button", { type: "button", click: () => this.sort(name) }, title)));
    // Two that are ticked are shown side by side.
    this.ticked = [];
    this.pair = element("div", {});
    const tick = element("th", { "aria-label": "Compare" });
    const table = element("table", {}, element("thead", {}, element("tr", {}, tick, ...this.heads)), this.body);
    this.scroller = element("div", { class: "rows" }, table);
    toolbar.append(this.filter, this.said);
    place.replaceChildren(element("h2", {}, "Single runs"), this.pair, this.scroller);
    this.filter.addEventListener("input", () => this.choose());
    this.scroller.addEventListener("scroll", () => this.draw(), { passive: true });
    this.scroller.addEventListener("keydown", (event) => this.step(event));
    addEventListener("keydown", (event) => {
      if (event.key !== "/" || event.target === this.filter) return;
      event.preventDefault();
      this.filter.focus();
    });
    addEventListener("resize", () => this.draw());
    this.choose();
  }

  sort(column) {
    this.down = this.column === column ? !this.down : column === "at" || column === "operations";
    this.column = column;
    this.choose();
  }

  tick(run) {
    const others = this.ticked.filter((it) => it.run !== run.run);
    this.ticked = others.length < this.ticked.length ? others : [...others, run].slice(-2);
    const close = () => {
      this.ticked = [];
      this.pair.replaceChildren();
      this.draw();
    };
    this.pair.replaceChildren(...(this.ticked.length === 2 ? [pair(this.ticked, close)] : []));
    this.draw();
  }

  filterBy(text) {
    this.filter.value = text;
    this.choose();
    this.filter.scrollIntoView({ block: "center" });
    this.filter.focus({ preventScroll: true });
  }

  choose() {
    const words = this.filter.value.toLowerCase().replaceAll("seed ", "seed:").split(/\s+/).filter(Boolean);
    history.replaceState(null, "", words.length ? `#${encodeURIComponent(this.filter.value)}` : location.pathname);
    this.shown = sorted(this.runs.filter((run) => matches(run, words)), this.column, this.down);
    const [all, campaigns] = [[...this.runs, ...this.campaigns], this.campaigns.filter((it) => matches(it, words))];
    this.showCampaigns(campaigns);
    const unknown = words.find((word) => !all.some((it) => matches(it, [word])));
    const listed = `${count(this.shown.length + campaigns.length)} of ${count(all.length)} listed`;
    this.said.textContent = unknown ? `No row has “${unknown.replace("seed:", "seed ")}”.` : listed;
    COLUMNS.forEach(([name], place) => {
      const order = name === this.column ? (this.down ? "descending" : "ascending") : "none";
      this.heads[place].setAttribute("aria-sort", order);
    });
    this.draw();
  }

  draw() {
    const { scrollTop, clientHeight } = this.scroller;
    const first = Math.max(0, Math.min(Math.floor(scrollTop / HEIGHT) - SPARE, this.shown.length - 1));
    const last = Math.min(this.shown.length, Math.ceil((scrollTop + Math.max(clientHeight, 300)) / HEIGHT) + SPARE);
    const gap = (rows) => {
      const row = element("tr", { class: "gap", "aria-hidden": "true" });
      row.style.height = `${rows * HEIGHT}px`;
      return row;
    };
    const { tagName: tag, dataset } = document.activeElement ?? {};
    const focused = dataset?.run;
    this.body.replaceChildren(gap(first), ...this.shown.slice(first, last).map((run) => this.line(run)), gap(this.shown.length - last));
    if (focused) [...this.body.querySelectorAll("[data-run]")].find((it) => it.dataset.run === focused && it.tagName === tag)?.focus({ preventScroll: true });
  }

  // Arrows go from run to run.
  step(event) {
    const by = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (!by || !event.target.dataset?.run) return;
    event.preventDefault();
    const links = [...this.body.querySelectorAll("a[data-run]")];
    links[links.indexOf(event.target) + by]?.focus();
  }

  line(run) {
    const box = element("input", { type: "checkbox", "aria-label": `Compare ${run.run}`, "data-run": run.run, change: () => this.tick(run) });
    box.checked = this.ticked.some((it) => it.run === run.run);
    return element("tr", { class: run.state }, element("td", {}, box), ...cells(run));
  }
}

function cells(run) {
  const isOver = run.state !== "running" && run.state !== "aborted";
  const place = `./${run.run.split("/").map(encodeURIComponent).join("/")}/`;
  // Only a server lists the files of a run.
  const files = (text) => ("live" in document.body.dataset ? element("a", { href: place, class: "when" }, text) : text);
  const report = element("a", { href: `${place}report.html` }, run.state.toUpperCase());
  report.dataset.run = run.run;
  return [
    element("td", { title: new Date(run.at * 1000).toLocaleString() }, files(since(Date.now() / 1000 - run.at))),
    element("td", { class: "state" }, isOver ? report : run.state),
    element("td", {}, run.store),
    element("td", {}, run.workload),
    element("td", {}, faultNames(run)),
    element("td", { class: "number" }, String(run.seed)),
    element("td", { class: "number" }, count(run.operations)),
    element("td", { class: "what", title: run.why }, run.cause || run.why),
  ];
}
