// Uses the dashboard over HTTP, without a browser.
import { once } from "node:events";
import { request, type IncomingHttpHeaders, type IncomingMessage } from "node:http";
import { text } from "node:stream/consumers";
import { expect } from "vitest";
import { waitUntil } from "./servers/wait-until.js";

type Headers = Readonly<Record<string, string>>;

export const FORM: Headers = { "content-type": "application/x-www-form-urlencoded" };
/** What a browser sends with one of the page's own forms. */
export const OWN_FORM: Headers = { ...FORM, "sec-fetch-site": "same-origin" };

/** Unlike `fetch`, this can send any Host or Origin. */
export async function send(
  url: URL,
  method = "GET",
  headers: Headers = {},
  body = "",
): Promise<{ status: number | undefined; headers: IncomingHttpHeaders; body: string }> {
  const sent = request(url, { method, headers, agent: false }).end(body);
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  return { status: response.statusCode, headers: response.headers, body: await text(response) };
}

export function urlWith(url: URL, parameters: Record<string, string>): URL {
  const changed = new URL(url);
  for (const [name, value] of Object.entries(parameters)) changed.searchParams.set(name, value);
  return changed;
}

/** Resolves to the page once it has this text. */
export async function pageWith(url: URL, wanted: string, headers: Headers = {}): Promise<string> {
  let page = "";
  await waitUntil(
    { what: wanted, timeoutMs: 30_000, detail: () => page.replace(/^[^]*<main>/, "") },
    async () => {
      page = (await send(url, "GET", headers)).body;
      return page.includes(wanted);
    },
  );
  return page;
}

export function formIn(page: string, action: "run" | "pause" | "resume", base: URL): URL {
  const [, target = ""] =
    new RegExp(`action="([^"]*action=${action}[^"]*)"`).exec(page) ?? expect.fail(`no form to ${action}`);
  return new URL(target.replaceAll("&#38;", "&"), base);
}
