import { expect, test } from "vitest";
import { createLocker } from "../../../../src/core/api/create-locker.js";
import { storedAddressOf } from "../../../../src/core/options/membership.js";
import { addressOf } from "../../../../src/core/store/address.js";
import { memory } from "../../../../src/backends/memory.js";
import { createStage } from "../locker/stage.js";

test("the kind in a name doesn't change the address in a stored membership", () => {
  const address = addressOf({ server: undefined, namespace: [] });
  expect(storedAddressOf({ ...memory(), kind: "mysql", name: "mysql:b:1", address })).toBe("b:1");
});

test("an operator may leave out the kind, unless that is ambiguous", async () => {
  const stage = createStage();
  const named = [
    { kind: "redis", name: "redis:a" },
    { kind: "etcd", name: "etcd:a" },
    { kind: "redis", name: "redis:b" },
  ];
  const backends = stage.memoryBackends.map((each, i) => ({ ...each, ...named[i] }));
  const { admin } = createLocker({ backends, system: stage.time.process() });
  await stage.wait(admin.bootstrap());

  expect(await stage.wait(admin.quarantine("b"))).toMatchObject({ backend: "redis:b" });
  expect(await stage.error(admin.quarantine("a"))).toMatchObject({ code: "INVALID_OPTION" });
});
