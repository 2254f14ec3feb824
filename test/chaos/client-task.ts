/** The messages to a client process: its task, and orders on its socket. */

/** Planted bugs, to prove that the verdict sees them. */
export const PLANTS = {
  minority: "every client locks on one backend only, and not all on the same one",
  "deaf-guard": "the resources take every write",
  "restart-guard-off": "backends that lost their data vote immediately",
  "late-signal": "losses are noticed 300 ms late",
} as const;

export type Plant = keyof typeof PLANTS;

/** All that a client needs; it is JSON. */
export interface ClientTask {
  readonly name: string;
  readonly index: number;
  readonly seed: number;
  /** Where it writes its history. */
  readonly history: string;
  /** The port of its orders. */
  readonly control: number;
  /** One proxy for each backend. */
  readonly links: readonly { readonly kind: string; readonly name: string; readonly port: number }[];
  /** It begins with this many of the backends; undefined for all. */
  readonly named: number | undefined;
  readonly locker: {
    readonly listId?: string;
    readonly quorum?: number;
    readonly maxValidityMs: number;
    readonly clockSkewMs?: number;
    readonly maxRetryDelayMs?: number;
  };
  readonly keys: readonly string[];
  readonly ttlMs: { readonly min: number; readonly max: number };
  /** The longest pause after each write under a lease. */
  readonly holdMs: number;
  /** The longest pause between two leases of a worker. */
  readonly idleMs: number;
  /** The longest wait for a lock. */
  readonly waitMs: number;
  readonly resources: { readonly postgresUrl: string; readonly redisPort: number };
  readonly plant: Plant | undefined;
}

/** A line to a running client. */
export type ClientOrders =
  | { readonly wallOffsetMs: number }
  | { readonly named: number }
  | { readonly stop: true };
