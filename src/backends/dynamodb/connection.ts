/** Opens one connection to DynamoDB, with the settings and credentials of the user's client. */
import { Agent } from "node:http";
import { Agent as SecureAgent } from "node:https";
import type { DialOptions } from "../connection/dialer.js";
import { fieldOf } from "../shared/field-of.js";
import { abortedWith, agentOn, connectFaultOf } from "../connection/http-agent.js";
import type { Link } from "../connection/link.js";
import { STEP } from "../connection/sockets.js";
import { faultOf, ownView, type DynamoLike } from "./client.js";

export type Operation = "batchGetItem" | "putItem" | "scan" | "describeTimeToLive";

/** Rejects with the SDK's error. */
export type Send = (operation: Operation, input: object) => Promise<unknown>;

/** The settings of the SDK's `NodeHttpHandler`. */
interface HandlerSettings {
  readonly connectionTimeout?: number;
  readonly httpsAgent?: Agent;
  readonly httpAgent?: Agent;
  readonly httpAgentProvider?: () => Promise<Agent>;
}

/** `firstRead` is the input of a `batchGetItem`. */
export function dialOptions(template: DynamoLike, name: string, firstRead: object): DialOptions<Send> {
  const handler = fieldOf(template, "config", "requestHandler") as object;
  let settings: HandlerSettings | undefined;

  async function dial(link: Link): Promise<Send> {
    settings = (await fieldOf(handler, "configProvider")) as HandlerSettings | undefined;
    const client = ownView(template, (await handlerLike(handler, settings, link)) ?? handler);
    const abortable = abortedWith(link);
    const send: Send = (operation, input) =>
      abortable((abortSignal) => client[operation](input, { abortSignal }));

    // The SDK fetches its credentials before it opens a socket.
    link.sockets.step = () => (link.sockets.size === 0 ? STEP.login : STEP.query);
    await send("batchGetItem", firstRead).catch((error: unknown) => {
      // A refusal is a reply, too, and the request that follows will report it.
      const { code } = faultOf(name, error);
      if (code === "BACKEND_NOT_CONNECTED" || code === "BACKEND_DISCONNECTED") throw error;
    });
    return send;
  }

  return {
    name,
    dial,
    faultOf: (error) => connectFaultOf(name, error),
    connectTimeout: () => settings?.connectionTimeout,
    isInOrder: false,
  };
}

/** A handler whose sockets belong to `link`. Undefined if the user's has agents that we can't copy, such as a proxy's. */
async function handlerLike(
  handler: object,
  settings: HandlerSettings | undefined,
  link: Link,
): Promise<unknown> {
  const { httpsAgent, httpAgentProvider, httpAgent = await httpAgentProvider?.() } = settings ?? {};
  if (httpsAgent?.constructor !== SecureAgent || httpAgent?.constructor !== Agent) return undefined;

  const optionsOf = (agent: Agent): object => fieldOf(agent, "options") as object;
  const Handler = handler.constructor as new (options: object) => unknown;
  return new Handler({
    httpAgent: agentOn(link, Agent, optionsOf(httpAgent)),
    httpsAgent: agentOn(link, SecureAgent, optionsOf(httpsAgent)),
  });
}
