/** Opens one connection to a Consul agent. */
import { Agent, request, type IncomingMessage } from "node:http";
import { Agent as SecureAgent, request as secureRequest } from "node:https";
import { text } from "node:stream/consumers";
import type { ConnectionOptions } from "node:tls";
import type { DialOptions } from "../connection/dialer.js";
import { abortedWith, agentOn, connectFaultOf } from "../connection/http-agent.js";
import type { Link } from "../connection/link.js";
import type { FetchLike } from "./options.js";

export interface ConnectionSettings {
  readonly name: string;
  readonly url: URL;
  readonly prefix: string;
  readonly token: string | undefined;
  readonly fetch: FetchLike | undefined;
  readonly tls: ConnectionOptions;
}

export interface Answer {
  readonly status: number;
  readonly date: string | null;
  readonly text: string;
}

/** Sends a GET, or a PUT if there is a body. */
export type Send = (path: string, body?: string) => Promise<Answer>;

export function dialOptions(settings: ConnectionSettings): DialOptions<Send> {
  return {
    name: settings.name,
    dial: (link) => dial(settings, link),
    faultOf: (error) => connectFaultOf(settings.name, error),
    // There is no client that could have one.
    connectTimeout: () => undefined,
    isInOrder: false,
  };
}

/** The first reply is a consistent read, which needs the leader like any request. Its status doesn't matter. */
async function dial(settings: ConnectionSettings, link: Link): Promise<Send> {
  const { url, prefix, token, fetch } = settings;
  const base = url.href.replace(/(?<!\/)\/+$/, "");
  const headers = token === undefined ? {} : { "X-Consul-Token": token };
  const transport = fetch === undefined ? throughAgent(settings, link) : throughFetch(fetch, link);
  const send: Send = (path, body) =>
    transport(
      base + path,
      body === undefined ? { method: "GET", headers } : { method: "PUT", headers, body },
    );

  await send(`/v1/kv/${prefix}/meta?consistent`);
  return send;
}

type Transport = (
  url: string,
  init: Omit<Parameters<FetchLike>[1], "redirect" | "signal">,
) => Promise<Answer>;

function throughAgent({ url: { protocol }, tls }: ConnectionSettings, link: Link): Transport {
  const isSecure = protocol === "https:";
  const agent = isSecure ? agentOn(link, SecureAgent, tls) : agentOn(link, Agent, {});
  return async (url, { method, headers, body }) => {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      (isSecure ? secureRequest : request)(url, { agent, method, headers }, resolve)
        .on("error", reject)
        .end(body);
    });
    return {
      status: response.statusCode ?? 0,
      date: response.headers.date ?? null,
      text: await text(response),
    };
  };
}

function throughFetch(fetch: FetchLike, link: Link): Transport {
  const abortable = abortedWith(link);
  return (url, init) =>
    abortable(async (signal) => {
      const response = await fetch(url, { ...init, redirect: "manual", signal });
      return { status: response.status, date: response.headers.get("date"), text: await response.text() };
    });
}
