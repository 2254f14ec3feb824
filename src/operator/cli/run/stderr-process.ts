/** Copies its input to the stderr of quorum-lock, which is its descriptor 3. See `queue-stderr.ts`. */
import { text } from "node:stream/consumers";
import { writeLines } from "./write-lines.js";

const STDERR = 3;
const AFTER_NEWLINE = /(?<=\n)/;

void text(process.stdin).then((lines) => writeLines(STDERR, lines.split(AFTER_NEWLINE)));
