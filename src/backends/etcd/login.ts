/**
 * The auth token of one connection. etcd3 would log in on another channel, which ignores `grpcOptions` and is
 * never closed. It also doesn't renew a token that is outdated, and repeats a call for as long as etcd finds
 * its token invalid.
 */
import { messageOf } from "../../core/errors/errors.js";
import type { EtcdLike, GrpcCall } from "./client.js";
import { isTokenOld } from "./faults.js";
import { optionsOf } from "./internals.js";

/** etcd3 only recognizes this text after "etcdserver: ". */
const INVALID_TOKEN = "invalid auth token";
/** The second reply is for a client whose certificate names a user without permissions. */
const ANONYMOUS_REFUSED = /user name is empty|permission denied/;

export class Login {
  readonly #theirs: EtcdLike;
  /**
   * Undefined while authentication is off. It stays while it is being renewed, because a call with an old
   * token is repeated.
   */
  #token: string | undefined;
  /** The latest login, unless it has failed or its token was refused. */
  #latest: Promise<void> | undefined;

  constructor(theirs: EtcdLike) {
    this.#theirs = theirs;
  }

  /** Adds the token to a call, and keeps etcd3 from repeating that call. */
  authorize(call: GrpcCall): GrpcCall {
    const { metadata, methodDefinition, callback } = call;
    // etcd may refuse even a login that carries an expired token.
    if (this.#token === undefined || methodDefinition.path.endsWith("/Authenticate")) return call;

    metadata.set("token", this.#token);
    if (callback === undefined) return call;
    return {
      ...call,
      callback: (error, reply) => callback(isTokenInvalid(error) ? new Error(INVALID_TOKEN) : error, reply),
    };
  }

  /**
   * Runs `ask` with a token. If etcd refuses that token, it has changed nothing, so `ask` runs once more with
   * a new one.
   */
  async run<T>(client: EtcdLike, ask: () => Promise<T>): Promise<T> {
    if (optionsOf(this.#theirs).auth === undefined) return ask();

    const used = this.#logIn(client);
    await used;
    const isAnonymous = this.#token === undefined;
    try {
      return await ask();
    } catch (error) {
      const needsLogin = isAnonymous && ANONYMOUS_REFUSED.test(messageOf(error));
      if (!needsLogin && !isTokenOld(error) && !isTokenInvalid(error)) throw error;
      // Another call may have renewed the token in the meantime.
      if (this.#latest === used) this.#latest = undefined;
      await this.#logIn(client);
      return ask();
    }
  }

  #logIn(client: EtcdLike): Promise<void> {
    if (this.#latest !== undefined) return this.#latest;

    // The password is read for each login, because the application may rotate it.
    const { username: name, password } = optionsOf(this.#theirs).auth ?? {};
    return (this.#latest = client.auth.authenticate({ name, password }).then(
      ({ token }) => void (this.#token = token),
      (error: unknown) => {
        // Clients get their passwords before `etcdctl auth enable`, and need no token until then.
        if (messageOf(error).includes("authentication is not enabled")) return void (this.#token = undefined);
        this.#latest = undefined;
        throw error;
      },
    ));
  }
}

function isTokenInvalid(error: unknown): boolean {
  return error !== null && messageOf(error).includes(INVALID_TOKEN);
}
