------------------------------- MODULE RunOnce -------------------------------
(* An attempt of a job starts at most once.  The lock is taken as given: it has one holder at a time, who may lose
   it at any moment, and notices that when it checks.  After a forced release it doesn't notice, and only the record's
   fence stops it.  All scheduled times are in the past, so a server that loses data has lost it after each of them.

   Due and retried attempts take the same steps.  A "time" below stands for their claim, which only grows: a scheduled
   time with the number of its attempt.  Withdrawals, periods and membership changes are left to the simulation.

   A read may be stale.  A write is a compare-and-swap, so it sees what the server really has.  An answer
   only counts once such a write has confirmed it.                                                                  *)
EXTENDS Protocol, TLC
CONSTANTS Server, Host,
          Scheduled,    \* scheduled times, all above 1, which is the run before them
          IfUnknown,    \* "run" or "skip"
          ReadsStale,   \* TRUE: any read may be stale
          LosesData,    \* TRUE: servers lose data at any time
          IsForced      \* TRUE: an operator releases the lock by force.  Otherwise fences are left out, to save states.
VARIABLES claim,        \* the claim in each server's copy of the job record; 0 for none
          fence,        \* the fence in each server's copy
          revision,     \* hosts: the revision of their attempt, in any order, and not always distinct
          intact,       \* the servers that have lost nothing
          holder,
          at, step,     \* hosts: the scheduled time, and how far they are
          answers,
          acks,         \* hosts: the servers that have accepted their claim
          merges,       \* writes in flight: claim, host and server
          starts        \* how often each time has started
vars == <<claim, fence, revision, intact, holder, at, step, answers, acks, merges, starts>>

Nothing == [s \in Server |-> "none"]
Init == /\ claim = [s \in Server |-> 1] /\ intact = Server /\ holder = Nobody /\ at \in [Host -> Scheduled]
        /\ step = [h \in Host |-> "waits"] /\ answers = [h \in Host |-> Nothing]
        /\ acks = [h \in Host |-> {}] /\ merges = {} /\ starts = [t \in Scheduled |-> 0]
        /\ fence = [s \in Server |-> 0] /\ revision \in [Host -> IF IsForced THEN {1, 2} ELSE {0}]

BelievesItHolds(h) == holder = h \/ IsForced

\* World: a host wins the lock.
Win(h) == /\ holder = Nobody /\ step[h] = "waits" /\ holder' = h /\ step' = [step EXCEPT ![h] = "reads"]
          /\ answers' = [answers EXCEPT ![h] = Nothing]
          /\ UNCHANGED <<fence, revision, claim, intact, at, acks, merges, starts>>
\* World: the lock expires, is released, or is deleted by an operator.
LockEnds == holder # Nobody /\ holder' = Nobody /\ UNCHANGED <<fence, revision, claim, intact, at, step, answers, acks, merges, starts>>

\* src/jobs/rules/last-run.ts lastRunAnswer
LastRunAnswer(s, shown, time) == IF shown >= time THEN "done"
                                 ELSE IF s \in intact \/ ~Rule("a data loss is dated") THEN "due" ELSE "unknown"

(* The compare-and-swap succeeds only if the server has what the read has shown.  Otherwise the host reads again. *)
\* src/jobs/records/replica.ts confirm
Confirm(s, shown) == Rule("a read is confirmed") => shown = claim[s]

(* A host that finds a fence as high as its revision starts over with a higher one, which Init already offers. *)
\* src/jobs/run/start.ts readUnderLock
IsHighest(h, s) == IsForced /\ Rule("a confirmation has the highest revision") => revision[h] > fence[s]

(* The code gives up at the first reply with a higher fence.  Here such a reply only fails to count. *)
\* src/jobs/rules/start-rules.ts vetoAfterClaim
IsOvertaken(h, s) == Rule("a claim gives way to a higher fence") /\ fence[s] > revision[h]

(* A stale read shows the claim of the run before.  The unconfirmed read that comes first in the code only adds a way to
   give up. *)
\* src/jobs/records/job-store.ts readJob
ReadJob(h, s) ==
  /\ step[h] = "reads" /\ answers[h][s] = "none"
  /\ IsHighest(h, s) /\ fence' = [fence EXCEPT ![s] = Higher(@, revision[h])]
  /\ \E shown \in {claim[s]} \cup (IF ReadsStale THEN {1} ELSE {}) :
       /\ Confirm(s, shown)
       /\ answers' = [answers EXCEPT ![h][s] = LastRunAnswer(s, shown, at[h])]
  /\ UNCHANGED <<revision, claim, intact, holder, at, step, acks, merges, starts>>

\* src/jobs/records/job-store.ts writeJob
WriteJob(h) == merges' = merges \cup {<<at[h], h, s>> : s \in Server}

(* A server that has not answered may turn out to be a fault. *)
\* src/jobs/run/start.ts claimRun
ClaimRun(h) ==
  /\ step[h] = "reads" /\ answers' = [answers EXCEPT ![h] = Nothing]
  /\ \E given \in {answers[h], [s \in Server |-> IF answers[h][s] = "none" THEN "fault" ELSE answers[h][s]]} :
       LET verdict == TallyLastRun(given, "scheduled", Majority(Server)) IN
       /\ verdict \in {"done", "due", "unknown", "inconclusive"}
       /\ IF ~BelievesItHolds(h) THEN step' = [step EXCEPT ![h] = "waits"] /\ UNCHANGED merges
          ELSE IF verdict = "done" \/ (verdict # "due" /\ IfUnknown = "skip")
               THEN step' = [step EXCEPT ![h] = "done"] /\ UNCHANGED merges
          ELSE step' = [step EXCEPT ![h] = "claims"] /\ WriteJob(h)
  /\ UNCHANGED <<fence, revision, claim, intact, holder, at, acks, starts>>

(* The host that waits for the write may or may not get the reply. *)
\* src/jobs/rules/job-record.ts mergeJobs
MergeJobs(time, h, s) ==
  /\ <<time, h, s>> \in merges /\ claim' = [claim EXCEPT ![s] = Higher(@, time)]
  /\ acks' = [acks EXCEPT ![h] = IF step[h] = "claims" /\ at[h] = time /\ ~IsOvertaken(h, s) THEN @ \cup {s} ELSE @]
  /\ <<claim', acks'>> # <<claim, acks>> /\ UNCHANGED <<fence, revision, intact, holder, at, step, answers, merges, starts>>

(* Any host may copy a claim to the other servers at any time, without the lock. *)
\* src/jobs/records/job-store.ts writeBack
WriteBack(from, to) == /\ LosesData /\ claim[from] > claim[to] /\ claim' = [claim EXCEPT ![to] = claim[from]]
                       /\ UNCHANGED <<fence, revision, intact, holder, at, step, answers, acks, merges, starts>>

\* src/jobs/run/start.ts claimRun
StartJob(h) == /\ step[h] = "claims" /\ Cardinality(acks[h]) >= Majority(Server)
               /\ step' = [step EXCEPT ![h] = IF BelievesItHolds(h) THEN "runs" ELSE "done"]
               /\ acks' = [acks EXCEPT ![h] = {}]
               /\ starts' = IF BelievesItHolds(h) THEN [starts EXCEPT ![at[h]] = @ + 1] ELSE starts
               /\ UNCHANGED <<fence, revision, claim, intact, holder, at, answers, merges>>

(* The attempt has failed.  Its host releases the lock, and competes for the retry like any other host. *)
\* src/jobs/run/run-once.ts retryOf
Retry(h) == /\ step[h] = "runs" /\ at[h] + 1 \in Scheduled /\ at' = [at EXCEPT ![h] = @ + 1]
            /\ step' = [step EXCEPT ![h] = "waits"] /\ holder' = IF holder = h THEN Nobody ELSE holder
            /\ UNCHANGED <<fence, revision, claim, intact, answers, acks, merges, starts>>

\* World: a server restarts empty, or from an old snapshot.
LoseData(s) == /\ LosesData /\ (\E older \in {0, 1} : claim' = [claim EXCEPT ![s] = older]) /\ intact' = intact \ {s}
             /\ UNCHANGED <<fence, revision, holder, at, step, answers, acks, merges, starts>>

Next == \/ \E h \in Host : Win(h) \/ ClaimRun(h) \/ StartJob(h) \/ Retry(h)
        \/ \E h \in Host, s \in Server : ReadJob(h, s)
        \/ \E m \in merges : MergeJobs(m[1], m[2], m[3])
        \/ \E s, other \in Server : WriteBack(s, other)
        \/ \E s \in Server : LoseData(s)
        \/ LockEnds
Spec == Init /\ [][Next]_vars

RunsOnce == \A t \in Scheduled : starts[t] <= 1
Symmetry == Permutations(Server) \cup Permutations(Host)
=============================================================================
