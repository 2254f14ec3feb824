/**
 * The idle time before a TCP keepalive is sent. Load balancers and firewalls silently drop a connection that has
 * been idle for a few minutes, and the next request on it would never get a response.
 */
export const KEEP_ALIVE_MS = 15_000;
