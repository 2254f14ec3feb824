/**
 * The page's only script. It fetches the page again every few seconds, and patches what has changed, which
 * keeps the focus, the selection and half-typed input. The page works without it, but then has to be
 * reloaded.
 */
export const SCRIPT: string = `
const REFRESH_MS = 2000;
const OFFLINE_AFTER_MS = 10000;
let updatedMs = Date.now();
let isPointerDown = false;

// Returns the node that belongs in the page: the old one if it could be updated, or else the fresh one.
function patch(old, fresh) {
  if (old === undefined || !old.cloneNode().isEqualNode(fresh.cloneNode())) return fresh;
  if (old.isEqualNode(fresh)) return old;

  // Rows come and go, so they are paired by name. Other nodes are paired in their order.
  const before = [...old.childNodes];
  const rows = new Map(before.map((child) => [child.dataset?.row, child]));
  const others = before.filter((child) => child.dataset?.row === undefined);
  const partnerOf = ({ dataset }) => (dataset?.row === undefined ? others.shift() : rows.get(dataset.row));
  arrange(old, [...fresh.childNodes].map((child) => patch(partnerOf(child), child)));
  return old;
}

// A node that is moved loses its selection, so the others are moved around that one.
function arrange(parent, children) {
  for (const child of [...parent.childNodes]) if (!children.includes(child)) child.remove();
  let next = parent.firstChild;
  for (const child of children) {
    if (child === next || child.contains(getSelection().anchorNode)) next = child.nextSibling;
    else parent.insertBefore(child, next);
  }
}

function showOffline(why) {
  const text = "This page is stale: " + why + ". It was last updated at " + new Date(updatedMs).toLocaleString() + ".";
  const banner = document.getElementById("offline");
  if (banner.textContent !== text) banner.textContent = text;
  document.title = "Stale · quorum-lock";
}

async function refresh() {
  const response = await fetch(location.href, { redirect: "manual", signal: AbortSignal.timeout(OFFLINE_AFTER_MS) });
  if (response.type === "opaqueredirect" || response.status === 401 || response.status === 403) {
    // Only the command's page has a token, and each start of the command makes a new one.
    const isCommand = document.querySelector("input[name=token]") !== null;
    return showOffline(isCommand ? "quorum-lock dashboard has been restarted; open the new URL that it printed" : "you no longer have access; try reloading it");
  }
  if (!response.ok) return showOffline("the dashboard responded with an error");
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  // Rows must not move between the press and the release of a click.
  if (isPointerDown) return;

  const focusedId = document.activeElement?.id;
  patch(document.querySelector("main"), page.querySelector("main"));
  if (focusedId && document.activeElement?.id !== focusedId) document.getElementById(focusedId)?.focus({ preventScroll: true });
  document.title = page.title;
  document.getElementById("offline").textContent = "";
  updatedMs = Date.now();
}

async function poll() {
  if (!document.hidden) await refresh().catch(() => showOffline("the dashboard isn't responding"));
  setTimeout(poll, REFRESH_MS);
}
setTimeout(poll, REFRESH_MS);

// A hidden tab doesn't poll, and a laptop may have been asleep.
function checkAge() {
  const isShown = document.getElementById("offline").textContent !== "";
  if (!isShown && Date.now() - updatedMs > OFFLINE_AFTER_MS) showOffline("it is waiting for an update");
}
setInterval(checkAge, 1000);
document.addEventListener("visibilitychange", checkAge);

// After Back, the browser shows the old list, but would keep the filter that was typed for the next one.
addEventListener("pageshow", ({ persisted }) => persisted && document.querySelector("form").reset());

addEventListener("pointerdown", (event) => (isPointerDown = event.button === 0));
for (const name of ["pointerup", "pointercancel", "blur"]) addEventListener(name, () => (isPointerDown = false));
`;
