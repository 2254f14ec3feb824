/**
 * Three servers in virtual time, with their faults. They know which locks they hold, whatever the client
 * believes.
 */
import { memory } from "../../../../../src/backends/memory.js";
import { BackendError } from "../../../../../src/core/errors/errors.js";
import type { LockRecord, StoredLock } from "../../../../../src/core/protocol/lock-record.js";
import type { Backend } from "../../../../../src/core/store/backend.js";
import type { FastPath, Store } from "../../../../../src/core/store/store.js";
import { faulty } from "../../../../../src/testing/faulty-backend.js";
import type { VirtualProcess } from "../../../../../src/testing/virtual-process.js";
import type { VirtualTime } from "../../../../../src/testing/virtual-time.js";

export const MAX_VALIDITY_MS = 6_000;
/** After this long, a client gives up on a message that was lost. */
const TIMEOUT_MS = 2_000;

interface NetworkFault {
  readonly kind: "lost requests" | "lost replies" | "late replies";
  /** Undefined for all keys. */
  readonly key: string | undefined;
  readonly untilMs: number;
}

export interface Observer {
  /** Called before a request takes effect, which is the last chance to see that a lock has expired. */
  beforeRequest(): void;
  onRelease(key: string, owner: string): void;
}

export function createServer(name: string, time: VirtualTime, client: VirtualProcess, observer: Observer) {
  const clock = time.backendClock();
  let incarnations = 0;
  const direct = memory({ name, clock, newIncarnation: () => `${name}${++incarnations}` });
  const records = direct.client as Map<string, LockRecord>;
  const networkFaults: NetworkFault[] = [];
  /** A holder can't know that its lock was erased, and may rely on it for as long as its lease was valid. */
  const erased: (StoredLock & { readonly key: string })[] = [];

  async function carry<Reply>(key: string | undefined, execute: () => Promise<Reply>): Promise<Reply> {
    const fault = networkFaults.find((each) => (each.key ?? key) === key && time.trueMs() < each.untilMs);
    observer.beforeRequest();
    if (fault === undefined) return execute();

    const reply = fault.kind === "lost requests" ? undefined : await execute();
    await time.sleep(fault.kind === "late replies" ? fault.untilMs - time.trueMs() : TIMEOUT_MS);
    if (fault.kind === "late replies") return reply as Reply;
    throw new BackendError("BACKEND_TIMEOUT", { backend: name, detail: fault.kind });
  }

  const open: Backend["open"] = (deployment): Store<unknown> => {
    const store = direct.open(deployment);
    const fast = store.fast as FastPath;
    return {
      ...store,
      read: (names, intent) => carry(names[0], () => store.read(names, intent)),
      write: (writes, condition) => carry(writes[0].name, () => store.write(writes, condition)),
      fast: {
        ...fast,
        acquire: (request, text) => carry(request.key, () => fast.acquire(request, text)),
        extend: (request, text) => carry(request.key, () => fast.extend(request, text)),
        release(key, owner, ticket) {
          observer.onRelease(key, owner);
          return carry(key, () => fast.release(key, owner, ticket));
        },
      },
    };
  };
  const remote = faulty(
    { ...direct, open },
    { sleep: time.sleep, random: time.random, receive: client.awake },
  );
  remote.setDelay({ toMs: [1, 5], backMs: [1, 5] });

  function erase(key: string): void {
    const record = records.get(key);
    if (record?.lock === undefined) return;
    const expiresAt = Math.min(record.lock.expiresAt, clock.nowMs() + MAX_VALIDITY_MS);
    erased.push({ ...record.lock, key, expiresAt });
    records.set(key, { ...record, lock: undefined });
  }

  return {
    name,
    /** For clients that no fault affects. */
    direct,
    /** For `quorum-lock run`. */
    remote,
    networkFaults,
    erase,
    loseData(): void {
      for (const key of records.keys()) erase(key);
      direct.restart("lost");
    },
    /** The locks on a key whose owners may count this server's vote. */
    locksOn(key: string): readonly StoredLock[] {
      const locks = [records.get(key)?.lock, ...erased.filter((each) => each.key === key)];
      return locks.filter((lock) => lock !== undefined).filter(({ expiresAt }) => expiresAt > clock.nowMs());
    },
  };
}
