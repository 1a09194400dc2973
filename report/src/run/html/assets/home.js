// The page of all runs: a link to each campaign, the table, and news from the server if there is one.

import { element } from "./dom.js";
import { count } from "./format.js";
import { heatMap } from "./heat.js";
import { Rows, STATES, since } from "./rows.js";
import { trend } from "./trend.js";

const CAMPAIGN_STATES = ["interrupted", "infrastructure", "bug"];

// What is left for the columns of a heat map beside its names; on a phone the first of them stands above.
function room(width) {
  return Math.max(160, width - (width < 600 ? 170 : 330));
}

function showTrend(place, rows) {
  const { first, rows: kinds } = trend(rows.runs, Date.now() / 1000);
  if (kinds.length === 0) return place.replaceChildren();
  const day = (at) => new Date((first + at) * 86400000).toLocaleDateString(undefined, { day: "numeric", month: "short", timeZone: "UTC" });
  const choose = (row) => ({ ...row, choose: () => rows.filterBy(`violation ${row.name.join(" ")}`) });
  const map = { rows: kinds.slice(0, 12).map(choose), ends: [day(0), "today"], between: day };
  return place.replaceChildren(element("h2", {}, "Violations in single runs, by day"), heatMap(map, room(place.clientWidth)));
}

// A campaign with the fields by which runs are filtered. Before its end, only a violation is a verdict.
function likeRun(it) {
  const hasVerdict = it.stage === "finished" || it.verdict === "violation";
  return { ...it, state: hasVerdict ? it.verdict : it.stage, why: it.sentence };
}

function campaign(it) {
  const href = [".", encodeURIComponent(it.run), "summary.html"].filter(Boolean).join("/");
  return element("a", { class: `campaign ${it.state}`, href }, element("span", { class: "state" }, it.state.toUpperCase()),
    element("b", {}, it.run), element("span", {}, it.sentence), element("time", {}, since(Date.now() / 1000 - it.at)));
}

function showCampaigns(place, campaigns) {
  if (campaigns.length === 0) return place.replaceChildren();
  return place.replaceChildren(element("h2", {}, "Campaigns, hunts and comparisons"), ...campaigns.map(campaign));
}

// The runs of a campaign or comparison are on its own page.
const isSingle = (run) => !run.run.includes("/");

// How many rows there are of each state; a click lists those runs.
function showTally(place, rows) {
  const of = (state) => [...rows.runs, ...rows.campaigns].filter((run) => run.state === state).length;
  const parts = [...STATES, ...CAMPAIGN_STATES].map((state) => [of(state), state]).filter(([number]) => number > 0);
  const word = (number, state) => (state === "violation" && number > 1 ? "violations" : state);
  place.replaceChildren(...parts.map(([number, state]) => element("button", { type: "button", class: state, click: () => rows.filterBy(STATES.includes(state) ? state : `is:${state}`) }, `${count(number)} ${word(number, state)}`)));
}

function begin() {
  const at = (id) => document.getElementById(id);
  const home = JSON.parse(at("home").textContent);
  const list = (campaigns) => showCampaigns(at("campaigns"), campaigns);
  const rows = new Rows(at("filter"), at("runs"), home.runs.filter(isSingle), home.campaigns.map(likeRun), list);
  showTally(at("tally"), rows);
  showTrend(at("trend"), rows);
  if (!("live" in document.body.dataset)) return;
  // The server sends what is new or has changed.
  new EventSource("./-/news").addEventListener("message", (event) => {
    const news = JSON.parse(event.data);
    const changed = new Set(news.runs.map((run) => run.run));
    const gone = new Set(news.gone);
    rows.runs = [...news.runs.filter(isSingle), ...rows.runs.filter((run) => !changed.has(run.run) && !gone.has(run.run))];
    if (news.campaigns) rows.campaigns = news.campaigns.map(likeRun);
    rows.choose();
    showTally(at("tally"), rows);
    if (news.runs.some((run) => run.state === "violation")) showTrend(at("trend"), rows);
  });
}

begin();
