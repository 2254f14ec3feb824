/**
 * Two lockers that differ in one option, on one backend of three. Each file in `../kinds/` exports a table
 * that says what every option of its adapter and of its URLs does.
 */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { afterAll, beforeAll, expect } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import { loadConfig } from "../../../../src/config/index.js";
import { KINDS } from "../../../../src/config/kinds.js";
import { InvalidOptionError } from "../../../../src/core/errors/errors.js";
import { resolveOptions } from "../../../../src/core/options/locker.js";
import { createLocker, type Locker } from "../../../../src/index.js";
import type { Backend } from "../../../../src/core/store/backend.js";
import { faulty } from "../../../../src/testing/index.js";
import { test, timed, type Kit } from "../../../support/kit.js";
import { start, type After, type Running, type StoreOfKind } from "./store.js";
import type { OptionTable, Trial, Variant } from "./option-table.js";

const SETTINGS = { maxValidityMs: 20_000, clockSkewMs: 500, fanOut: "all" } as const;

/** An application that locks on the store, at the server's plain URL, and on two memory backends. */
interface Service {
  readonly server: Running;
  readonly backend: Backend;
  readonly locker: Locker;
  readonly listId: string;
  /** The service can only reach the first of them. */
  readonly others: readonly [Backend, Backend];
}

export async function loadOptionTable({ kind }: StoreOfKind): Promise<OptionTable> {
  return ((await import(`../kinds/${kind}.ts`)) as { readonly optionTable: OptionTable }).optionTable;
}

export function itSurvivesOneDifferingOption(store: StoreOfKind, table: OptionTable): void {
  const closes: (() => unknown)[] = [];
  let service: Service;
  beforeAll(async () => {
    service = await startService(store, (close) => closes.push(close));
  });
  afterAll(async () => {
    for (const close of closes.toReversed()) await close();
  });

  test("has a trial for every option of the adapter and of its URLs", () => {
    const fields = KINDS.find(({ kind }) => kind === store.kind)?.fields ?? [];
    const all = [...fields, ...adapterOptions(table, service)];
    expect(all.filter((option) => (table.trials[option] ?? []).length === 0)).toEqual([]);
  });

  const trials = Object.entries(table.trials).flatMap(([option, list]) =>
    list.map((trial, i) => ({ ...trial, title: `${option} (${i + 1}) ${trial.effect}` })),
  );
  for (const { title, ...trial } of trials) {
    test(`a worker's ${title}`, ({ after, locker }) =>
      runTrial(trial, { service, key: title }, { after, locker }));
  }
}

async function runTrial(
  { effect, variant }: Trial,
  { service, key }: { readonly service: Service; readonly key: string },
  kit: Pick<Kit, "after" | "locker">,
): Promise<void> {
  const backend = await backendOf(variant, service.server, kit.after);
  if (effect === "only affects access") {
    // The server would turn this worker away, so a race would prove nothing.
    expect(backend.address).toBe(service.backend.address);
    return;
  }
  if (effect === "may select another server behind a proxy") {
    expect(backend.address).not.toBe(service.backend.address);
    return;
  }

  const [nearService, nearWorker] = [faulty(service.others[0]), service.others[1]];
  const listId = effect === "shares the locks under an alias" ? service.listId : undefined;
  const worker = kit.locker({ ...SETTINGS, listId, backends: [backend, nearService, nearWorker] });
  worker.on("warning", () => undefined);
  if (effect === "selects another namespace" || effect === "is refused by the server") {
    if (effect === "selects another namespace") expect(backend.address).not.toBe(service.backend.address);
    await expect(worker.acquire(key)).rejects.toMatchObject({ code: "DEPLOYMENT_MISMATCH" });
    return;
  }
  await worker.withLock(`${key} before`, { waitMs: 20_000 }, () => undefined);
  await worker.admin.checkHealth();

  // From now on, the store is the only backend that both can reach.
  nearService.kill();
  const lease = await service.locker.acquire(key);
  kit.after(() => lease.release());
  // At the end of a wait, the store would have only 100 ms for its last reply.
  const { value: second, error } = await timed(worker.acquire(key, { waitMs: 0 }));
  lease.assertHeld();
  expect(second?.token, "the token of a second holder").toBeUndefined();
  expect(error, String(error)).toMatchObject({ code: "LOCK_HELD" });
}

async function startService(store: StoreOfKind, after: After): Promise<Service> {
  const server = await start(store);
  after(() => server.stop());
  await writeFile(join(server.dir, "password"), "secret");

  const backend = await backendOf(() => server.url, server, after);
  const others = [memory({ name: "near-service" }), memory({ name: "near-worker" })] as const;
  const nearWorker = faulty(others[1]);
  const options = { ...SETTINGS, backends: [backend, others[0], nearWorker] };
  const locker = createLocker(options);
  after(() => locker.close());
  locker.on("warning", () => undefined);
  await locker.admin.bootstrap();
  await locker.withLock("first", () => undefined);
  nearWorker.kill();
  return { server, backend, locker, listId: resolveOptions(options).deployment.list.id, others };
}

async function backendOf(variant: Variant, server: Running, after: After): Promise<Backend> {
  const made =
    typeof variant === "string"
      ? `${server.url}?${variant.replaceAll("DIR", server.dir)}`
      : await variant(server, after);
  if (typeof made !== "string") return made;

  const config = await loadConfig({ file: false, env: {}, backends: [made] });
  after(() => config.close());
  return config.options.backends[0] ?? expect.fail("no backend");
}

/** An adapter lists its options when it is given an unknown one. */
function adapterOptions({ adapter }: OptionTable, { backend }: Service): readonly string[] {
  try {
    adapter(backend.client as never, { unknown: true } as never);
  } catch (error) {
    if (error instanceof InvalidOptionError && error.option === "unknown")
      return error.rule.replace(/.*: /, "").split(", ");
    throw error;
  }
  return expect.fail("the adapter accepted an unknown option");
}
