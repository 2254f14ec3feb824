# Alerts for locks. Prometheus reads this file through `rule_files`. The metrics come from
# `quorum-lock/prometheus` or, through OpenTelemetry, from `quorum-lock/opentelemetry`: see docs/operating/monitoring.md.
groups:
  - name: quorum-lock
    rules:
      # No lock can be acquired, even a free one, because too few backends are ready or they refuse this client. Either all
      # calls fail, or processes are waiting in vain without a majority of their backends.
      - alert: LocksUnavailable
        expr: >
          (
            sum by (job) (increase(dlock_lock_failed_total{error_type=~"NO_QUORUM|QUARANTINED|DEPLOYMENT_MISMATCH|SAME_BACKEND"}[5m])) > 0
            unless sum by (job) (increase(dlock_lock_acquired_total[3m])) > 0
          ) or sum by (job) (
            sum by (job, instance) (dlock_lock_waiters) > 0
            and 2 * sum by (job, instance) (dlock_backend_state{dlock_state="voting"}) <= sum by (job, instance) (dlock_backend_state)
            unless sum by (job, instance) (increase(dlock_lock_acquired_total[1m])) > 0
          )
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} can't acquire locks because too few backends are ready"
          description: "Run `quorum-lock check` to see which backends aren't ready and how to fix them."

      # A job lost its lock while running, so another job may have overlapped with it. Prometheus may first see a
      # new group's counter above 0, which is no increase. The second condition covers that. It looks back for an hour, so
      # that a failed scrape doesn't make an old loss look new.
      - alert: LockLost
        expr: >
          sum by (job, error_type) (
            increase(dlock_lock_lost_total{error_type!="closed"}[5m]) > 0
            or (dlock_lock_lost_total{error_type!="closed"} > 0
              unless dlock_lock_lost_total{error_type!="closed"} == last_over_time(dlock_lock_lost_total{error_type!="closed"}[1h] offset 5m))
          )
        labels:
          severity: critical
        annotations:
          summary: "A job of {{ $labels.job }} lost its lock: {{ $labels.error_type }}"
          description: "The `lost` event in the log names the key. Check what the job wrote, unless a guard protects it."

      # A guard rejected a write. After a lost lock, that is its job. If it goes on, no holder can write.
      - alert: WritesRejected
        expr: >
          sum by (job, error_type) (
            increase(dlock_lock_write_rejected_total[5m]) > 0
            or (dlock_lock_write_rejected_total > 0
              unless dlock_lock_write_rejected_total == last_over_time(dlock_lock_write_rejected_total[1h] offset 5m))
          )
        labels:
          severity: warning
        annotations:
          summary: "A guard rejected writes of {{ $labels.job }}: {{ $labels.error_type }}"
          description: "The `writeRejected` event in the log names the key. If `STALE_TOKEN` keeps coming, no holder can write: see node_modules/quorum-lock/docs/operating/runbook.md#tokens-are-rejected"

      # The lock of a job that hangs is renewed for ever, so no other replica runs that job. Leaders don't count. Set
      # the limit, in seconds, above your longest job.
      - alert: LockHeldTooLong
        expr: >
          time() - min by (job, dlock_group) (dlock_lock_held_since_timestamp_seconds > 0) > 3600
        labels:
          severity: critical
        annotations:
          summary: "A lock of {{ $labels.job }} has been held for {{ $value | humanizeDuration }}"
          description: "Its job may hang. Run `quorum-lock list` to find the holder, and see node_modules/quorum-lock/docs/operating/runbook.md#a-job-is-stuck"

      # Locks still work. They may stop working if another backend fails. A brief recovery doesn't restart the timer,
      # because a full memcached still grants the occasional lock.
      - alert: LockServerDown
        expr: >
          max by (dlock_backend) (max_over_time(dlock_backend_state{dlock_state=~"faulty|quarantined"}[1m])) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The lock backend {{ $labels.dlock_backend }} isn't granting locks"
          description: "Run `quorum-lock check`. A server that restarted without its data grants locks again automatically."
