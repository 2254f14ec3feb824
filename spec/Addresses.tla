------------------------------ MODULE Addresses ------------------------------
(* Member ids, while servers swap addresses, join, leave and restart empty.  Servers.tla takes for granted that each member
   is one server.  This module shows that it is: no two servers hold the same id, and a rename costs no server its vote.

   A rename is a swap with an address that no member has.  A client that installs the membership on an empty server has
   heard from all servers; assumption A6 says what happens otherwise. *)
EXTENDS Protocol, TLC
CONSTANTS Server,        \* 1, 2 and so on.  Server n starts at address n, and the bootstrap gives it the id n
          Members,       \* how many of them are members at first
          Versions,      \* the highest membership version
          Swaps, Losses  \* the maximum number of each
VARIABLES address,       \* of each server
          stored, self,  \* the version and the id that each server stores; 0 for none
          current,       \* the newest membership: its version, and the address of each id
          planned,       \* the id that the command commits on each server; 0 for none
          wanted,        \* the servers that the last step was meant for, unless they have lost their data since
          lastId, swaps, losses
vars == <<address, stored, self, current, planned, wanted, lastId, swaps, losses>>

Ids == DOMAIN current.addresses
Init == /\ address = [s \in Server |-> s] /\ self = [s \in Server |-> IF s <= Members THEN s ELSE 0]
        /\ stored = [s \in Server |-> IF s <= Members THEN 2 ELSE 0] /\ planned = [s \in Server |-> 0]
        /\ current = [version |-> 2, addresses |-> [id \in 1..Members |-> id]] /\ wanted = 1..Members
        /\ lastId = MaxOf(Server) /\ swaps = 0 /\ losses = 0

Store(s, id) == stored' = [stored EXCEPT ![s] = current.version] /\ self' = [self EXCEPT ![s] = id]

\* World: two servers swap addresses.
Swap(s, t) == /\ s < t /\ swaps < Swaps /\ swaps' = swaps + 1
              /\ address' = [address EXCEPT ![s] = address[t], ![t] = address[s]]
              /\ UNCHANGED <<stored, self, current, planned, wanted, lastId, losses>>

(* The command's compare-and-swap fails after a restart. *)
\* src/core/protocol/metadata.ts metadataOf
LoseData(s) == /\ stored[s] # 0 /\ losses < Losses /\ losses' = losses + 1 /\ wanted' = wanted \ {s}
               /\ stored' = [stored EXCEPT ![s] = 0] /\ self' = [self EXCEPT ![s] = 0] /\ planned' = [planned EXCEPT ![s] = 0]
               /\ UNCHANGED <<address, current, lastId, swaps>>

(* A client repairs an empty server. *)
\* src/core/protocol/membership-view.ts idIn
Install(s) == \E id \in Ids :
  /\ stored[s] = 0 /\ current.addresses[id] = address[s]
  /\ Rule("an id that another server reports is taken") => \A t \in Server : self[t] # id
  /\ Store(s, id) /\ UNCHANGED <<address, current, planned, wanted, lastId, swaps, losses>>

(* A client carries the newest membership to a server before the command does. *)
\* src/core/protocol/membership.ts upgradeFor
Upgrade(s) == /\ stored[s] \notin {0, current.version} /\ Store(s, self[s])
              /\ UNCHANGED <<address, current, planned, wanted, lastId, swaps, losses>>

\* src/core/admin/change-servers.ts assignId
AssignId(s) == /\ stored[s] = 0 /\ lastId' = lastId + 1
               /\ Store(s, IF Rule("a new server gets an unused id") THEN lastId' ELSE address[s])
               /\ UNCHANGED <<address, current, planned, wanted, swaps, losses>>

(* Servers.tla shows which sets of servers may follow each other.  Here, any may. *)
\* src/core/protocol/reconfiguration.ts nextMembership
ChooseStep(goal) ==
  LET idOf(s) == IF s \in goal /\ ~Rule("a server keeps its id") THEN address[s] ELSE self[s]
      serverOf(id) == CHOOSE s \in goal : idOf(s) = id
  IN  /\ goal # {} /\ current.version < Versions
      /\ \A s \in Server : (s \in goal \/ self[s] \in Ids) => stored[s] = current.version
      /\ current' = [version |-> current.version + 1, addresses |-> [id \in {idOf(s) : s \in goal} |-> address[serverOf(id)]]]
      /\ planned' = [s \in Server |-> IF s \in goal \/ self[s] \in Ids THEN idOf(s) ELSE 0] /\ wanted' = goal
      /\ UNCHANGED <<address, stored, self, lastId, swaps, losses>>

\* src/core/admin/change-servers.ts switchTo
Commit(s) == /\ planned[s] # 0 /\ stored[s] = current.version - 1 /\ Store(s, planned[s])
             /\ UNCHANGED <<address, current, planned, wanted, lastId, swaps, losses>>

Next == \/ \E s \in Server : LoseData(s) \/ Install(s) \/ Upgrade(s) \/ AssignId(s) \/ Commit(s) \/ \E t \in Server : Swap(s, t)
        \/ \E goal \in SUBSET Server : ChooseStep(goal)
Spec == Init /\ [][Next]_vars

Voters == {s \in Server : stored[s] = current.version /\ self[s] \in Ids}
DistinctIds == \A s, t \in Voters : self[s] = self[t] => s = t
KeepsItsVote == \A s \in wanted : stored[s] = current.version => s \in Voters
=============================================================================
