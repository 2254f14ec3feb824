/** Serves the built site as its host does: in its folder, compressed, and `/page` is the file `page.html`. */
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { extname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import manifest from "../../../package.json" with { type: "json" };

export const SITE: string = fileURLToPath(new URL("../../../docs/.vitepress/dist/", import.meta.url));
/** The folder on the host, such as `/quorum-lock/`. */
export const BASE: string = new URL(manifest.homepage).pathname;

const TYPES: Readonly<Record<string, string>> = {
  ".css": "text/css",
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript",
  ".svg": "image/svg+xml",
};

/** `url` has no slash at its end. */
export async function serveSite(): Promise<{ url: string; close: () => void }> {
  const server = createServer(async (request, response) => {
    const { pathname } = new URL(request.url ?? "/", "http://localhost");
    const path = join(SITE, decodeURIComponent(fileOf(pathname.slice(BASE.length))));
    const body = pathname.startsWith(BASE) ? await readFile(path).catch(() => undefined) : undefined;
    if (body === undefined) return response.writeHead(404).end();
    const type = TYPES[extname(path)] ?? "text/plain; charset=utf-8";
    const headers = { "content-type": type, "content-encoding": "gzip", "cache-control": "max-age=600" };
    response.writeHead(200, headers).end(gzipSync(body));
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  return {
    url: `http://127.0.0.1:${port}${BASE.slice(0, -1)}`,
    close() {
      server.close();
      server.closeAllConnections();
    },
  };
}

function fileOf(path: string): string {
  if (path === "" || path.endsWith("/")) return `${path}index.html`;
  return extname(path) === "" ? `${path}.html` : path;
}
