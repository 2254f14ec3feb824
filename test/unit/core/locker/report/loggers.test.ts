/** The log says what has happened, whatever the logger. */
import { Console } from "node:console";
import { Writable } from "node:stream";
import { pino } from "pino";
import { expect, test } from "vitest";
import winston, { createLogger, format, transports } from "winston";
import type { Logger } from "../../../../../src/core/options/locker.js";
import { startedStage } from "../stage.js";

const winstonTo = (stream: Writable, how = format.json()) =>
  createLogger({ format: how, transports: [new transports.Stream({ stream })] });

function textFirst(write: (text: string) => void): Logger {
  return { debug: () => undefined, info: write, warn: write, error: write } as never;
}

test.for<[string, (stream: Writable) => Logger]>([
  ["pino", (stream) => pino(stream)],
  ["console", (stream) => new Console(stream)],
  ["winston with JSON", winstonTo],
  ["winston with plain text", (stream) => winstonTo(stream, format.combine(format.splat(), format.simple()))],
  [
    "winston's default logger",
    (stream) => (winston.configure({ transports: [new transports.Stream({ stream })] }), winston),
  ],
  ["a child of winston", (stream) => winstonTo(stream).child({ part: "locks" })],
  ["a logger that takes the text first", (stream) => textFirst((text) => stream.write(`[locks] ${text}`))],
])("%s reports a lost lock once, in words", async ([, open]) => {
  let log = "";
  const stream = new Writable({ write: (chunk, _, done) => ((log += String(chunk)), done()) });
  const { stage, locker, links } = await startedStage({ logger: open(stream) });
  await stage.wait(locker.acquire("invoice:%s"));
  for (const link of links) link.kill();
  await stage.time.advance(60_000);

  expect(log.match(/lease lost on \\?"invoice:%s/g)).toHaveLength(1);
  expect(log).not.toContain("[object Object]");
});
