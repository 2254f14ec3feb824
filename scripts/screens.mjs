/**
 * CLI output for the docs. It is rendered by the CLI's own code from made-up server replies, so it stays up
 * to date.
 */
import { reportText } from "../dist/operator/cli/commands/inspect.js";

const TOKEN = 1796000000000000;
const fence = (text) => `\`\`\`\n${text}\n\`\`\``;

function view(backend, more) {
  return { backend, kind: "free", counter: TOKEN, quarantinedMs: undefined, ...more };
}

const OWNER = { ownerHash: "2ddcd1f0", label: "web-3:4121" };
const ANOTHER = { ownerHash: "97e01c55", label: "web-4:991" };
const HELD_MS = 750_000;

const locked = (role, owner, remainingMs) => ({ kind: "locked", ...owner, fence: TOKEN, remainingMs, role });

function inspectScreen(report) {
  const whole = {
    key: "nightly",
    token: undefined,
    counter: TOKEN,
    quorum: 2,
    ...OWNER,
    waiters: 0,
    permits: [],
    readers: [],
    writers: [],
    ...report,
  };
  return at(TOKEN / 1000 + HELD_MS, () => reportText(whole));
}

/** The output includes ages and the time zone, so fix both. */
function at(nowMs, render) {
  const { now } = Date;
  Date.now = () => nowMs;
  process.env.TZ = "UTC";
  try {
    return render();
  } finally {
    Date.now = now;
  }
}

/** `quorum-lock inspect` of one key in four states. */
export function inspectScreens() {
  const left = 24_600;
  return fence(
    [
      inspectScreen({
        state: "held",
        heldSince: new Date(TOKEN / 1000),
        token: TOKEN,
        remainingMs: left,
        backends: [
          view("a", locked("holder", OWNER, left)),
          view("b", locked("holder", OWNER, left)),
          view("c", locked("orphan", ANOTHER, 8_100)),
        ],
      }),
      inspectScreen({
        state: "orphan",
        remainingMs: left,
        backends: [view("a", locked("orphan", OWNER, left)), view("b", {}), view("c", {})],
      }),
      inspectScreen({
        state: "unknown",
        backends: [
          view("a", locked("possible-holder", OWNER, left)),
          view("b", {}),
          view("c", { quarantinedMs: 21_000 }),
        ],
      }),
      inspectScreen({ state: "free", backends: [view("a", {}), view("b", {}), view("c", {})] }),
    ].join("\n\n"),
  );
}
