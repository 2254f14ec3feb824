/** Plays one guarded transaction on a scripted connection, and describes how it has ended. */
import { EventEmitter } from "node:events";
import { vi } from "vitest";
import { QuorumLockError } from "../../../../src/core/errors/errors.js";
import { causeChainOf } from "../../../../src/core/errors/format.js";
import { LEADERSHIP } from "../../../../src/core/runtime/leadership.js";
import { readMysqlSql } from "../../../../src/guard/mysql/mysql-sql.js";
import { runTransaction } from "../../../../src/guard/sql/run-transaction.js";
import type {
  DriverMethod,
  TransactionConnection,
  TransactionPlan,
  TransactionState,
} from "../../../../src/guard/sql/transaction-connection.js";

export const IDLE_TIMEOUT_MS = 1_000;
/** A statement's result that suggests the end of the transaction. */
export const LOOKS_ENDED = "looks ended";
/** The only error of a commit that proves that nothing was committed. */
export const CONFLICT: Error = new Error("conflict");

/** What can happen to a transaction from outside. */
export interface Faults {
  /** The driver reports that the session has ended, and fails all later requests. */
  readonly cut: () => void;
  readonly abort: () => void;
  readonly endLease: () => void;
}

/** A result, an error, or a function that returns one of them. */
export type Reply = string | Error | ((faults: Faults) => unknown);

export interface Scene {
  /** By default, it sends one UPDATE. */
  readonly callback?: (query: DriverMethod, faults: Faults) => unknown;
  /** By a statement's text, or by the connection's method. Other requests succeed, and find it "open". */
  readonly replies?: Readonly<Record<string, Reply>>;
  readonly onlyStatement?: TransactionPlan["onlyStatement"];
}

export interface Played {
  /** "committed", or the error and its causes. */
  readonly ending: string;
  /** All that the connection was asked to do, in order. */
  readonly requests: string;
  /** The ending of a statement that is sent after the call has settled. Undefined without a callback. */
  readonly lateStatement: string | undefined;
  /** The errors that a leader was told of. */
  readonly toldLeader: readonly string[];
}

/** Needs fake timers, which `realTime` follows. */
export async function playTransaction(scene: Scene): Promise<Played> {
  const { callback = (query) => query("UPDATE"), replies = {}, onlyStatement } = scene;
  const requests: string[] = [];
  const toldLeader: string[] = [];
  const events = new EventEmitter();
  const controller = new AbortController();
  let isClosed = false;
  let remainingMs = 60_000;

  const faults: Faults = {
    cut() {
      isClosed = true;
      events.emit("error", new Error("cut"));
    },
    abort: () => controller.abort(new Error("shutdown")),
    endLease() {
      remainingMs = 0;
      controller.abort(new Error("expired"));
    },
  };
  const lease = {
    signal: controller.signal,
    get remainingMs() {
      return remainingMs;
    },
    [LEADERSHIP]: {
      signal: controller.signal,
      mayFinishStep: () => true,
      onRollback: (error: unknown) => toldLeader.push(describeError(error)),
    },
  };

  async function request(name: unknown): Promise<TransactionState> {
    requests.push(String(name));
    if (isClosed) throw new Error("closed");
    const reply = replies[String(name)] ?? "open";
    const result = typeof reply === "function" ? await reply(faults) : reply;
    if (result instanceof Error) throw result;
    return (result ?? "open") as TransactionState;
  }

  // It has the hard parts of both databases: MySQL's hidden commits, and PostgreSQL's inner transactions.
  const connection: TransactionConnection<DriverMethod> = {
    tx: (confine) => confine(request),
    sqlOf: ([text]) => readMysqlSql(String(text)),
    innerResult: (command) => command,
    events,
    begin: () => request("begin"),
    mayHaveEnded: (result) => result === LOOKS_ENDED,
    stateAfter: () => request("stateAfter"),
    finalState: () => request("finalState"),
    commit: () => request("commit"),
    isRefusedCommit: (error) => error === CONFLICT,
    rollback: () => request("rollback"),
    restore: () => request("restore"),
    release: () => void requests.push("release"),
    destroy() {
      isClosed = true;
      requests.push("destroy");
    },
  };
  const plan: TransactionPlan = {
    call: "transaction",
    lease,
    leases: [{ key: "a", token: 1 }],
    waitMs: 1_000,
    idleTimeoutMs: IDLE_TIMEOUT_MS,
    ...(onlyStatement && { onlyStatement }),
  };

  let tx: DriverMethod | undefined;
  const call = runTransaction({ identity: {}, connect: async () => connection }, plan, (query) => {
    tx = query;
    return callback(query, faults);
  }).then(() => "committed", describeError);
  await vi.runAllTimersAsync();

  const ending = await call;
  const lateStatement = await tx?.("DELETE").then(() => "sent", describeError);
  return { ending, requests: requests.join(", "), lateStatement, toldLeader };
}

/** Short names for the reasons that the guard's messages give. */
const REASONS: Readonly<Record<string, string>> = {
  "its connection failed": "connection",
  "one of its statements failed": "statement",
  "a transaction on tx was rolled back": "inner rollback",
  "its lease has ended": "lease",
  "signal has aborted": "signal",
  "may have committed the transaction": "hidden commit",
  "didn't confirm the commit": "unconfirmed",
  "outlasted its callback": "late",
  "don't nest": "nesting",
  "a second BEGIN": "second BEGIN",
  "is still open": "inner open",
  "can't run inside a guarded transaction": "ending statement",
  "a statement that returns a promise": "cursor",
  "returned a generator": "lazy work",
};

/** Such as "ROLLED_BACK(connection) < cut", where each "<" is followed by a cause. */
export function describeError(error: unknown): string {
  const describe = (each: unknown): string => {
    if (!(each instanceof QuorumLockError)) return each instanceof Error ? each.message : String(each);
    const reason = Object.entries(REASONS).find(([words]) => each.message.includes(words));
    return reason === undefined ? each.code : `${each.code}(${reason[1]})`;
  };
  return causeChainOf(error).map(describe).join(" < ");
}
