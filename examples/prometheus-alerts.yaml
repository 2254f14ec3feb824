# Alerts for locks and scheduled jobs. Prometheus reads this file through `rule_files`. The metrics come from
# `quorum-lock/prometheus` or, through OpenTelemetry, from `quorum-lock/opentelemetry`: see docs/operating/monitoring.md.
groups:
  - name: quorum-lock
    rules:
      # No lock can be acquired, even a free one, because too few backends are voting or their settings differ. Either all
      # calls fail, or processes are waiting in vain without the backends that a lock needs: a majority of the members,
      # and a majority of their list, in which spares count too.
      - alert: LocksUnavailable
        expr: >
          (
            sum by (job) (increase(dlock_lock_failed_total{error_type=~"NO_QUORUM|QUARANTINED|DEPLOYMENT_MISMATCH|SAME_BACKEND"}[5m])) > 0
            unless sum by (job) (increase(dlock_lock_acquired_total[3m])) > 0
          ) or sum by (job) (
            sum by (job, instance) (dlock_lock_waiters) > 0
            and (
              2 * sum by (job, instance) (dlock_backend_state{dlock_state="voting"}) <= max by (job, instance) (dlock_servers)
              or 2 * sum by (job, instance) (dlock_backend_state{dlock_state=~"voting|spare"}) <= sum by (job, instance) (dlock_backend_state)
            )
            unless sum by (job, instance) (increase(dlock_lock_acquired_total[1m])) > 0
          )
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} can't acquire locks because too few backends are voting"
          description: "Run `quorum-lock check` to see which backends aren't voting and how to fix them."

      # A job lost its lock while running, so another job may have overlapped with it.
      - alert: LockLost
        expr: >
          sum by (job, error_type) (increase(dlock_lock_lost_total{error_type!="closed"}[5m])) > 0
        labels:
          severity: critical
        annotations:
          summary: "A job of {{ $labels.job }} lost its lock: {{ $labels.error_type }}"
          description: "The `lost` event in the log names the key. Check what the job wrote, unless a guard protects it."

      # Locks still work. They may stop working if another backend fails. A brief recovery doesn't restart the timer,
      # because a full memcached still grants the occasional lock.
      - alert: LockServerDown
        expr: >
          max by (dlock_backend) (max_over_time(dlock_backend_state{dlock_state=~"faulty|quarantined"}[1m])) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The lock backend {{ $labels.dlock_backend }} isn't voting"
          description: "Run `quorum-lock check`. A server that restarted without its data resumes voting automatically."

      # Every host reports the same job, so the rules below drop the labels that identify a host: `instance` and `pod`. Add
      # any others that your setup has. The remaining labels, such as `job` and `namespace`, keep staging and production apart.

      # The last run that finished has failed or timed out, or lost its host, or no host has taken its handover.
      # Fires until a run succeeds.
      - alert: ScheduledJobFailed
        expr: >
          max without (instance, pod) (dlock_job_last_failure_timestamp_seconds)
          unless max without (instance, pod) (dlock_job_last_success_timestamp_seconds)
          > max without (instance, pod) (dlock_job_last_failure_timestamp_seconds)
        labels:
          severity: warning
        annotations:
          summary: "The scheduled job {{ $labels.dlock_job }} failed"
          description: "Run `quorum-lock jobs`: it names the host and the error."

      # A scheduled time has passed, and no host has started the job.
      - alert: ScheduledJobOverdue
        expr: >
          time() - (max without (instance, pod) (dlock_job_next_run_timestamp_seconds) > 0) > 300
        labels:
          severity: warning
        annotations:
          summary: "The scheduled job {{ $labels.dlock_job }} is overdue"
          description: "Run `quorum-lock jobs`: it shows whether the last run is still going, and where."

      # A run was skipped (for example, because the previous one is hung), or a wrong clock is blocking the job.
      - alert: ScheduledJobSkipped
        expr: >
          min without (instance, pod) (dlock_job_skipped) > 0 or max without (instance, pod) (dlock_job_blocked) > 0
        labels:
          severity: warning
        annotations:
          summary: "The scheduled job {{ $labels.dlock_job }} is skipping runs"
          description: "Run `quorum-lock jobs`: it names the reason."

      # A job's metrics disappear with the last host that schedules it, and so would the alerts above. This one fires for a
      # day. When you remove a job, silence this alert for 25 hours.
      - alert: ScheduledJobHasNoWorker
        expr: >
          max without (instance, pod) (max_over_time(dlock_job_next_run_timestamp_seconds[25h]))
          unless max without (instance, pod) (dlock_job_next_run_timestamp_seconds)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "No host reports the scheduled job {{ $labels.dlock_job }}"
          description: "Its workers have crashed or were scaled to zero. `quorum-lock jobs` shows its last run."
