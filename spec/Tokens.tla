------------------------------- MODULE Tokens -------------------------------
(* No token is issued twice, a later attempt has the higher one, and a guard rejects stale writes, all without any clock.
   A lock may vanish at any moment, and a holder may write long after its lease has ended.  No server loses data.

   A message stays in flight forever, so it may be lost, delayed, duplicated or reordered.  An attempt begins when the
   first server grants to it, and is won as soon as it can be: that is when the guarantees are hardest to keep.         *)
EXTENDS Protocol, TLC
CONSTANTS Server, Attempt, Quorum,
          MaxFence,
          Happens       \* of "proposals" from any clock, and "extensions"
VARIABLES record,         \* the record of each server
          grants, raised, \* what servers have answered
          token, got,   \* what an attempt knows: its token, and the first grant of each server
          before        \* who had won when an attempt began
vars == <<record, grants, raised, token, got, before>>

Init == /\ record = [s \in Server |-> EmptyRecord] /\ grants = {} /\ raised = {}
        /\ token = [a \in Attempt |-> 0] /\ got = [a \in Attempt |-> [s \in Server |-> 0]]
        /\ before = [a \in Attempt |-> {}]

\* src/core/protocol/tally.ts verdict
Verdict(a) ==
  /\ token[a] > 0
  /\ LET known(s) == StateAfter(got[a][s], token[a]) = "known" \/ <<a, s>> \in raised
     IN  Cardinality({s \in Server : got[a][s] > 0 /\ known(s)}) >= Quorum
Won == {a \in Attempt : Verdict(a)}

(* At the q-th grant the token is the largest fence granted so far. *)
\* src/core/protocol/tally.ts fixToken
FixToken(a) ==
  /\ token[a] = 0
  /\ \E G \in SUBSET {g \in grants : g[1] = a} :
       /\ Cardinality(G) = Quorum /\ Cardinality({g[2] : g \in G}) = Quorum
       /\ got' = [got EXCEPT ![a] = [s \in Server |-> MaxOf({0} \cup {g[3] : g \in {h \in G : h[2] = s}})]]
       /\ token' = [token EXCEPT ![a] = MaxOf({g[3] : g \in G})]
  /\ UNCHANGED <<record, grants, raised, before>>

(* A later grant.  The first one of a server is final. *)
\* src/core/protocol/tally.ts countVote
CountVote(a, s) ==
  /\ token[a] > 0 /\ got[a][s] = 0
  /\ \E g \in grants : g[1] = a /\ g[2] = s /\ got' = [got EXCEPT ![a][s] = g[3]]
  /\ UNCHANGED <<record, grants, raised, token, before>>

\* src/core/session/session.ts acquire
Acquire(a, s) ==
  /\ \E proposal \in IF "proposals" \in Happens THEN 0..MaxFence ELSE {0} :
       LET step == AcquireKey(record[s], a, 1, proposal) IN
       /\ step.answer = "granted" /\ step.next.fence <= MaxFence
       /\ record' = [record EXCEPT ![s] = step.next] /\ grants' = grants \cup {<<a, s, step.next.fence>>}
  /\ before' = IF \E g \in grants : g[1] = a THEN before ELSE [before EXCEPT ![a] = Won]
  /\ <<record', grants'>> # <<record, grants>> /\ UNCHANGED <<raised, token, got>>

\* src/core/protocol/tally.ts dueRaises
DueRaises(a, s) ==
  LET step == ExtendKey(record[s], a, Raise(got[a][s], token[a])) IN
  /\ got[a][s] > 0 /\ StateAfter(got[a][s], token[a]) = "behind" /\ step.answer = "extended"
  /\ record' = [record EXCEPT ![s] = step.next] /\ raised' = raised \cup {<<a, s>>}
  /\ <<record', raised'>> # <<record, raised>> /\ UNCHANGED <<grants, token, got, before>>

\* src/core/locker/vote/extend.ts extendLock
Extend(a, s) ==
  LET step == ExtendKey(record[s], a, Extension(1, token[a], TRUE)) IN
  /\ "extensions" \in Happens /\ a \in Won /\ step.next # record[s] /\ record' = [record EXCEPT ![s] = step.next]
  /\ UNCHANGED <<grants, raised, token, got, before>>

\* World: a lock expires, is released, or is deleted by an operator.
LockEnds(s) == /\ record[s].owner # Nobody /\ record' = [record EXCEPT ![s] = Expired(@)]
               /\ UNCHANGED <<grants, raised, token, got, before>>

Next == \/ \E a \in Attempt : FixToken(a)
        \/ \E a \in Attempt, s \in Server : Acquire(a, s) \/ CountVote(a, s) \/ DueRaises(a, s) \/ Extend(a, s)
        \/ \E s \in Server : LockEnds(s)
Spec == Init /\ [][Next]_vars

Uniqueness == \A a, b \in Won : a # b => token[a] # token[b]

(* A resource has seen `highest`. *)
\* src/guard/postgres.ts checkPostgresToken
Passes(highest, shown) == shown >= highest \/ ~Rule("the guard rejects lower tokens")
NoStaleWrite == \A b \in Won : \A a \in before[b] : ~Passes(token[b], token[a])
Symmetry == Permutations(Server) \cup Permutations(Attempt)
=============================================================================
