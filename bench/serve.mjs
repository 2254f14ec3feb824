/** Answers the parent's calls, which arrive one at a time: see `startWorker` in tools.mjs. */
export function serve(calls) {
  process.on("message", async ({ call, argument }) => {
    try {
      process.send({ result: await calls[call](argument) });
    } catch (error) {
      process.send({ error: error.stack });
    }
  });
  process.on("disconnect", () => process.exit());
}
