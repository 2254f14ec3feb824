------------------------------ MODULE Proposals ------------------------------
(* A lease that was won later has the higher token, even after every counter was lost.  This relies on the servers' clocks.

   One server stands for all that two quorums share.  Its wall clock is `now`.  Those of others are up to Skew ahead or
   behind.  The clock of a client may say anything.  A tick has Grain numbers, and a key is granted less often in a tick. *)
EXTENDS Protocol
CONSTANTS Ttl, Skew, Grain, End
VARIABLES now, counter, newest, isOrdered, lock, quarantine, minted
vars == <<now, counter, newest, isOrdered, lock, quarantine, minted>>

Less(n) == IF n > 0 THEN n - 1 ELSE 0
Init == now = 3 * Skew /\ counter = 0 /\ newest = 0 /\ isOrdered = TRUE /\ lock = 0 /\ quarantine = 0 /\ minted = 0

\* src/core/protocol/validity.ts quarantineMs
QuarantineTicks == Ttl + (IF Rule("two skews in the quarantine") THEN 2 * Skew ELSE 0)
Clamped(proposal, clock) ==
  IF Rule("proposals are clamped") THEN ClampProposal(proposal, Grain * clock, Grain * Skew) ELSE proposal

(* The token is the larger of what this server and another one have granted. *)
\* src/core/protocol/tally.ts fixToken
Win(proposal) ==
  /\ lock = 0 /\ quarantine = 0 /\ minted < Grain - 1 /\ minted' = minted + 1 /\ lock' = Ttl
  /\ \E other \in now - Skew .. now + Skew :
       LET token == Higher(MintFence(counter, Clamped(proposal, now)), Clamped(proposal, other)) IN
       counter' = token /\ newest' = Higher(newest, token) /\ isOrdered' = (isOrdered /\ token > newest)
  /\ UNCHANGED <<now, quarantine>>
\* World: the holder releases the lock.
Release == lock > 0 /\ lock' = 0 /\ UNCHANGED <<now, counter, newest, isOrdered, quarantine, minted>>
\* World: the servers lose their counters.
LoseData == /\ counter > 0 /\ counter' = 0 /\ lock' = 0 /\ quarantine' = QuarantineTicks
          /\ UNCHANGED <<now, newest, isOrdered, minted>>
\* World: time passes.
Tick == /\ now < End /\ now' = now + 1 /\ lock' = Less(lock) /\ quarantine' = Less(quarantine) /\ minted' = 0
        /\ UNCHANGED <<counter, newest, isOrdered>>
Next == Release \/ LoseData \/ Tick \/ \E proposal \in {0, Grain * now, Grain * End * 8} : Win(proposal)
Spec == Init /\ [][Next]_vars

Order == isOrdered
=============================================================================
