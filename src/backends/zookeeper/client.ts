/** The part of node-zookeeper-client that the adapter uses. */
import { fieldOf } from "../shared/field-of.js";

/** An `ACL` object from node-zookeeper-client. */
export interface ZooKeeperAcl {
  readonly id: object;
}

/** A client from node-zookeeper-client. The type is structural, so that no client is imported. */
export interface ZooKeeperLike {
  connect(): void;
  close(): void;
  addAuthInfo(scheme: string, auth: Buffer): void;
  transaction(): object;
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- the client's types differ from one package of types to another
  getData(path: string, ...rest: any[]): void;
}

type Done<Value> = (error: unknown, value: Value) => void;

/** A client that the adapter created, with all the methods that it calls. */
export interface OwnClient extends ZooKeeperLike {
  transaction(): Transaction;
  getData(path: string, callback: (error: unknown, data: Buffer | undefined, stat: Stat) => void): void;
  setData(path: string, data: Buffer, version: number, callback: Done<Stat>): void;
  create(
    path: string,
    data: Buffer,
    acl: readonly ZooKeeperAcl[] | undefined,
    callback: (error: unknown) => void,
  ): void;
  remove(path: string, version: number, callback: (error: unknown) => void): void;
  getChildren(path: string, callback: Done<readonly string[]>): void;
}

/** An atomic transaction. Version 0 means any version, because the client sends `version || -1`. */
interface Transaction {
  check(path: string, version: number): void;
  create(path: string, data: Buffer, acl: readonly ZooKeeperAcl[] | undefined): void;
  setData(path: string, data: Buffer, version: number): void;
  remove(path: string, version: number): void;
  commit(callback: Done<readonly unknown[] | undefined>): void;
}

export interface Stat {
  readonly version: number;
  /** Unix milliseconds, big-endian. */
  readonly mtime: Buffer;
}

export function isClient(client: unknown): client is ZooKeeperLike {
  return ["getData", "transaction"].every((method) => typeof fieldOf(client, method) === "function");
}
