/** Conformance: clients with other settings are rejected, because their quarantines may be too short. */
import { checkRejects, checkSame } from "./check.js";
import { casesOf, type ConformanceCase } from "./case.js";
import { ALICE, answer, BOB, casesOnStage, stageOn, stageWith } from "./stage.js";

export const metadataCases: readonly ConformanceCase[] = [
  ...casesOnStage([], {
    async "a client with another maxValidityMs is rejected, even for a peek, and nothing is granted"(
      stage,
      context,
    ) {
      const { maxValidityMs } = context.deployment;
      for (const other of [maxValidityMs + 1, maxValidityMs - 1]) {
        const foreign = stageWith(context, await context.open({ maxValidityMs: other }), stage.key);
        const { session } = foreign;
        await checkRejects("an acquire", "BACKEND_METADATA_MISMATCH", foreign.acquire(BOB));
        const heal = foreign.extend(BOB, { token: context.proposal(), mayHeal: true });
        await checkRejects("an extend that may heal", "BACKEND_METADATA_MISMATCH", heal);
        await checkRejects("a request for the status", "BACKEND_METADATA_MISMATCH", session.status());
        await checkRejects("a peek", "BACKEND_METADATA_MISMATCH", session.peek());
      }
      await stage.shows({ owner: undefined, counter: 0n });
      await stage.grant(ALICE);
    },
    async "clients may differ in clock skew, quarantine, retention, restart guard and list of backends"(
      stage,
      context,
    ) {
      const { quarantineMs, tokenRetentionMs, clockSkewMs } = context.deployment;
      await stage.grant(ALICE);
      const session = await context.open({
        quarantineMs: quarantineMs + 1,
        tokenRetentionMs: tokenRetentionMs + 1,
        clockSkewMs: clockSkewMs + 1,
        restartGuard: "strict",
        backends: context.deployment.backends + 1,
        quorum: context.deployment.quorum + 1,
      });
      const other = stageWith(context, session, stage.key);
      checkSame("the reply", (await other.acquire(BOB)).kind, "held");
    },
  }),
  ...casesOf(["restart-lost"], {
    async "the first client determines the settings of an empty backend"(context) {
      await context.restart?.lost?.();
      const stage = await stageOn(context);
      const foreign = await context.open({ maxValidityMs: context.deployment.maxValidityMs + 1 });
      await checkRejects("a request for the status", "BACKEND_METADATA_MISMATCH", foreign.status());
      checkSame("the status for the first", (await stage.session.status()).kind, "in-service");
    },
    async "a peek reports an empty backend as unused, and doesn't determine its settings"(context) {
      await context.restart?.lost?.();
      const foreign = await context.open({ maxValidityMs: context.deployment.maxValidityMs + 1 });
      const key = context.freshKey();
      for (let peeks = 0; peeks < 2; peeks++) {
        const peek = await answer(context, () => foreign.peek());
        checkSame("the peek", peek.kind, "unused");
        const { lock, counter } = await foreign.inspect(key);
        checkSame("the record", { lock, counter }, { lock: undefined, counter: 0n });
        await foreign.checkHealth();
        if (context.capabilities.lists) {
          const { keys } = await foreign.list({ prefix: key, cursor: undefined, pageSize: 10 });
          checkSame("the list", keys, []);
        }
      }
      await (await stageOn(context)).grant(ALICE);
    },
  }),
  ...casesOnStage([], {
    async "a peek reports the same status and identity as a status request"({ session }) {
      checkSame("the peek", await session.peek(), await session.status());
      const { identity } = await session.quarantine();
      const peek = await session.peek();
      checkSame("the peek during a quarantine", peek.kind, "quarantined");
      checkSame("who answers", "identity" in peek && peek.identity, identity);
      await session.endQuarantine(identity.incarnation);
    },
    async "a manual quarantine replaces the settings of other clients, which are rejected from then on"(
      stage,
      context,
    ) {
      const fence = await stage.grant(ALICE);
      const other = await context.open({ maxValidityMs: context.deployment.maxValidityMs + 1 });
      await other.quarantine();
      checkSame("the status", (await other.status()).kind, "quarantined");
      await checkRejects("a request of the others", "BACKEND_METADATA_MISMATCH", stage.session.status());
      const { identity } = await stage.session.quarantine();
      await checkRejects("a request of the first", "BACKEND_METADATA_MISMATCH", other.status());
      checkSame("the status", (await stage.session.status()).kind, "quarantined");
      await stage.shows({ fence });
      await stage.session.endQuarantine(identity.incarnation);
    },
  }),
];
