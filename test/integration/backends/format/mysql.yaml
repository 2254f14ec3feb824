# Before you edit this sample, read "Change the stored format" in CONTRIBUTING.md.
address: localhost:<port> ["test","quorum_lock"]
data:
  test.quorum_lock:
    columns:
      - k varbinary(512) NOT NULL PRIMARY KEY
      - owner varbinary(8192) NOT NULL DEFAULT ''
      - fence bigint NOT NULL DEFAULT 0
      - counter bigint NOT NULL
      - expires_at datetime(6) NOT NULL
      - retain_until datetime(6) NOT NULL
      - changes bigint NOT NULL DEFAULT 0
    rows:
      - k: ""
        owner: ql1 d.<origin>.0.c0ffee 0 33000 single/1/1/30000 localhost:<port>/test/quorum_lock f00d;cafe
        fence: "0"
        counter: "0"
        expires_at: 1970-01-01 00:00:00.000000
        retain_until: 9999-12-31 00:00:00.000000
        changes: "1"
      - k: counted
        owner: ""
        fence: "0"
        counter: <us+2h>
        expires_at: 1970-01-01 00:00:00.000000
        retain_until: <utc+3h>
        changes: "1"
      - k: held
        owner: 5ec2e7~3600000:web-1
        fence: <us+0h>
        counter: <us+0h>
        expires_at: <utc+1h>
        retain_until: <utc+2h>
        changes: "1"
  test.quorum_lock_marks:
    columns:
      - k varbinary(512) NOT NULL PRIMARY KEY
      - token bigint NOT NULL
    rows:
      - k: held
        token: "42"
      # The revision of "held": the byte 0xff, and the key's SHA-256.
      - k: "\xff\xc2\x0d\xea\x4d\x87\x6b\x5b\x8f\xb0\xa1\x81\x4b\x43\x01\x70\x30\xce\xa6\xd4\xac\x30\xb2\xd9\xae\x71\xb4\x04\xd2\xfa\xba\x49\xb5"
        token: "42"
