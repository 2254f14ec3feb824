/** What the HTTP servers of `serve` and `dashboard` have in common. */

/** The Host values that no web page can have as its own name, unless it is served from this host. */
export const LOCAL_NAME: RegExp = /^(localhost|127(\.\d+){3}|\[::1\])(:\d+)?$/i;
