/**
 * The symbol that `await using` looks for. Before Node 24, the sandboxes of Jest 29 and of Vitest's
 * `vmThreads` lack `Symbol.asyncDispose`. Babel and esbuild then look for this registered symbol instead.
 */
export const ASYNC_DISPOSE: symbol = Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose");
