/** The adapter's public types. They must compile without Node's. */

/** Options for `consul`. */
export interface ConsulBackendOptions {
  /** The name in messages and logs. Default: "consul:", then host and port. */
  readonly name?: string | undefined;
  /** The ACL token, sent as `X-Consul-Token`. It never appears in messages. */
  readonly token?: string | undefined;
  /** The prefix of all keys, as in `prefix/keys/…`. Letters, digits, `_`, `-` and `:`. Default "quorum-lock". */
  readonly prefix?: string | undefined;
  /**
   * Sends the requests, for client certificates or proxies. It must not retry them. By default, the backend opens its
   * own connections. It can't reset those of a custom function, or tell which step of connecting is slow.
   */
  readonly fetch?: FetchLike | undefined;
}

/** The part of `fetch` that the adapter uses. */
export type FetchLike = (
  url: string,
  init: {
    readonly method: "GET" | "PUT";
    readonly headers: Readonly<Record<string, string>>;
    readonly body?: string;
    readonly redirect: "manual";
    readonly signal: AbortSignal;
  },
) => Promise<{
  readonly status: number;
  readonly headers: { get(name: string): string | null };
  text(): Promise<string>;
}>;
