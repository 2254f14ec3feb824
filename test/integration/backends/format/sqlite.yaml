# Before you edit this sample, read "Change the stored format" in CONTRIBUTING.md.
address: <dir>/locks.db ["\"quorum_lock\""]
data:
  quorum_lock:
    columns:
      - key BLOB NOT NULL PRIMARY KEY
      - owner TEXT
      - fence INTEGER
      - counter INTEGER NOT NULL
      - boot TEXT
      - expires_monotonic_ms REAL
      - expires_wall_ms REAL
      - written_wall_ms REAL
      - retain_until_wall_ms REAL
    rows:
      - key: ""
        owner: ql1 d.c0ffee 0 33000 single/1/1/30000 <dir>/locks.db/quorum_lock f00d;cafe
        fence: null
        counter: 0
        boot: null
        expires_monotonic_ms: null
        expires_wall_ms: null
        written_wall_ms: null
        retain_until_wall_ms: null
      - key: counted
        owner: null
        fence: null
        counter: <us+2h>
        boot: null
        expires_monotonic_ms: null
        expires_wall_ms: null
        written_wall_ms: <ms+0h>
        retain_until_wall_ms: <ms+3h>
      - key: held
        owner: 5ec2e7~3600000:web-1
        fence: <us+0h>
        counter: <us+0h>
        boot: <origin>
        expires_monotonic_ms: <uptime+1h>
        expires_wall_ms: <ms+1h>
        written_wall_ms: <ms+0h>
        retain_until_wall_ms: <ms+2h>
