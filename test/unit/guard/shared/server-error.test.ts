import { expect, test } from "vitest";
import { isOf, layersOf } from "../../../../src/guard/shared/server-error.js";
import { fc } from "../../../support/fast-check.js";

test("finds the driver's error inside the wrappers of any ORMs", () => {
  const members = fc.constantFrom("cause", "original", "parent", "driverError", "meta", "driverAdapterError");
  const ofDrivers = fc.constantFrom<object>(
    { errno: 1213, code: "ER_LOCK_DEADLOCK", message: "deadlock" },
    { originalCode: "1213", code: "P2034", originalMessage: "deadlock", message: "write conflict" },
  );
  fc.assert(
    fc.property(ofDrivers, fc.array(members), (ofDriver, path) => {
      const error = path.reduce((inner, name) => ({ message: "query failed", [name]: inner }), ofDriver);
      expect(layersOf(error).at(-1)).toEqual({ code: "1213", message: "deadlock" });
      expect([isOf(error, 1205, 1213), isOf(error, 1205)]).toEqual([true, false]);
    }),
  );
});

test("an error that is its own cause has one layer, and any other value has none", () => {
  const error = Object.assign(new Error("again"), { code: "40001" });
  error.cause = error;
  expect(layersOf(error)).toEqual([{ code: "40001", message: "again" }]);
  expect([undefined, null, "40001"].flatMap(layersOf)).toEqual([]);
});
