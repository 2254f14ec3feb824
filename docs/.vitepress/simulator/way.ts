/** Where a message is between its two ends. */
import { HOP_MS } from "./client.js";

export interface Travelling {
  readonly sentAtMs: number;
  readonly arrivalMs: number;
}

/** The maximum number of messages in flight. */
export const RECENT = 100;

/** `progress` runs from 0 to 1. A delayed message waits at the midpoint. */
export function wayOf(
  { sentAtMs, arrivalMs }: Travelling,
  nowMs: number,
): { readonly isOnItsWay: boolean; readonly isMoving: boolean; readonly progress: number } {
  const isOnItsWay = nowMs >= sentAtMs && nowMs < arrivalMs;
  const hopMs = Math.min(HOP_MS[1], arrivalMs - sentAtMs);
  const fromStart = (nowMs - sentAtMs) / hopMs;
  const toEnd = 1 - (arrivalMs - nowMs) / hopMs;
  return {
    isOnItsWay,
    isMoving: isOnItsWay && (fromStart < 0.5 || toEnd > 0.5),
    progress: Math.max(Math.min(fromStart, 0.5), toEnd),
  };
}
