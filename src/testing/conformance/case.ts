/** A conformance case, and the place in which it runs. */
import type { Backend, BackendSession, Capabilities, Deployment } from "../../store/backend.js";

/** A condition that not every backend or test environment meets. */
export type Need =
  /** `context.restart.lost` */
  | "restart-lost"
  /** `context.restart.kept` */
  | "restart-kept"
  /** a restart begins a new memory, even if it kept everything */
  | "volatile"
  /** a plain restart keeps the memory */
  | "durable"
  /** it clamps proposals to a window around its own clock */
  | "clamps"
  /** it ends quarantines by a clock that can be set */
  | "wall-clock"
  /** its keys can be listed */
  | "lists"
  /** it wakes waiters */
  | "wakes"
  /** `context.backend` */
  | "store";

/** Restarts the server behind the backend; each resolves when the server answers again. */
export interface Restarts {
  /** With an empty memory, as after a flush: also the metadata record is gone. */
  readonly lost?: (() => Promise<void>) | undefined;
  /** With all that it had. */
  readonly kept?: (() => Promise<void>) | undefined;
}

/** One store, its clock, and unused keys. A case leaves only locks, counters and job records behind. */
export interface ConformanceContext {
  /** The backend of the sessions, for the cases that test the methods of its store. */
  readonly backend?: Backend | undefined;
  readonly capabilities: Capabilities;
  /** The default settings for {@link ConformanceContext.open}. */
  readonly deployment: Deployment;
  /** The time by which a reply or an expiry may be late, in milliseconds. 0 under virtual time. */
  readonly toleranceMs: number;
  /** False for a store without a clock, which takes proposals as they are. Default true. */
  readonly clampsProposals?: boolean | undefined;
  readonly restart?: Restarts | undefined;
  /** Opens a session. All sessions of a context use the same store; the caller of the cases closes them. */
  open(overrides?: Partial<Deployment>): BackendSession | Promise<BackendSession>;
  /** Puts the backend into service. Default: a bootstrap if the backend is quarantined. */
  inService?(session: BackendSession): Promise<void>;
  /** An unused key of at most 64 ASCII letters, digits and "-". */
  freshKey(): string;
  /** Microseconds of wall time, strictly increasing, within `clockSkewMs` of the backend's clock. */
  proposal(): bigint;
  /** Milliseconds of the clock by which {@link ConformanceContext.waitMs} waits. */
  nowMs(): number;
  waitMs(ms: number): Promise<void>;
}

/** One promise of the contract in `backend.ts`, and its test. */
export interface ConformanceCase {
  /** A sentence; unique in the list. */
  readonly name: string;
  readonly needs?: readonly Need[];
  /** Rejects with a {@link ConformanceFailure} when the promise is broken. */
  run(context: ConformanceContext): Promise<void>;
}

/** Makes one case of each entry: the promise as a sentence, and its test. */
export type Cases<On> = (
  needs: readonly Need[],
  tests: Readonly<Record<string, (on: On, context: ConformanceContext) => Promise<void>>>,
) => readonly ConformanceCase[];

/** `prepare` calls the test with its first argument. */
export function casesWith<On>(
  prepare: (context: ConformanceContext, test: (on: On) => Promise<void>) => Promise<void>,
): Cases<On> {
  return (needs, tests) =>
    Object.entries(tests).map(([name, test]) => ({
      name,
      needs,
      run: (context) => prepare(context, (on) => test(on, context)),
    }));
}

export const casesOf: Cases<ConformanceContext> = casesWith((context, test) => test(context));

/** The needs of a case that the context does not meet. The case can run if there are none. */
export function missingNeeds(oneCase: ConformanceCase, context: ConformanceContext): readonly Need[] {
  const { restart, capabilities } = context;
  const offers: Readonly<Record<Need, boolean>> = {
    "restart-lost": restart?.lost !== undefined,
    "restart-kept": restart?.kept !== undefined,
    volatile: !capabilities.durable,
    durable: capabilities.durable,
    clamps: context.clampsProposals ?? true,
    "wall-clock": capabilities.expiryClock === "wall",
    lists: capabilities.lists,
    wakes: capabilities.wakes === true,
    store: context.backend !== undefined,
  };
  return (oneCase.needs ?? []).filter((need) => !offers[need]);
}
