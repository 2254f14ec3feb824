# Before you edit this sample, read "Change the stored format" in CONTRIBUTING.md.
address: localhost:<port> ["postgres","quorum_lock","public","quorum_lock"]
data:
  public.quorum_lock_marks:
    columns:
      - key bytea NOT NULL PRIMARY KEY
      - token bigint NOT NULL
    rows:
      - key: held
        token: "42"
  quorum_lock.quorum_lock:
    columns:
      - key bytea NOT NULL PRIMARY KEY
      - owner text
      - fence bigint
      - counter bigint NOT NULL
      - expires_at timestamp with time zone NOT NULL
      - retain_until timestamp with time zone NOT NULL
      - wait_queue text[]
    rows:
      - key: ""
        owner: ql1 d.<origin>.c0ffee 0 33000 single/1/1/30000 localhost:<port>/postgres/quorum_lock/public/quorum_lock f00d;cafe
        fence: null
        counter: "0"
        expires_at: 1970-01-01 00:00:00+00
        retain_until: 9999-12-31 00:00:00+00
        wait_queue: null
      - key: counted
        owner: null
        fence: null
        counter: <us+2h>
        expires_at: 1970-01-01 00:00:00+00
        retain_until: <utc+3h>+00
        wait_queue: null
      - key: held
        owner: 5ec2e7~3600000:web-1
        fence: <us+0h>
        counter: <us+0h>
        expires_at: <utc+1h>+00
        retain_until: <utc+2h>+00
        wait_queue: null
