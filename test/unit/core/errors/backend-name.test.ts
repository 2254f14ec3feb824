import { expect, test } from "vitest";
import { createLocker } from "../../../../src/core/api/create-locker.js";
import { addressIdsOf } from "../../../../src/core/locker/endpoint/address-ids.js";
import { addressOf } from "../../../../src/core/store/address.js";
import { createStage } from "../locker/stage.js";

test("the kind in a name doesn't change a member id, so localhost still differs between hosts", () => {
  const address = addressOf({ server: undefined, namespace: [] });
  const idsOf = (prefix: string) =>
    addressIdsOf(
      ["localhost:1", "b:1"].map((server) => ({ kind: "mysql", name: prefix + server, address })),
      "web-1",
    );
  expect(idsOf("mysql:")).toEqual(idsOf(""));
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

  const { servers } = await stage.wait(admin.changeServers({ without: ["b"] }));
  expect(servers.toSorted()).toEqual(["etcd:a", "redis:a"]);
  expect(await stage.wait(admin.quarantine("b"))).toMatchObject({ backend: "redis:b" });
  expect(await stage.error(admin.quarantine("a"))).toMatchObject({ code: "INVALID_OPTION" });
});
