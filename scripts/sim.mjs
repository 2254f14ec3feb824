/** `npm run sim`: compiles and runs the simulation. `npm run sim -- --help` lists the options. */
import { compile } from "./compile.mjs";

// Exit normally on a signal, so that the exit handlers remove this process's folder.
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(130));
await import("./embed-lua.mjs");
const { main } = await import(new URL("main.js", compile("test/simulation")).href);
process.exit(await main(process.argv.slice(2)));
