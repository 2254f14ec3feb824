/** What identifies the data of a Redis server. `lua/includes/incarnation.lua` writes it as text. */
export interface DataSet {
  readonly runId: string;
  /** "none" on a server that reports no replication id. */
  readonly replicationId: string;
  readonly evictions: number;
}

/** Reads "RUN_ID.REPLICATION_ID.EVICTIONS". */
export function parseDataSet(text: string): DataSet {
  const [runId = "", replicationId = "", evictions] = text.split(".");
  return { runId, replicationId, evictions: Number(evictions) };
}

/** See `StoreState.origin`. */
export function originOfDataSet({ runId, replicationId }: DataSet): string {
  return `${runId}.${replicationId}`;
}
