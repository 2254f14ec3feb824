# A job record with every field. Before you edit it, read "Change the stored format" in CONTRIBUTING.md.
format: 1
schedule:
  cron: 0 3 * * *
  timeZone: UTC
  since: 2025-01-01T00:00:00.000Z
  next: 2025-01-21T03:00:00.000Z
  label: web-1
  revision: 2
claim:
  scheduledAt: 2025-01-20T03:00:00.000Z
  maxAttempts: 3
  retryWindowMs: 86400000
  revision: 4
fence: 6
runs:
  - &repeat
    for: 2025-01-20T03:00:00.000Z
    previous: 2025-01-19T03:00:00.000Z
    outcome: succeeded
    attempt: 1
    startedAt: 2025-01-20T09:00:01.000Z
    endedAt: 2025-01-20T09:00:02.000Z
    label: web-1
    token: 43
    missed: 0
    revision: 6
  - &failed
    scheduledAt: 2025-01-20T03:00:00.000Z
    outcome: failed
    attempt: 3
    handovers: 1
    withdrawn: true
    startedAt: 2025-01-20T03:01:00.000Z
    endedAt: 2025-01-20T03:02:00.000Z
    retryAt: 2025-01-20T03:03:00.000Z
    interrupted: { label: web-1, token: 41 }
    label: web-2
    token: 42
    missed: 1
    reason: disk full
    revision: 4
lastSuccess: *repeat
lastFailure: *failed
tombstone: { revision: 1, voided: { after: 2025-01-01T00:00:00.000Z, revision: 1 } }
server: { claimedMs: 1737342000000, rebuiltMs: 1735689600000 }
