/** Conformance: a backend only votes for clients that have its membership. */
import { membershipOf, toStored } from "../../core/protocol/membership.js";
import type { Deployment } from "../../core/store/backend.js";
import { checkRejects, checkSame } from "./check.js";
import { casesOf, type ConformanceCase } from "./case.js";
import {
  ALICE,
  answer,
  blankBackend,
  BOB,
  casesOnStage,
  putInService,
  setUpBackend,
  stageWith,
} from "./stage.js";

const MISMATCH = "BACKEND_METADATA_MISMATCH";

export const metadataCases: readonly ConformanceCase[] = [
  ...casesOnStage([], {
    async "a client with other backends or other settings is rejected, even for a peek, and nothing is granted"(
      stage,
      context,
    ) {
      const { maxValidityMs, list } = context.deployment;
      const others: readonly Partial<Deployment>[] = [
        { maxValidityMs: maxValidityMs + 1 },
        { list: { ...list, id: "other" } },
        { list: { ...list, quorum: list.quorum + 1 } },
      ];
      for (const other of others) {
        const foreign = stageWith(context, await context.open(other), stage.key);
        const { session } = foreign;
        await checkRejects("an acquire", MISMATCH, foreign.acquire(BOB));
        const heal = foreign.extend(BOB, { token: context.proposal(), mayHeal: true });
        await checkRejects("an extend that may heal", MISMATCH, heal);
        await checkRejects("a request for the status", MISMATCH, session.status());
        await checkRejects("a peek", MISMATCH, session.peek());
        await checkRejects("a peek at a key", MISMATCH, session.peekAtKeys([stage.key]));
        await checkRejects("a manual quarantine", MISMATCH, session.quarantine());
      }
      await stage.shows({ owner: undefined, counter: 0n });
      await stage.grant(ALICE);
    },
    async "clients may differ in clock skew, quarantine and retention"(stage, context) {
      const { quarantineMs, tokenRetentionMs, clockSkewMs } = context.deployment;
      await stage.grant(ALICE);
      const session = await context.open({
        quarantineMs: quarantineMs + 1,
        tokenRetentionMs: tokenRetentionMs + 1,
        clockSkewMs: clockSkewMs + 1,
      });
      const other = stageWith(context, session, stage.key);
      checkSame("the reply", (await other.acquire(BOB)).kind, "held");
    },
    async "a peek reports the same status and identity as a status request"({ session }, context) {
      checkSame("the peek", await session.peek(), await session.status());
      await session.quarantine();
      const peek = await session.peek();
      checkSame("the peek during a quarantine", peek.kind, "quarantined");
      checkSame("who answers", peek.identity, (await session.status()).identity);
      await putInService(context, session);
    },
    async "a read-only read of a key shows the metadata record too"(stage, context) {
      const { session, key } = stage;
      await stage.grant(ALICE);
      const { records, ...status } = await session.peekAtKeys([key]);
      checkSame("the owner", records[0]?.lock?.owner, ALICE);
      checkSame("the status", status, await session.status());

      await session.quarantine();
      checkSame("the status during a quarantine", (await session.peekAtKeys([key])).kind, "quarantined");
      await putInService(context, session);
    },
    async "a change of servers takes effect in every open session, and keeps the locks"(stage, context) {
      const token = await stage.grant(ALICE);
      const deployment = { ...context.deployment, list: LARGEST_MEMBERSHIP };
      const other = await context.open(deployment);
      await setUpBackend({ deployment }, other, { skipsQuarantine: false });
      const { kind, identity } = await other.status();
      checkSame(
        "the status",
        [kind, identity.membership],
        ["quarantined", toStored(membershipOf(deployment))],
      );
      await checkRejects("the old holder's extend", MISMATCH, stage.extend(ALICE, { token }));
      await checkRejects(
        "an acquire with the old backends",
        MISMATCH,
        stageWith(context, stage.session).acquire(BOB),
      );

      await setUpBackend(context, stage.session, { skipsQuarantine: true });
      await checkRejects("a request with the other backends", MISMATCH, other.status());
      await stage.shows({ owner: ALICE });
    },
  }),
  ...casesOf(["restart-lost"], {
    async "a backend without lock data grants nothing, and its first reader doesn't set it up"(context) {
      const { maxValidityMs } = context.deployment;
      const { session: foreign } = await blankBackend(context, { maxValidityMs: maxValidityMs + 1 });
      const stage = stageWith(context, await context.open());
      checkSame("the reply to an acquire", (await stage.acquire(ALICE)).kind, "blank");
      await stage.shows({ owner: undefined, counter: 0n });

      await putInService(context, stage.session);
      await checkRejects("a request for the status", MISMATCH, foreign.status());
    },
    async "a peek reports that an empty backend has no lock data, and writes nothing"(context) {
      await context.restart?.lost?.();
      const session = await context.open();
      const key = context.freshKey();
      for (let peeks = 0; peeks < 2; peeks++) {
        const { kind, identity } = await answer(context, () => session.peek());
        checkSame("the peek", [kind, identity], ["blank", undefined]);
        checkSame(
          "the stored configuration",
          (await session.readMembership({ readOnly: true })).membership,
          undefined,
        );
        const { lock, counter } = await session.inspect(key);
        checkSame("the record", { lock, counter }, { lock: undefined, counter: 0n });
        await session.checkHealth();
        if (context.capabilities.lists) {
          const { keys } = await session.list({ prefix: key, cursor: undefined, pageSize: 10 });
          checkSame("the list", keys, []);
        }
      }
    },
  }),
];

/** The most backends that a locker accepts, with the longest addresses that a membership can have. */
const LARGEST_MEMBERSHIP: Deployment["list"] = {
  id: "x".repeat(64),
  servers: Array.from({ length: 31 }, (_, i) => `${i}`.padEnd(213, "x")),
  durable: 31,
  quorum: 16,
};
