/** Opens one connection to a Consul agent. */
import { Agent, request, type IncomingMessage } from "node:http";
import { Agent as SecureAgent, request as secureRequest } from "node:https";
import { text } from "node:stream/consumers";
import type { ConnectionOptions } from "node:tls";
import type { DialOptions } from "../connection/kept-connection.js";
import { agentOn, connectFaultOf } from "../connection/http-agent.js";
import type { Link } from "../connection/link.js";

export interface ConnectionSettings {
  readonly name: string;
  readonly url: URL;
  readonly prefix: string;
  readonly token: () => string | undefined;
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

/**
 * The first reply is a consistent read, which needs the leader like any request. Its status doesn't matter.
 */
async function dial(settings: ConnectionSettings, link: Link): Promise<Send> {
  const { url, prefix, tls } = settings;
  const base = url.href.replace(/(?<!\/)\/+$/, "");
  let token = settings.token();
  const isSecure = url.protocol === "https:";
  const agent = isSecure ? agentOn(link, SecureAgent, tls) : agentOn(link, Agent, {});

  const send: Send = async (path, body) => {
    const headers = token === undefined ? {} : { "X-Consul-Token": token };
    const options = { agent, method: body === undefined ? "GET" : "PUT", headers };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      (isSecure ? secureRequest : request)(base + path, options, resolve)
        .on("error", reject)
        .end(body);
    });
    // Consul checks the token of every request, so a rotation doesn't wait for a new connection.
    if (response.statusCode === 401 || response.statusCode === 403) token = settings.token();
    return {
      status: response.statusCode ?? 0,
      date: response.headers.date ?? null,
      text: await text(response),
    };
  };

  await send(`/v1/kv/${prefix}/meta?consistent`);
  return send;
}
