/**
 * The auth token of one connection. etcd3 would log in on another channel, which ignores `grpcOptions` and is
 * never closed. It also doesn't renew a token that is outdated, and repeats a call for as long as etcd finds
 * its token invalid.
 */
import { messageOf } from "../../core/errors/errors.js";
import { optionsOf, type EtcdLike, type GrpcCall } from "./client.js";
import { isTokenOld } from "./faults.js";

/** etcd3 only recognizes this text after "etcdserver: ". */
const INVALID_TOKEN = "invalid auth token";

export class Login {
  readonly #theirs: EtcdLike;
  /**
   * It stays while it is being renewed. etcd would permanently refuse a call without a token, but one with an
   * old token is repeated.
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
    try {
      return await ask();
    } catch (error) {
      if (!isTokenOld(error) && !isTokenInvalid(error)) throw error;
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
        this.#latest = undefined;
        throw error;
      },
    ));
  }
}

function isTokenInvalid(error: unknown): boolean {
  return error !== null && messageOf(error).includes(INVALID_TOKEN);
}
