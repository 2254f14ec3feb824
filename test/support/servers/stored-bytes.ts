// How much of its storage limit a server has used, by its own statistics.
import { respCall } from "./resp-call.js";
import { textCall } from "./text-call.js";

const TIMEOUT_MS = 10_000;

export async function storedBytes({
  url,
  port,
}: {
  readonly url: string;
  readonly port: number;
}): Promise<number> {
  const call = { port, timeoutMs: TIMEOUT_MS };
  switch (new URL(url).protocol) {
    case "redis:":
      return Number(/^used_memory:(\d+)/m.exec(String(await respCall(call, ["INFO", "memory"])))?.[1]);
    case "etcd:": {
      const page = await fetch(`http://127.0.0.1:${port}/metrics`, {
        signal: AbortSignal.timeout(TIMEOUT_MS),
      });
      return Number(/^etcd_mvcc_db_total_size_in_bytes (.+)/m.exec(await page.text())?.[1]);
    }
    case "memcached:": {
      // An item takes a whole chunk of its size class.
      const slabs = await textCall({ ...call, end: "END\r\n" }, "stats slabs\r\n");
      const classes = [...slabs.matchAll(/chunk_size (\d+).*?used_chunks (\d+)/gs)];
      return classes.reduce((sum, [, bytes, chunks]) => sum + Number(bytes) * Number(chunks), 0);
    }
    default:
      throw new Error(`can't measure ${url}`);
  }
}
