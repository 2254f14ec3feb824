import { expect, test } from "vitest";
import { Cron, declarationsOf } from "../../../../src/integrations/nestjs/cron.js";
import { fc } from "../../../tools/fast-check.js";

const METHODS = ["a", "b", "c"] as const;
/** For each method that a class defines, how many decorators it has. */
const classPlan = fc.dictionary(fc.constantFrom(...METHODS), fc.nat(2));

test("an instance has the jobs of exactly the methods that it would call, in any hierarchy of classes", () => {
  fc.assert(
    fc.property(fc.array(classPlan, { maxLength: 5 }), (classes) => {
      let prototype: Record<string, () => string[]> = {};
      for (const [depth, methods] of classes.entries()) {
        prototype = Object.create(prototype) as typeof prototype;
        for (const [method, count] of Object.entries(methods)) {
          const names = Array.from({ length: count }, (_, i) => `${method} ${depth} ${i}`);
          prototype[method] = () => names;
          for (const name of names) Cron("* * * * *", { name })(prototype, method, {});
        }
      }

      const instance = Object.create(prototype) as typeof prototype;
      const declared = declarationsOf(instance).map(({ options }) => String(options.name));
      expect(declared.toSorted()).toEqual(METHODS.flatMap((method) => instance[method]?.() ?? []));
    }),
  );
});
