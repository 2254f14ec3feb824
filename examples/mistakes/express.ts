/** The Express examples of docs/locking/common-mistakes.md. Only copy the code that is marked as right. */
import type { Express, NextFunction, Request, Response } from "express";
import type { Locker } from "quorum-lock";
import { locked } from "../recipes/express.js";

export interface Shop {
  app: Express;
  locker: Locker;
  updateCart(request: Request, response: Response): Promise<unknown>;
}

export const callingNext = {
  wrong({ app, locker, updateCart }: Shop) {
    // #region callingNext
    // Wrong
    app.post("/cart", (_request, _response, next) => locker.withLock("cart", () => next()), updateCart);
    // #endregion
  },
  right({ app, locker, updateCart }: Shop) {
    // #region callingNext
    // Right
    app.post(
      "/cart",
      locked(locker, () => "cart", updateCart),
    );
    // #endregion
  },
};

export const releasingOnClose = {
  wrong({ app, locker, updateCart }: Shop) {
    // #region releasingOnClose
    // Wrong
    async function lockCart(_request: Request, response: Response, next: NextFunction) {
      const lease = await locker.acquire("cart");
      response.on("close", () => lease.release());
      next();
    }
    app.post("/cart", lockCart, updateCart);
    // #endregion
  },
  right({ app, locker, updateCart }: Shop) {
    // #region releasingOnClose
    // Right
    app.post(
      "/cart",
      locked(locker, () => "cart", updateCart),
    );
    // #endregion
  },
};
