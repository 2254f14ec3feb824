/** What the adapter uses of etcd3 and gRPC beyond their documented API. See docs/internals/adapters.md. */
import { AsyncLocalStorage } from "node:async_hooks";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import { BackendError } from "../../core/errors/errors.js";
import { requireMembers } from "../../core/errors/private-members.js";
import { realTime } from "../../core/runtime/real-time.js";
import { NEW_SOCKETS } from "../connection/sockets.js";
import type { EtcdLike, GrpcCall } from "./client.js";

export interface Channel {
  getConnectivityState(tryToConnect: boolean): number;
  /** Calls `onChange` once, when the channel leaves `state`. */
  watchConnectivityState(state: number, deadline: number, onChange: () => void): void;
  close(): void;
}

const NOT_SENT = new Error("this call only serves to create a channel");

const IDLE = 0;
const CONNECTING = 1;
/** The TLS and HTTP/2 handshakes are done. */
export const READY = 2;

/** Throws `MISSING_PACKAGE`. Without `options`, for example, our own clients would lock on 127.0.0.1:2379. */
export function checkPrivateMembers(client: EtcdLike): void {
  requireMembers("etcd3", client, { options: "object" });
}

export function optionsOf(client: EtcdLike): {
  readonly auth?: { readonly username: string; readonly password: string };
  readonly hosts?: unknown;
  readonly credentials?: unknown;
  readonly dialTimeout?: unknown;
  readonly grpcOptions?: object;
} {
  return Reflect.get(client, "options") as object;
}

/**
 * A new, unconnected client for one member, with settings that are safe for locking.
 *
 * - `faultHandling`: no call is retried. By default etcd3 retries three times, and after three failures it
 *   sends nothing for five seconds.
 * - `defaultCallOptions`: no call has a deadline, because `connection/link.ts` decides when to give up.
 * - `auth`: see `login.ts`.
 * - `grpc.enable_http_proxy`: gRPC would also follow `http_proxy` and `https_proxy`. Those are set for
 *   traffic to the internet, and no other backend follows them.
 */
export function safeDuplicate(client: EtcdLike, host: string, grpcOptions: object): EtcdLike {
  const options = optionsOf(client);
  const Client = client.constructor as new (options: object) => EtcdLike;
  return new Client({
    ...options,
    hosts: host,
    auth: undefined,
    faultHandling: { host: () => NO_POLICY, global: NO_POLICY },
    defaultCallOptions: undefined,
    grpcOptions: {
      "grpc.enable_http_proxy": process.env["grpc_proxy"] ? 1 : 0,
      ...options.grpcOptions,
      // A new channel must not inherit the previous channel's dead connection.
      "grpc.use_local_subchannel_pool": 1,
      "grpc.enable_retries": 0,
      // This lookup of a TXT record would outlive the channel.
      "grpc.service_config_disable_resolution": 1,
      ...grpcOptions,
    },
  });
}

/**
 * In the shape of a policy from the package cockatiel. It must be async: etcd3 only handles rejections, so a
 * synchronous exception would crash the process.
 */
const NO_POLICY = { execute: async <T>(run: () => PromiseLike<T>): Promise<T> => run() };

/**
 * gRPC is a dependency of etcd3, so we can't import it. But it shows us the channel of a call, which we never
 * send.
 */
export function newChannel(theirs: EtcdLike, host: string): Promise<Channel> {
  return new Promise((resolve, reject) => {
    const callInvocationTransformer = ({ channel }: GrpcCall): never => {
      resolve(channel as Channel);
      throw NOT_SENT;
    };
    safeDuplicate(theirs, host, { callInvocationTransformer }).maintenance.status().catch(reject);
  });
}

/**
 * etcd3 before 1.1.1 accepts versions of gRPC that crash the process when a connected channel is closed. The
 * method came with 1.4.
 */
export function rejectOldGrpc(channel: Channel, backend: string): void {
  if ("getChannelzRef" in channel) return;
  const detail = "its etcd3 client uses a version of @grpc/grpc-js before 1.4";
  const remedy = "install etcd3 1.1.1 or later, or run npm update @grpc/grpc-js";
  throw new BackendError("BACKEND_UNSUPPORTED", { backend, detail, remedy });
}

/** etcd3 closes its channels after many kinds of error, and whenever a stream is cancelled. */
export function withoutClose(channel: Channel): object {
  return new Proxy(channel, {
    get(_, name) {
      const member: unknown = name === "close" ? () => undefined : Reflect.get(channel, name);
      return typeof member === "function" ? member.bind(channel) : member;
    },
  });
}

/**
 * Connects the channel, and reports the sockets that gRPC opens for it. gRPC neither resets a connection nor
 * sends TCP keepalives. Without the reset, an acquire that was abandoned during a partition would arrive
 * afterwards, and block its key for a whole TTL.
 *
 * Node announces the sockets of the whole process, so the async context tells which are the channel's. No
 * call is made in that context, so it runs none of the application's interceptors.
 */
export function connect(channel: Channel, onSocket: (socket: Socket) => void): Promise<void> {
  const connecting = new AsyncLocalStorage<true>();
  const listener = (message: unknown): void => {
    // A socket is announced just before it starts to connect.
    if (connecting.getStore())
      realTime.nextTick(() => onSocket((message as { readonly socket: Socket }).socket));
  };

  const listenWhileConnecting = (onSettled: () => void): void => {
    const state = channel.getConnectivityState(false);
    // During a slow lookup, the channel falls back to being idle.
    if (state === CONNECTING || state === IDLE) {
      return channel.watchConnectivityState(state, Infinity, () => listenWhileConnecting(onSettled));
    }
    unsubscribe(NEW_SOCKETS, listener);
    // Before Node 24, an enabled AsyncLocalStorage slows down every promise in the process.
    connecting.disable();
    onSettled();
  };

  subscribe(NEW_SOCKETS, listener);
  connecting.run(true, () => channel.getConnectivityState(true));
  return new Promise(listenWhileConnecting);
}
