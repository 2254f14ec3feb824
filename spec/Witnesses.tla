------------------------------ MODULE Witnesses ------------------------------
(* A quarantine that ends early, while retired servers still store an old membership, and a forgotten process lists them.
   Servers may also evict locks.

   The members were A, B and C, and are now A, D and E.  The lock must have one holder among the clients of the current
   members.  As in Servers.tla, "one quarantine has passed" once all earlier leases have ended.  Unlike there, the request
   that ends a quarantine may arrive at any later time. *)
EXTENDS Protocol, TLC
CONSTANTS Shared, Retired, Added,   \* A; B and C; D and E
          Client,
          Losses                    \* the maximum number of data losses
VARIABLES stored,      \* the membership on each server
          awaits,      \* its quarantine: the leases that it may have lost
          full,        \* the same, without any early end
          lock,        \* the owner of the lock on each server
          evicting,    \* the servers in the first half of a quarantine for evictions
          holders,
          requests,    \* early ends in flight to the incarnation that was seen
          losses
vars == <<stored, awaits, full, lock, evicting, holders, requests, losses>>

Server == Shared \cup Retired \cup Added
MembershipOf(ids, version) == [deploymentId |-> 1, version |-> version, ids |-> ids, quorum |-> Majority(ids), previous |-> {}]
Old == MembershipOf(Shared \cup Retired, 2)
Current == MembershipOf(Shared \cup Added, 4)

Init == /\ stored = [s \in Server |-> IF s \in Retired THEN Old ELSE Current]
        /\ awaits = [s \in Server |-> {}] /\ full = [s \in Server |-> {}] /\ lock = [s \in Server |-> Nobody]
        /\ evicting = {} /\ holders = {} /\ requests = {} /\ losses = 0

InService(s) == awaits[s] = {} /\ s \notin evicting
Over(p) == awaits' = [s \in Server |-> awaits[s] \ {p}] /\ full' = [s \in Server |-> full[s] \ {p}]

\* src/locker/vote/attempt.ts RunningAttempt
Win(p) ==
  /\ p \notin holders /\ holders' = holders \cup {p}
  /\ \E votes \in SUBSET {s \in Server : IsVoter(Current, stored[s], s) /\ InService(s) /\ lock[s] = Nobody} :
       /\ Cardinality(votes) = Current.quorum
       /\ lock' = [s \in Server |-> IF s \in votes THEN p ELSE lock[s]]
  /\ UNCHANGED <<stored, awaits, full, evicting, requests, losses>>

(* A quarantined server confirms extensions too.  Earlier quarantines don't outlast the extended lease. *)
\* src/locker/vote/extend.ts extendEverywhere
Extend(p) == /\ Cardinality({s \in Server : IsVoter(Current, stored[s], s) /\ lock[s] = p}) >= Current.quorum
             /\ Over(p) /\ UNCHANGED <<stored, lock, evicting, holders, requests, losses>>

\* World: a lease ends.
End(p) == /\ p \in holders /\ holders' = holders \ {p}
          /\ lock' = [s \in Server |-> IF lock[s] = p THEN Nobody ELSE lock[s]]
          /\ Over(p) /\ UNCHANGED <<stored, evicting, requests, losses>>

NewIncarnation(s) == /\ awaits' = [awaits EXCEPT ![s] = holders] /\ full' = [full EXCEPT ![s] = holders]
                     /\ requests' = {each \in requests : each.server # s}

\* src/protocol/metadata.ts metadataOf
LoseData(s) == /\ losses < Losses /\ losses' = losses + 1 /\ NewIncarnation(s)
               /\ stored' = [stored EXCEPT ![s] = NoMembership] /\ lock' = [lock EXCEPT ![s] = Nobody]
               /\ evicting' = evicting \ {s} /\ UNCHANGED holders

(* It may evict the lock, or any other key.  A further eviction in the first half of the quarantine isn't recorded yet. *)
\* src/protocol/metadata.ts metadataOf
Evict(s) == /\ s \in Added /\ losses < Losses /\ losses' = losses + 1
            /\ lock' \in {lock, [lock EXCEPT ![s] = Nobody]} /\ evicting' = evicting \cup {s}
            /\ IF s \in evicting THEN UNCHANGED <<awaits, full, requests>> ELSE NewIncarnation(s)
            /\ UNCHANGED <<stored, holders>>

\* src/protocol/metadata.ts metadataOf
RecordEvictions(s) == /\ s \in evicting /\ evicting' = evicting \ {s} /\ NewIncarnation(s)
                      /\ UNCHANGED <<stored, lock, holders, losses>>

\* src/protocol/metadata.ts withMembership
Install(membership, s) ==
  /\ MayInstall(membership, s, {t \in Server : stored[t] = membership}, FALSE)
  /\ stored[s] # membership /\ AfterInstall(stored[s], membership, s) = membership
  /\ stored' = [stored EXCEPT ![s] = membership]
  /\ awaits' = IF Rule("a new membership withdraws an early end") THEN [awaits EXCEPT ![s] = full[s]] ELSE awaits
  /\ UNCHANGED <<full, lock, evicting, holders, requests, losses>>

(* If a quarantined server could be a witness, the obvious rule would be to wait for its quarantine too. *)
\* src/locker/recovery/end-quarantine.ts endQuarantineEarly
AskWitnesses(s) ==
  /\ awaits[s] # {} /\ stored[s] # NoMembership
  /\ \E W \in SUBSET {t \in stored[s].ids \ {s} : stored[t] = stored[s] /\ (Rule("a quarantined server is no witness") => InService(t))} :
       /\ Cardinality(W) = WitnessesNeeded(stored[s], s)
       /\ requests' = requests \cup {[server |-> s, witnessed |-> stored[s], locks |-> UNION {awaits[w] \cup {lock[w]} : w \in W}]}
  /\ UNCHANGED <<stored, awaits, full, lock, evicting, holders, losses>>

\* src/protocol/metadata.ts metadataShortened
Shorten(request) ==
  /\ Rule("a server with another membership refuses an early end") => stored[request.server] = request.witnessed
  /\ awaits' = [awaits EXCEPT ![request.server] = @ \cap request.locks]
  /\ UNCHANGED <<stored, full, lock, evicting, holders, requests, losses>>

Next == \/ \E p \in Client : Win(p) \/ Extend(p) \/ End(p)
        \/ \E s \in Server : LoseData(s) \/ Evict(s) \/ RecordEvictions(s)
        \/ \E s \in Server : AskWitnesses(s) \/ Install(Old, s) \/ Install(Current, s)
        \/ \E request \in requests : Shorten(request)
Spec == Init /\ [][Next]_vars

Exclusion == Cardinality(holders) <= 1
Symmetry == Permutations(Client)
=============================================================================
