/** What the replies have shown about the server behind one endpoint. Only `servers.ts` changes it. */
import type { BackendError } from "../../errors/errors.js";
import type { Instant } from "../../protocol/time.js";
import type { BackendIdentity, PeekReply } from "../../store/backend.js";

export interface ServerState {
  /** The server that replied last. Undefined before the first reply, and while disconnected. */
  identity: BackendIdentity | undefined;
  /** The name of an earlier backend that leads to the same server, and votes instead of this one. */
  duplicateOf: string | undefined;
  /** The quarantine that the last reply showed. */
  quarantine: { readonly incarnation: string; readonly endsAt: Instant } | undefined;
  /** The last reply, if it showed that the server is blank. */
  blank: Extract<PeekReply, { readonly kind: "blank" }> | undefined;
  /** The fault with which the server has refused this client, until a later request finds otherwise. */
  otherMembership: BackendError | undefined;
}

export function unknownServer(): ServerState {
  return {
    identity: undefined,
    duplicateOf: undefined,
    quarantine: undefined,
    blank: undefined,
    otherMembership: undefined,
  };
}

/** True if the server has our membership, and is neither quarantined nor a duplicate. */
export function isEntitledToVote(server: Readonly<ServerState>): boolean {
  const { identity, otherMembership, duplicateOf, quarantine } = server;
  return (
    identity?.membership !== undefined &&
    otherMembership === undefined &&
    duplicateOf === undefined &&
    quarantine === undefined
  );
}
