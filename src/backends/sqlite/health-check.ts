/** The health check for SQLite. */
import { dirname } from "node:path";
import type { HealthCheck, Finding } from "../../core/store/backend.js";
import { good, warning } from "../shared/findings.js";
import type { LockFileOptions, Table } from "./file.js";

type Target = Pick<LockFileOptions, "file" | "host">;

/** File systems that may be shared with other hosts. */
const PERHAPS_SHARED: ReadonlyMap<number, string> = new Map([
  [0x65_73_55_46, "FUSE"],
  [0x01_02_19_97, "9P"],
]);

export function health(on: Table, target: Target): HealthCheck {
  const [found] = on.prepare("SELECT sqlite_version() AS version WHERE ? = ?").all(1, 1) as {
    version?: string;
  }[];
  const server = `SQLite ${found?.version ?? "?"}`;
  return {
    server,
    wallMs: target.host.wallMs(),
    findings: [...storage(target), clock(target)],
  };
}

function storage({ file, host }: Target): readonly Finding[] {
  const text = "a local file only provides mutual exclusion on this host, and is lost if its disk fails";
  const one = warning("storage", text, "use independent servers to lock across hosts");
  const kind = PERHAPS_SHARED.get(host.fileSystem(dirname(file.path)) ?? 0);
  if (kind === undefined) return [one];
  const shared = `the file is on ${kind}, which another host may share: clocks and file locks do not work across hosts`;
  return [one, warning("storage", shared, "put it on a local disk")];
}

function clock({ host }: Target): Finding {
  if (host.expiryClock === "monotonic") return good("clock", "locks expire by the monotonic clock");
  const text =
    "locks expire by the wall clock, because this system has no monotonic clock that processes share";
  return warning("clock", text, "do not change the clock while locks are held");
}
