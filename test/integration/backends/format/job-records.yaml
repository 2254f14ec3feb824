# What commit 189970f9 kept for a job, beside the data of each store's sample. Nothing reads it any more.
consul:
  quorum-lock/jobs/report.json: '{"format":1,"schedule":{"cron":"0 3 * * *","timeZone":"UTC","since":"2025-01-20T03:00:00.000Z","label":"web-1","revision":1},"runs":[],"server":{}}'
etcd:
  ql/j/report:
    value: '{"format":1,"schedule":{"cron":"0 3 * * *","timeZone":"UTC","since":"2025-01-20T03:00:00.000Z","label":"web-1","revision":1},"runs":[],"server":{}}'
memcached:
  ql:job:report:
    value: '{"format":1,"schedule":{"cron":"0 3 * * *","timeZone":"UTC","since":"2025-01-20T03:00:00.000Z","label":"web-1","revision":1},"runs":[],"server":{}}'
mongodb:
  quorum_lock.locks:
    - _id:
        job: report
      v: <random>
      text: '{"format":1,"schedule":{"cron":"0 3 * * *","timeZone":"UTC","since":"2025-01-20T03:00:00.000Z","label":"web-1","revision":1},"runs":[],"server":{}}'
      retainUntil: null
mysql:
  test.quorum_lock:
    rows:
      - k: ÿreport
        owner: '{"format":1,"schedule":{"cron":"0 3 * * *","timeZone":"UTC","since":"2025-01-20T03:00:00.000Z","label":"web-1","revision":1},"runs":[],"server":{}}'
        fence: "0"
        counter: "0"
        expires_at: 1970-01-01 00:00:00.000000
        retain_until: 9999-12-31 00:00:00.000000
        changes: "1"
postgres:
  quorum_lock.quorum_lock:
    rows:
      - key: \377report
        owner: '{"format":1,"schedule":{"cron":"0 3 * * *","timeZone":"UTC","since":"2025-01-20T03:00:00.000Z","label":"web-1","revision":1},"runs":[],"server":{}}'
        fence: null
        counter: "0"
        expires_at: 1970-01-01 00:00:00+00
        retain_until: 9999-12-31 00:00:00+00
        wait_queue: null
redis:
  ql:{:}:report:j:
    value: '{"format":1,"schedule":{"cron":"0 3 * * *","timeZone":"UTC","since":"2025-01-20T03:00:00.000Z","label":"web-1","revision":1},"runs":[],"server":{}}'
sqlite:
  quorum_lock:
    rows:
      - key: ÿreport
        owner: '{"format":1,"schedule":{"cron":"0 3 * * *","timeZone":"UTC","since":"2025-01-20T03:00:00.000Z","label":"web-1","revision":1},"runs":[],"server":{}}'
        fence: null
        counter: 0
        boot: null
        expires_monotonic_ms: null
        expires_wall_ms: null
        written_wall_ms: null
        retain_until_wall_ms: null
zookeeper:
  /quorum-lock/jobs: ""
  /quorum-lock/jobs/report.json: '{"format":1,"schedule":{"cron":"0 3 * * *","timeZone":"UTC","since":"2025-01-20T03:00:00.000Z","label":"web-1","revision":1},"runs":[],"server":{}}'
  /quorum-lock/jobs/report.json/<seal>: ""
