// The folded sections: opens them for links and for printing, and scrolls their diagrams to the violation.

/** Opens every fold around an element. @param {?Element} inside */
export function unfold(inside) {
  for (let fold = inside?.closest("details"); fold; fold = fold.parentElement.closest("details")) fold.open = true;
}

/** Scrolls a message diagram to its counterexample. @param {Element} box */
function scrollToViolation(box) {
  const row = box.querySelector(".culprit") ?? box.querySelector(".client");
  if (row) box.scrollTop += row.getBoundingClientRect().top - box.getBoundingClientRect().top - box.clientHeight / 2;
}

export function manageFolds() {
  for (const box of document.querySelectorAll(".diagram")) {
    for (const fold of [box.closest("details"), box.closest(".part")]) {
      fold.addEventListener("toggle", () => scrollToViolation(box));
    }
  }
  for (const link of document.querySelectorAll("a[href^='#']:not(.op)")) {
    link.addEventListener("click", () => unfold(document.getElementById(link.getAttribute("href").slice(1))));
  }
  addEventListener("beforeprint", () => document.querySelectorAll(".part").forEach(unfold));
}
