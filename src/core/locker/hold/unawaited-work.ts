/** Notices a callback that returns its work instead of finishing it. */
import { formatValue } from "../../errors/errors.js";
import type { Reporter } from "../report/reporter.js";

interface UnawaitedWork {
  readonly what: string;
  readonly remedy: string;
}

const GENERATOR_TAGS: readonly unknown[] = ["Generator", "AsyncGenerator"];

/** This only warns. The callback may have done its real work, which an error would make the caller repeat. */
export function warnOfUnawaitedWork(reporter: Reporter, key: string, result: unknown): void {
  const found = unawaitedWorkIn(result);
  if (found === undefined) return;
  const message = `the callback of ${formatValue(key)} returned ${found.what}, whose work runs without the lock or not at all. ${found.remedy}`;
  reporter.warnOnce({ code: "UNAWAITED_WORK", message, key });
}

function unawaitedWorkIn(result: unknown): UnawaitedWork | undefined {
  if (typeof result !== "object" || result === null) return undefined;
  try {
    // The queries of most ORMs are thenables rather than promises.
    if (Array.isArray(result) && result.some((item) => hasMethod(item, "then")))
      return { what: "an array of promises", remedy: "Wrap it in Promise.all()" };
    if (hasMethod(result, "subscribe") && hasMethod(result, "pipe"))
      return { what: "an Observable", remedy: "Wrap it in lastValueFrom()" };
    if (GENERATOR_TAGS.includes(Reflect.get(result, Symbol.toStringTag)))
      return { what: "a generator", remedy: "Iterate over it inside the callback" };
  } catch {
    // A strict proxy throws on unknown properties. That must not fail a callback that has succeeded.
  }
  return undefined;
}

function hasMethod(value: unknown, name: string): boolean {
  return typeof value === "object" && value !== null && typeof Reflect.get(value, name) === "function";
}
