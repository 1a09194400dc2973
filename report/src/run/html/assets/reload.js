// Reloads the page of a campaign that is still running, and returns the reader to the same place.

const RELOAD_INTERVAL_MS = 5000;

// Returns a name for a fold that stays the same when sections are added.
function foldName(fold) {
  return `${fold.closest("section")?.id} ${fold.querySelector("summary").textContent}`;
}

// Returns the open folds, and the position of the first section on the screen.
function readingPlace() {
  const isOnScreen = (section) => section.getBoundingClientRect().bottom > 0;
  const section = scrollY > 0 ? [...document.querySelectorAll("section[id]")].find(isOnScreen) : null;
  const folds = [...document.querySelectorAll("details[open]")].map(foldName);
  return { folds, scrolled: scrollY, section: section?.id, top: section?.getBoundingClientRect().top };
}

// Returns to the place at which `reloadInPlace` left the page, if it did.
export function restorePlace() {
  const place = history.state?.place;
  if (!place) return;
  for (const fold of document.querySelectorAll("details")) fold.open = place.folds.includes(foldName(fold));
  const section = place.section && document.getElementById(place.section);
  const top = section ? scrollY + section.getBoundingClientRect().top - place.top : place.scrolled;
  scrollTo({ top, behavior: "instant" });
  history.replaceState(null, "");
  // Until the page has loaded, the browser would restore the old distance from the top.
  addEventListener("load", () => setTimeout(() => (history.scrollRestoration = "auto")));
}

function reloadInPlace() {
  history.replaceState({ place: readingPlace() }, "");
  history.scrollRestoration = "manual";
  location.reload();
}

// Reloads the page soon, but not while the reader is selecting text or typing.
export function keepReloading() {
  const timer = setInterval(() => {
    const isBusy = !getSelection().isCollapsed || document.activeElement.matches("input");
    if (document.hidden || isBusy) return;
    clearInterval(timer);
    reloadInPlace();
  }, RELOAD_INTERVAL_MS);
}
