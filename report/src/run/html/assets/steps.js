// Goes through the longest legal order step by step, and shows in the picture what has been placed by then.

import { element } from "./dom.js";
import { unfold } from "./folds.js";

export function stepThrough() {
  const rows = [...document.querySelectorAll("#steps tbody tr")];
  if (rows.length === 0) return;
  const bars = [...document.querySelectorAll(".picture a.op")].map((bar) => [bar, bar.getAttribute("href").replace("#op=", "")]);
  const said = element("span", { role: "status" });
  let at = -1;
  const go = (by) => {
    unfold(rows[0]);
    at = Math.max(0, Math.min(rows.length - 1, at + by));
    const placed = rows.slice(0, at + 1).map((row) => row.dataset.op);
    const refused = [...rows[at].querySelectorAll(".refused")].map((other) => other.dataset.op);
    rows.forEach((row, k) => row.setAttribute("aria-current", k === at ? "step" : "false"));
    for (const [bar, id] of bars) {
      bar.classList.toggle("now", id === placed[at]);
      bar.classList.toggle("waiting", !placed.includes(id) && !refused.includes(id));
      bar.classList.toggle("refused", refused.includes(id));
    }
    const [, operation, state, others] = [...rows[at].cells].map((cell) => cell.innerText);
    said.textContent = `Step ${at} of ${rows.length - 1}: ${operation}. State: ${state}. Alternatives:  ${others}`;
  };
  const button = (words, by) => element("button", { type: "button", click: () => go(by) }, words);
  const keys = element("small", {}, "or press [ and ]");
  document.querySelector("#steps .scroll").before(element("p", { class: "buttons" }, button("Previous step", -1), button("Next step", 1), keys, said));
  addEventListener("keydown", (event) => {
    const by = { "[": -1, "]": 1 }[event.key];
    if (by && !event.target.closest?.("input")) go(by);
  });
}
