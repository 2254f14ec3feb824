// Preloaded into quorum-lock. Kills it after it has spawned a second watchdog, but before it can write to
// that one.
import childProcess from "node:child_process";
import { syncBuiltinESMExports } from "node:module";

const { spawn } = childProcess;
let watchdogs = 0;

childProcess.spawn = (program, args, options) => {
  const child = spawn(program, args, options);
  if (args[0]?.endsWith("watchdog-process.js") && ++watchdogs === 2) process.kill(process.pid, "SIGKILL");
  return child;
};
syncBuiltinESMExports();
