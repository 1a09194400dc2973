// The merged logs: filters by node and text, and follows the timeline.

import { element } from "./dom.js";
import { unfold } from "./folds.js";

export class LogView {
  constructor(box) {
    this.box = box;
    this.rows = [...box.children];
    this.hidden = new Set();
    const lines = this.rows.filter((row) => row.classList.contains("line"));
    this.lines = lines.map((row) => ({ row, node: row.children[1].textContent, text: row.children[2].textContent.toLowerCase() }));
    const nodes = [...new Set(this.lines.map((line) => line.node))].sort((a, b) => a.length - b.length || a.localeCompare(b));
    this.search = element("input", { type: "search", placeholder: "Search the logs", "aria-label": "Filter the logs", input: () => this.filter() });
    box.before(element("p", { class: "log-filter" }, ...nodes.map((node) => this.checkbox(node)), this.search));
    // It opens at the violation, and else at the end.
    this.reveal([...box.querySelectorAll(".client")].at(-1) ?? this.rows.at(-1));
    box.closest("details").addEventListener("toggle", () => this.reveal(this.current));
    for (const link of document.querySelectorAll(".highlights a")) {
      link.addEventListener("click", (event) => {
        event.preventDefault();
        unfold(box);
        this.reveal(document.querySelector(link.getAttribute("href")));
        box.scrollIntoView({ block: "center" });
      });
    }
  }

  checkbox(node) {
    const change = (event) => {
      this.hidden[event.target.checked ? "delete" : "add"](node);
      this.filter();
    };
    return element("label", {}, element("input", { type: "checkbox", checked: "", value: node, change }), ` ${node}`);
  }

  filter() {
    const wanted = this.search.value.toLowerCase();
    for (const { row, node, text } of this.lines) row.hidden = this.hidden.has(node) || !text.includes(wanted);
    this.showTime(Number(this.current.dataset.at));
  }

  reveal(row) {
    this.current?.classList.remove("current");
    this.current = row;
    row.hidden = false;
    row.classList.add("current");
    this.box.scrollTop += row.getBoundingClientRect().top - this.box.getBoundingClientRect().top - this.box.clientHeight / 3;
  }

  // Goes to the first row from a time on, in microseconds.
  showTime(time) {
    const shown = this.rows.filter((row) => !row.hidden);
    const row = shown.find((it) => Number(it.dataset.at) >= time) ?? shown.at(-1);
    if (row) this.reveal(row);
  }

  // What is chosen on the timeline moves the logs, and a row's time moves the timeline. Lines are marks on the nodes' lanes.
  connect(timeline) {
    for (const { row, node } of this.lines) {
      timeline.state.nodes.find((it) => it.name === node)?.marks.push([Number(row.dataset.at), row.classList.contains("alarming")]);
    }
    timeline.onChosen = (time) => this.showTime(time);
    timeline.screen.draw();
    this.box.addEventListener("click", (event) => {
      if (event.target.tagName !== "I") return;
      const time = Number(event.target.parentElement.dataset.at);
      const { view } = timeline.state;
      timeline.move(() => view.show(time - view.span / 2, time + view.span / 2));
      document.getElementById("timeline").scrollIntoView({ block: "nearest" });
    });
  }
}
