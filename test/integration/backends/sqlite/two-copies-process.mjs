// An application that uses libsql on a Node with its own SQLite. It locks in its database, and prints what
// became of the lock, and how many of its two orders another process can see.
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { copyFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { openLocker } from "../../../../dist/config/index.js";

const [, , path, way] = process.argv;
if (way.includes("renamed")) {
  const dlopen = process.dlopen.bind(process);
  const renamed = join(tmpdir(), `${randomUUID()}.node`);
  process.once("exit", () => rmSync(renamed));
  process.dlopen = (module, file) => (copyFileSync(file, renamed), dlopen(module, renamed));
}
const { default: Database } = await import("libsql");

const byUrl = () => openLocker({ backends: [`sqlite:${path}`], file: false, env: {} });
const early = way.endsWith("first") ? await byUrl() : undefined;
if (way === "a URL that has been used before") await lock();

const database = new Database(path);
database.exec("PRAGMA journal_mode = WAL; SELECT * FROM sqlite_master");
const firstOutcome = way === "a locker that is closed first" ? await lock() : undefined;
database.exec("CREATE TABLE orders (id); INSERT INTO orders VALUES (1)");

async function lock() {
  const locker = early ?? (await byUrl());
  locker.on("warning", () => undefined);
  return locker.withLock("k", { waitMs: 0 }, () => "ran").finally(() => locker.close());
}

function countElsewhere() {
  const script = `const database = new (require("node:sqlite").DatabaseSync)(process.argv[1]);
    console.log(String(database.prepare("SELECT * FROM orders").all().length));
    database.close();`;
  return Number(execFileSync(process.execPath, ["--no-warnings", "-e", script, path]));
}

const outcome = firstOutcome ?? (await lock().catch((error) => error.message));
// If our file locks are gone, this deletes the log.
countElsewhere();
database.exec("INSERT INTO orders VALUES (2)");
process.stdout.write(JSON.stringify({ outcome, orders: countElsewhere() }));
