------------------------------- MODULE Tokens -------------------------------
(* No token is issued twice, a later attempt has the larger one, and a guard refuses stale writes: without any clock.
   A lock may vanish at any moment, and a holder may write long after its lease has ended.  No server forgets.

   A message stays on its way for ever.  So it may be lost, late, executed twice, or overtaken.  An attempt begins when the
   first server grants to it, and is won as soon as it can be: that is when the promises are hardest to keep.         *)
EXTENDS Protocol, TLC
CONSTANTS Server, Attempt, Quorum,
          MaxFence,
          Happens       \* of "proposals" from any clock, and "extensions"
VARIABLES kept,         \* the record of each server
          grants, raised, \* what servers have answered
          token, got,   \* what an attempt knows: its token, and the first grant of each server
          before        \* who had won when an attempt began
vars == <<kept, grants, raised, token, got, before>>

Init == /\ kept = [s \in Server |-> EmptyRecord] /\ grants = {} /\ raised = {}
        /\ token = [a \in Attempt |-> 0] /\ got = [a \in Attempt |-> [s \in Server |-> 0]]
        /\ before = [a \in Attempt |-> {}]

\* src/protocol/tally.ts verdict
Verdict(a) ==
  /\ token[a] > 0
  /\ LET known(s) == StateAfter(got[a][s], token[a]) = "known" \/ <<a, s>> \in raised
     IN  Cardinality({s \in Server : got[a][s] > 0 /\ known(s)}) >= Quorum
Won == {a \in Attempt : Verdict(a)}

(* At the q-th grant the token is the largest fence granted so far. *)
\* src/protocol/tally.ts fixToken
FixToken(a) ==
  /\ token[a] = 0
  /\ \E G \in SUBSET {g \in grants : g[1] = a} :
       /\ Cardinality(G) = Quorum /\ Cardinality({g[2] : g \in G}) = Quorum
       /\ got' = [got EXCEPT ![a] = [s \in Server |-> MaxOf({0} \cup {g[3] : g \in {h \in G : h[2] = s}})]]
       /\ token' = [token EXCEPT ![a] = MaxOf({g[3] : g \in G})]
  /\ UNCHANGED <<kept, grants, raised, before>>

(* A later grant.  The first one of a server is final. *)
\* src/protocol/tally.ts countVote
CountVote(a, s) ==
  /\ token[a] > 0 /\ got[a][s] = 0
  /\ \E g \in grants : g[1] = a /\ g[2] = s /\ got' = [got EXCEPT ![a][s] = g[3]]
  /\ UNCHANGED <<kept, grants, raised, token, before>>

\* src/store/session.ts acquire
Acquire(a, s) ==
  /\ \E proposal \in IF "proposals" \in Happens THEN 0..MaxFence ELSE {0} :
       LET step == AcquireKey(kept[s], a, 1, proposal) IN
       /\ step.answer = "granted" /\ step.next.fence <= MaxFence
       /\ kept' = [kept EXCEPT ![s] = step.next] /\ grants' = grants \cup {<<a, s, step.next.fence>>}
  /\ before' = IF \E g \in grants : g[1] = a THEN before ELSE [before EXCEPT ![a] = Won]
  /\ <<kept', grants'>> # <<kept, grants>> /\ UNCHANGED <<raised, token, got>>

\* src/protocol/tally.ts dueRaises
DueRaises(a, s) ==
  LET step == ExtendKey(kept[s], a, Raise(got[a][s], token[a])) IN
  /\ got[a][s] > 0 /\ StateAfter(got[a][s], token[a]) = "behind" /\ step.answer = "extended"
  /\ kept' = [kept EXCEPT ![s] = step.next] /\ raised' = raised \cup {<<a, s>>}
  /\ <<kept', raised'>> # <<kept, raised>> /\ UNCHANGED <<grants, token, got, before>>

\* src/locker/vote/extend.ts extendEverywhere
Extend(a, s) ==
  LET step == ExtendKey(kept[s], a, Extension(1, token[a], TRUE)) IN
  /\ "extensions" \in Happens /\ a \in Won /\ step.next # kept[s] /\ kept' = [kept EXCEPT ![s] = step.next]
  /\ UNCHANGED <<grants, raised, token, got, before>>

\* World: a lock ends, is released, or is deleted by an operator.
LockEnds(s) == /\ kept[s].owner # Nobody /\ kept' = [kept EXCEPT ![s] = Ended(@)]
               /\ UNCHANGED <<grants, raised, token, got, before>>

Next == \/ \E a \in Attempt : FixToken(a)
        \/ \E a \in Attempt, s \in Server : Acquire(a, s) \/ CountVote(a, s) \/ DueRaises(a, s) \/ Extend(a, s)
        \/ \E s \in Server : LockEnds(s)
Spec == Init /\ [][Next]_vars

Uniqueness == \A a, b \in Won : a # b => token[a] # token[b]

(* A resource has seen `highest`. *)
\* src/guard/postgres.ts guardPostgres
Passes(highest, shown) == shown >= highest \/ ~Rule("the guard refuses smaller tokens")
NoStaleWrite == \A b \in Won : \A a \in before[b] : ~Passes(token[b], token[a])
Symmetry == Permutations(Server) \cup Permutations(Attempt)
=============================================================================
