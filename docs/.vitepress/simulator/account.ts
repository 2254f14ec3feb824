/**
 * The protected resource: a bank account that checks the fencing token of every write with the shipped guard.
 */
import { StaleTokenError } from "../../../src/core/errors/errors.js";
import { memoryGuard } from "../../../src/guard/memory.js";

/** The key of the lock that protects the account. */
export const KEY = "account";
export const FIRST_BALANCE = 100;

export interface Account {
  readonly balance: number;
  /** The sum of all deposits that the account confirmed. */
  readonly deposited: number;
  /** The highest token that the account has seen. */
  readonly highest: number | undefined;
  /** Returns undefined if the token is stale. Reads are checked too, because the write depends on them. */
  read(token: number): number | undefined;
  /** Sets the balance after a deposit. Returns false if the token is stale. */
  write(next: { readonly balance: number; readonly deposit: number }, token: number): boolean;
}

export function createAccount({ checksTokens }: { readonly checksTokens: boolean }): Account {
  const guard = memoryGuard();
  let balance = FIRST_BALANCE;
  let deposited = 0;
  let highest: number | undefined;

  function isCurrent(token: number): boolean {
    if (!checksTokens) return true;
    try {
      guard.check({ key: KEY, token });
      highest = token;
      return true;
    } catch (error) {
      if (error instanceof StaleTokenError) return false;
      throw error;
    }
  }

  return {
    get balance() {
      return balance;
    },
    get deposited() {
      return deposited;
    },
    get highest() {
      return highest;
    },
    read: (token) => (isCurrent(token) ? balance : undefined),
    write(next, token): boolean {
      if (!isCurrent(token)) return false;
      balance = next.balance;
      deposited += next.deposit;
      return true;
    },
  };
}

/** The amount that was confirmed but is missing from the balance. */
export function missing({ balance, deposited }: Pick<Account, "balance" | "deposited">): number {
  return FIRST_BALANCE + deposited - balance;
}
