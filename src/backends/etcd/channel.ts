/**
 * Makes an `Etcd3` client use a single gRPC channel, on a socket of ours.
 *
 * gRPC can't cancel a TCP handshake, so a closed channel would keep the process alive for two minutes. It can't reset a
 * connection or share a lookup either. Neither etcd3 nor gRPC has an option for any of this, so this file uses their
 * internals. If gRPC's change, it opens its own sockets again, and locking still works.
 */
import type { Socket, TcpNetConnectOpts } from "node:net";
import { fieldOf } from "../shared/field-of.js";
import type { Link } from "../connection/link.js";
import { reaches } from "../connection/sockets.js";
import type { EtcdLike } from "./client.js";

/** etcd3's handle for one member. */
interface Host {
  readonly channelOptions: Record<string, unknown>;
  getServiceClient(name: "KV" | "Auth"): ServiceClient;
  resetAllServices(): void;
}

interface ServiceClient {
  getChannel(): Channel;
  authenticate(login: object, done: (error: unknown, reply: { readonly token: string }) => void): void;
}

interface Channel {
  /** 2 means that the TLS and HTTP/2 handshakes are done. */
  getConnectivityState(tryToConnect: false): number;
  close(): void;
}

export interface OwnChannel {
  isReady(): boolean;
  /** The socket of the channel, once it is being opened. */
  socket(): Socket | undefined;
}

const READY = 2;

/** `client` must be new, and have exactly one host. */
export function takeOverChannel(client: EtcdLike, link: Link): OwnChannel {
  const [host] = fieldOf(client, "pool", "hosts") as [Host];
  const channel = host.getServiceClient("KV").getChannel();
  // By default, each service has a connection of its own, and etcd3 closes all of them after many kinds of error.
  host.channelOptions["channelOverride"] = channel;
  host.resetAllServices = () => undefined;
  link.onClose(() => channel.close());
  logInOnChannel(client, host);

  let socket: Socket | undefined;
  const internals = fieldOf(channel, "internalChannel");
  leaveLookupToSocket(internals);
  openSocketsWith(internals, (target) => reaches((socket = link.sockets.open(target)), "connect"));
  return { isReady: () => channel.getConnectivityState(false) === READY, socket: () => socket };
}

/** etcd3 would log in on yet another channel, which it never closes. */
function logInOnChannel(client: EtcdLike, host: Host): void {
  const logIn = (_address: string, name: string, password: string): Promise<string> =>
    new Promise((resolve, reject) => {
      host.getServiceClient("Auth").authenticate({ name, password }, (error, reply) => {
        if (error) reject(error);
        else resolve(reply.token);
      });
    });
  Reflect.set(Object(fieldOf(client, "pool", "authenticator")), "getCredentialsFromHost", logIn);
}

/** The name is passed on as if it were an address. */
function leaveLookupToSocket(internals: unknown): void {
  const resolver: object = Object(fieldOf(internals, "resolvingLoadBalancer", "innerResolver"));
  Reflect.set(resolver, "lookup", async (host: string) => [
    { host, port: Number(fieldOf(resolver, "port")) },
  ]);
}

function openSocketsWith(internals: unknown, connect: (target: TcpNetConnectOpts) => Promise<Socket>): void {
  // gRPC knows how to reach a server through an HTTP proxy, and we don't.
  if (fieldOf(internals, "options", "grpc.http_connect_target") !== undefined) return;

  // The pool belongs to this channel alone; see `grpc.use_local_subchannel_pool`.
  const pool: object = Object(fieldOf(internals, "subchannelPool"));
  const create = fieldOf(pool, "getOrCreateSubchannel") as (...args: readonly unknown[]) => unknown;
  Reflect.set(pool, "getOrCreateSubchannel", (...args: readonly unknown[]) => {
    const subchannel = create.apply(pool, [...args]);
    Reflect.set(Object(fieldOf(subchannel, "connector")), "tcpConnect", connect);
    return subchannel;
  });
}
