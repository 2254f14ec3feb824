/**
 * `npm run demo`: payments under a quorum of real servers, while a server dies and a holder freezes. It exits
 * with 1 unless the stale write is rejected and the balance is right. `--record` saves the events for the
 * README's picture.
 */
import { writeFileSync } from "node:fs";
import { constants } from "node:os";
import { parseArgs } from "node:util";
import { findServers, withStage } from "./demo/stage.mjs";

const OPENING_BALANCE = 100;
const PAYMENTS = { A: 5, B: 15, C: 10, D: 20 };

const { values } = parseArgs({ options: { record: { type: "boolean" } } });
if (!(await findServers())) process.exit(1);

const interrupt = new AbortController();
// Not `once`, because npm forwards a Ctrl-C that the terminal has also sent to us.
for (const name of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(name, () => interrupt.abort(name));

try {
  console.log(
    "\nStarting Redis, etcd and memcached as the quorum, and PostgreSQL as the protected database.",
  );
  await withStage({ balance: OPENING_BALANCE, signal: interrupt.signal }, play);
  console.log("\nAll servers have stopped. The worker is scripts/demo/payment-worker.mjs.");
} catch (error) {
  const { aborted, reason } = interrupt.signal;
  console.error(aborted ? "\nStopped. Nothing is left running." : `\nThe demo failed: ${error.message}`);
  process.exitCode = aborted ? 128 + constants.signals[reason] : 1;
}

async function play(stage) {
  const pay = async (name) => {
    const outcome = await stage.startWorker(name, PAYMENTS[name]).finish();
    if (outcome.event !== "wrote") throw new Error(`${name} could not pay: ${outcome.message}`);
  };

  console.log(
    `\n1. Two worker processes pay $${PAYMENTS.A} and $${PAYMENTS.B} from one account. They take turns.`,
  );
  await Promise.all([pay("A"), pay("B")]);

  console.log("\n2. Redis dies. etcd and memcached are still a majority.");
  await stage.killRedis();

  console.log(`\n3. C starts to pay $${PAYMENTS.C}, and freezes while it holds the lock.`);
  const frozen = stage.startWorker("C", PAYMENTS.C);
  await frozen.freezeBeforeWrite();

  console.log(`\n4. D waits for C's lock to expire, and pays $${PAYMENTS.D}.`);
  await pay("D");

  console.log("\n5. C resumes, and tries to write a balance that would erase D's payment.");
  frozen.resume();
  const { code } = await frozen.finish();
  if (code !== "STALE_TOKEN") throw new Error("the stale write was not rejected");

  console.log("\n6. C starts over, with a new token.");
  await pay("C");

  checkBalance(await stage.balance());
  if (values.record) {
    writeFileSync(
      new URL("demo/recording.json", import.meta.url),
      `${JSON.stringify(stage.events, null, 2)}\n`,
    );
  }
}

function checkBalance(balance) {
  const amounts = [OPENING_BALANCE, ...Object.values(PAYMENTS)];
  const expected = amounts.reduce((left, amount) => left - amount);
  if (balance !== expected) throw new Error(`the balance is $${balance} instead of $${expected}`);
  console.log(`\nThe balance in PostgreSQL is correct: $${amounts.join(" - $")} = $${balance}.`);
}
