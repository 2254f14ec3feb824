/** How a provider gets the application's locker. */
import { Inject } from "@nestjs/common";

/**
 * The injection token of the `Locker` that `LockModule` provides, for `app.get(LOCKER)` and
 * `inject: [LOCKER]`.
 */
export const LOCKER: unique symbol = Symbol.for("quorum-lock.nestjs.locker");

/**
 * Injects the `Locker` provided by `LockModule` into a constructor parameter or a property.
 *
 * @example
 * ```ts
 * import { Injectable } from "@nestjs/common";
 * import type { Locker } from "quorum-lock";
 * import { InjectLocker } from "quorum-lock/nestjs";
 *
 * @Injectable()
 * export class Payments {
 *   constructor(@InjectLocker() private readonly locker: Locker) {}
 *
 *   pay(invoice: string): Promise<void> {
 *     return this.locker.withLock(`invoice:${invoice}`, () => console.log("paying"));
 *   }
 * }
 * ```
 */
export function InjectLocker(): PropertyDecorator & ParameterDecorator {
  return Inject(LOCKER);
}
