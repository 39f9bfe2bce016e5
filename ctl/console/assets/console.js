// Refreshes the page in place. Without this script, everything else still works.
"use strict";

const interval = Number(document.body.dataset.interval);
const timeout = 10000;
const pause = document.getElementById("pause");
const offline = document.getElementById("offline");
const main = document.getElementById("main");
let paused = false;

const all = (selector) => [...main.querySelectorAll(selector)];

// busy reports whether a refresh would disturb the user.
function busy() {
  const typing = all("input").some((e) => e === document.activeElement || e.value !== e.defaultValue);
  return paused || document.hidden || typing || !getSelection().isCollapsed || main.matches(":active");
}

// replace swaps the content, and keeps the focus, open details and scroll positions.
function replace(next) {
  const active = document.activeElement;
  const twins = () => all(active.localName).filter((e) => e.getAttribute("href") === active.getAttribute("href"));
  const focus = twins().indexOf(active);
  const open = all("details").map((e) => e.open);
  const scrolled = all(".scroll").map((e) => e.scrollLeft);
  main.replaceChildren(...next.childNodes);
  all("details").forEach((e, i) => (e.open = open[i]));
  all(".scroll").forEach((e, i) => (e.scrollLeft = scrolled[i]));
  twins()[focus]?.focus({ preventScroll: true });
}

async function refresh() {
  try {
    if (busy()) return;
    // location.href may hold a user name, which fetch refuses.
    const response = await fetch(location.origin + location.pathname + location.search, { signal: AbortSignal.timeout(timeout) });
    const next = new DOMParser().parseFromString(await response.text(), "text/html").getElementById("main");
    offline.hidden = next !== null;
    if (next && !busy()) replace(next);
  } catch {
    offline.hidden = false;
  } finally {
    setTimeout(refresh, interval);
  }
}

pause.hidden = false;
pause.addEventListener("click", () => {
  paused = !paused;
  pause.textContent = paused ? "Resume updates" : "Pause updates";
});
setTimeout(refresh, interval);
