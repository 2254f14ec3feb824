/**
 * Derives a locker's membership from its options (`protocol/membership.ts`). This is part of the stored
 * format.
 */
import { hash } from "node:crypto";
import { nameWithoutKind } from "../errors/backend-name.js";
import { InvalidOptionError } from "../errors/errors.js";
import { LIST_SEPARATOR } from "../protocol/metadata-format.js";
import { withServer } from "../store/address.js";
import type { Backend, Deployment, RestartGuard } from "../store/backend.js";

/** A lone server needs no name, so hosts can reach it through a pooler or a tunnel. */
const ONE_SERVER = "single";
const LIST_ID = /^\w[\w.-]{0,63}$/;
/** With the most backends, the metadata record must still fit into MySQL's 8 KB. */
const MAX_ADDRESS_LENGTH = 200;

interface MembershipOptions {
  readonly listId: string | undefined;
  readonly quorum: number;
  readonly restartGuard: RestartGuard;
}

/** The order of the backends doesn't matter. Throws `INVALID_OPTION`. */
export function resolveMembership(
  backends: readonly Backend[],
  { listId, quorum, restartGuard }: MembershipOptions,
): Deployment["list"] {
  if (listId !== undefined && (typeof listId !== "string" || !LIST_ID.test(listId))) {
    const rule = 'at most 64 letters, digits, "_", "." and "-", starting with none of the last two';
    throw new InvalidOptionError("listId", rule, listId);
  }

  const durable = restartGuard === "off" ? [] : backends.filter(({ capabilities }) => capabilities.durable);
  return {
    id: listId ?? defaultIdOf(backends),
    servers: backends.map(storedAddressOf).sort(),
    durable: durable.length,
    quorum,
  };
}

/** The id of a membership that has no `listId`. */
export function defaultIdOf(backends: readonly Backend[]): string {
  return backends.length === 1 ? ONE_SERVER : idOf(backends.map(fullAddressOf).sort().join("\n"));
}

/** A backend's address as a stored membership has it, and as errors show it, such as "10.0.0.1:6379/0/ql". */
export function storedAddressOf(backend: Backend): string {
  const address = fullAddressOf(backend);
  const readable = address
    .replace(/ \[(.*)\]$/s, (_, namespace: string) => namespace && `/${namespace.replaceAll(",", "/")}`)
    .replace(/\\?"/g, "")
    .replace(new RegExp(`[^!-~]|${LIST_SEPARATOR}`, "g"), "?");
  if (readable.length <= MAX_ADDRESS_LENGTH) return readable;
  return `${readable.slice(0, MAX_ADDRESS_LENGTH)}~${idOf(address)}`;
}

function fullAddressOf(backend: Backend): string {
  return withServer(backend.address, nameWithoutKind(backend));
}

function idOf(text: string): string {
  return hash("sha256", text, "hex").slice(0, 12);
}
