/**
 * How many records a server examines for each key that a page of `list` can hold. Most records are those of
 * released locks, which the server skips. Without any limit, a single request would scan millions of them,
 * and time out.
 */
export const SCANNED_PER_LISTED_KEY = 10;
