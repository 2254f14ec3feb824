/** Answers the parent's calls, which arrive one at a time: see `startWorker` in tools.mjs. */
export function serve(calls) {
  // This warning means that quorum-lock uses fewer servers than it was given, which would flatter it.
  process.on("warning", (warning) => {
    if ("code" in warning && warning.code === "MEMBERSHIP_MISMATCH") throw warning;
  });
  process.on("message", async ({ call, argument }) => {
    try {
      process.send({ result: await calls[call](argument) });
    } catch (error) {
      process.send({ error: error.stack });
    }
  });
  process.on("disconnect", () => process.exit());
}
