// Brings the page to life: unpacks the operations and puts the timeline in its place.

import { decode, decompress } from "./decode.js";
import { element } from "./dom.js";
import { manageFolds } from "./folds.js";
import { readLink } from "./link.js";
import { LogView } from "./logs.js";
import { stepThrough } from "./steps.js";
import { Timeline } from "./timeline.js";

function offerCopy(code) {
  const button = element("button", { type: "button" }, "Copy");
  button.addEventListener("click", async () => {
    await navigator.clipboard.writeText(code.textContent);
    button.textContent = "Copied";
  });
  code.after(" ", button);
}

// A node that is named in a sentence is pointed out on the timeline and in the picture.
function light(timeline) {
  const lanes = [...document.querySelectorAll(".picture .lane-node")];
  const show = (node) => {
    timeline.state.lit = node;
    timeline.screen.draw();
    for (const lane of lanes) lane.classList.toggle("lit", lane.textContent === node);
  };
  for (const name of document.querySelectorAll("[data-node]")) {
    const node = name.dataset.node;
    const isKept = () => name.getAttribute("aria-pressed") === "true";
    name.setAttribute("aria-pressed", "false");
    for (const begins of ["pointerenter", "focus"]) name.addEventListener(begins, () => show(node));
    for (const ends of ["pointerleave", "blur"]) name.addEventListener(ends, () => isKept() || show(null));
    name.addEventListener("click", () => {
      const keep = !isKept();
      for (const other of document.querySelectorAll("[data-node]")) {
        other.setAttribute("aria-pressed", String(keep && other.dataset.node === node));
      }
      show(keep ? node : null);
      if (keep) document.getElementById("timeline").scrollIntoView({ block: "nearest" });
    });
  }
}

// The filter is a key away wherever one reads.
function listenEverywhere(timeline) {
  addEventListener("keydown", (event) => {
    const isTyping = event.target.closest?.("input, .surface");
    if (event.key !== "/" || isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    timeline.page.filter.focus();
  });
}

// The bars of the picture, and the rows of the table, choose operations on the timeline.
function connect(timeline, place) {
  for (const link of document.querySelectorAll("a.op")) {
    link.addEventListener("click", (event) => {
      event.preventDefault();
      const id = Number(link.getAttribute("href").replace("#op=", ""));
      timeline.select(timeline.state.ops.rowOf.get(id) ?? -1, true);
      place.scrollIntoView();
    });
  }
  for (const link of document.querySelectorAll("a.filter")) {
    link.addEventListener("click", (event) => {
      event.preventDefault();
      timeline.state.view.showAll();
      timeline.select(-1);
      timeline.follow(readLink(link.getAttribute("href")));
      place.scrollIntoView();
    });
  }
  // A link from another page leads to what it selects.
  if (/^#(op|filter)=/.test(location.hash)) place.scrollIntoView({ behavior: "instant" });
}

async function start(logs) {
  const place = document.getElementById("timeline");
  const note = place.querySelector(".needs-script");
  try {
    const report = JSON.parse(document.getElementById("report").textContent);
    const ops = await decode(document.getElementById("operations").textContent.trim());
    const orders = document.getElementById("orders").textContent;
    report.orders = orders ? await decompress(orders) : [];
    note.remove();
    const nothing = "commands" in place.dataset ? "No execution of a command was recorded." : "The history has no operations.";
    if (ops.count === 0) place.append(element("p", {}, nothing));
    else {
      const timeline = new Timeline(place, ops, report);
      connect(timeline, place);
      light(timeline);
      listenEverywhere(timeline);
      logs?.connect(timeline);
      // The charts of the timeline say the same, and more.
      if (report.timed) document.querySelector("#plot figure")?.classList.add("on-paper");
    }
  } catch (error) {
    note.textContent = `The timeline cannot be shown in this browser: ${error.message}`;
    throw error;
  }
}

manageFolds();
stepThrough();
const command = document.getElementById("command");
// A history that somebody else recorded has none.
if (command && navigator.clipboard) offerCopy(command);
const merged = document.querySelector(".log.merged");
start(merged && new LogView(merged));
