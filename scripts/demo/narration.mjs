/** The demo's output. */
const NARRATION = {
  read: ({ token, balance }) => `holds the lock with token ${token}, and reads $${balance}`,
  wrote: ({ balance }) => `writes $${balance}`,
  failed: ({ code, message }) => `fails with ${code ?? "an error"}: ${message}`,
  killed: () => "is killed (SIGKILL)",
  frozen: () => "is frozen (SIGSTOP)",
  resumed: () => "resumes (SIGCONT)",
};

export function lineOf({ atMs, who, ...details }) {
  return `${(atMs / 1_000).toFixed(1).padStart(7)} s  ${who} ${NARRATION[details.event](details)}`;
}
