/** What the settings of the user's etcd3 client say about its cluster. */
import { fieldOf } from "../shared/field-of.js";
import { serverAt, type ServerNode } from "../../core/store/address.js";
import type { EtcdLike, GrpcCall } from "./client.js";
import { optionsOf } from "./internals.js";

/** The members' addresses, as the user wrote them. */
export function hostsOf(client: EtcdLike): readonly string[] {
  return [optionsOf(client).hosts ?? "127.0.0.1:2379"].flat().map(String);
}

/** The cluster, for the backend's address. */
export function serverOf(client: EtcdLike): string {
  const servername = fieldOf(optionsOf(client).grpcOptions, "grpc.ssl_target_name_override");
  return serverAt(...hostsOf(client).map((text) => ({ ...nodeOf(text), servername })));
}

/** Parses one of {@link hostsOf}. */
export function nodeOf(text: string): ServerNode {
  const address = text.replace(/^https?:\/\/|\/$/g, "");
  // gRPC uses port 443 unless one is given.
  const [, host = address, port = 443] = /^(.*):(\d+)$/.exec(address) ?? [];
  return { host, port: Number(port) };
}

export function usesTls(client: EtcdLike): boolean {
  return (
    optionsOf(client).credentials !== undefined || hostsOf(client).some((host) => host.startsWith("https:"))
  );
}

/** In milliseconds. etcd3 documents this option, although it doesn't use it. */
export function dialTimeoutOf(client: EtcdLike): unknown {
  return optionsOf(client).dialTimeout;
}

export function nameOf(client: EtcdLike): string {
  const { hosts } = optionsOf(client);
  const names = (Array.isArray(hosts) ? hosts : [hosts ?? []]).flat().map(String);
  return names.length === 0 ? "etcd" : names.map((host) => host.replace(/^https?:\/\//, "")).join(",");
}

/** Passes a call through the user's own `callInvocationTransformer`, if there is one. */
export function transformedByUser(client: EtcdLike, call: GrpcCall): GrpcCall {
  const transform = fieldOf(optionsOf(client).grpcOptions, "callInvocationTransformer");
  return typeof transform === "function" ? (transform(call) as GrpcCall) : call;
}
