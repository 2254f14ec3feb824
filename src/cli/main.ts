#!/usr/bin/env node
/** The program `quorum-lock`. */
import { dispatch } from "./dispatch.js";
import { explain } from "./explain.js";
import { printError } from "./output/terminal.js";

function fail(error: unknown): never {
  const { exitCode, line } = explain(error);
  printError(line);
  // The watchdog notices this end, and ends a running command.
  process.exit(exitCode);
}

process.on("uncaughtException", fail);
process.on("unhandledRejection", fail);
// Node's own listener adds the process id and an advice about Node. Deprecations are for those who write clients.
process.removeAllListeners("warning").on("warning", ({ name, message }) => {
  if (name !== "DeprecationWarning") printError(message);
});
dispatch(process.argv.slice(2)).then((code) => process.exit(code), fail);
