import { expect, test } from "vitest";
import { BackendError } from "../../../../../src/core/errors/errors.js";
import { Flapping } from "../../../../../src/core/locker/report/flapping.js";
import { createStage } from "../stage.js";

test("the log shows a backend's first fault, and a fault that needs an operator once", () => {
  const flapping = new Flapping(createStage().time.process());
  const codes = ["BACKEND_TIMEOUT", "BACKEND_TIMEOUT", "BACKEND_AUTH", "BACKEND_AUTH"] as const;
  const news = codes.map((code) =>
    flapping.isNews("a", new BackendError(code, { backend: "a", detail: "" })),
  );
  expect(news).toEqual([true, false, true, false]);
});
