# Alert rules for Prometheus. docs/reference/metrics.md explains the metrics.
groups:
  - name: perdure
    rules:
      # The other rules are silent without metrics. This one knows a job for a day after its last response.
      - alert: PerdureDown
        expr: count by (job) (last_over_time(perdure_journal_position[1d])) unless count by (job) (perdure_journal_position)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No process of {{ $labels.job }} responds, so no timer fires and no input is read."
      - alert: PerdureStorageFailing
        expr: perdure_storage_failing > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Commits cannot be stored ({{ $labels.place }}). Free disk space."
      - alert: PerdureActorsSuspended
        expr: sum by (type) (perdure_suspended_actors) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "A bug has suspended actors of the type {{ $labels.type }}. Run 'perdure problems', then deploy a fix or roll back."
      - alert: PerdureCallsStuck
        expr: sum by (type, kind) (perdure_stuck_calls{kind!="inDoubt"}) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Calls of the type {{ $labels.type }} do not heal ({{ $labels.kind }}). Run 'perdure problems', then fix the cause or settle them."
      - alert: PerdureCallsInDoubt
        expr: sum by (type) (perdure_stuck_calls{kind="inDoubt"}) > 0
        # A call with a lookup often closes itself within this time.
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Calls of the type {{ $labels.type }} got no answer, and may have taken effect. Run 'perdure problems', then check and close them."
      - alert: PerdureReplayDiffers
        expr: increase(perdure_verify_differences_total[1h]) > 0 or (perdure_verify_differences_total > 0 unless perdure_verify_differences_total offset 1h)
        labels: { severity: critical }
        annotations:
          summary: "A replay gave another state than was committed. The log names the actor."
      - alert: PerdureBackupOld
        expr: min without (kind) (perdure_backup_age_seconds) > 26 * 3600
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "There is no backup from the last 26 hours. Run 'perdure backup'."
      - alert: PerdureReplicaBehind
        expr: perdure_backup_age_seconds{kind="litestream"} > 60
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Litestream does not reach its replica. The log says why."
      - alert: PerdureDeadLetters
        expr: perdure_dead_letters > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Commands could not be applied. Run 'perdure dead list'."
      - alert: PerdureActivitiesFailing
        expr: sum by (job, type, src) (rate(perdure_activity_attempts_total{outcome=~"error|timeout"}[5m])) / sum by (job, type, src) (rate(perdure_activity_attempts_total[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "More than half of the attempts of an activity fail."
      - alert: PerdureActorsFailed
        expr: increase(perdure_failed_actors_total[1h]) > 0 or (perdure_failed_actors_total > 0 unless perdure_failed_actors_total offset 1h)
        labels: { severity: warning }
        annotations:
          summary: "Actors of the type {{ $labels.type }} have ended with an error. Run 'perdure problems'."
      - alert: PerdureCommandsHeld
        expr: perdure_held_commands > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Commands wait for a type or version that is not deployed."
      - alert: PerdurePaused
        expr: perdure_paused > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "No activity or timer runs until 'perdure resume'."
      - alert: PerdureOverloaded
        expr: rate(perdure_inbox_refused_total[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Callers are refused with Overloaded."
      - alert: PerdureCommitsSlow
        expr: histogram_quantile(0.99, rate(perdure_commit_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Commits take more than 250 ms. Check the disk and NATS."
      - alert: PerdureQueueStalled
        expr: perdure_queue_oldest_seconds > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "An activity has waited in its queue for five minutes. Check the workers."
      - alert: PerdureGroupBehind
        expr: max by (job, group) (perdure_group_lag_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "An event has waited five minutes for the consumer group {{ $labels.group }}. Check its consumers, or remove the group."
      - alert: PerdureSourceStalled
        expr: perdure_source_stalled == 1 or perdure_source_lag_seconds > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A source waits, or is five minutes behind its stream. Run 'perdure doctor'."
      # The count is stored, and usually rises while the service is down. So it is compared with its last value before this hour.
      - alert: PerdureSourceMissedMessages
        expr: max by (job, source) (perdure_source_missed_messages) > 0 unless max by (job, source) (perdure_source_missed_messages) == max by (job, source) (last_over_time(perdure_source_missed_messages[1d] offset 1h))
        labels: { severity: critical }
        annotations:
          summary: "The stream of the source {{ $labels.source }} has removed unread messages. Run 'perdure doctor'."
      - alert: PerdureOutboxStalled
        expr: perdure_outbox_poll_age_seconds > 60 or perdure_outbox_oldest_seconds > 300
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "This runtime does not deliver the rows of its outbox. Its log says why."
      - alert: PerdureShardBroken
        expr: perdure_cluster_shards{role="broken"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A shard cannot start on this member. Run 'perdure doctor'."
      - alert: PerdureMemberCutOff
        expr: perdure_cluster_connected == 0 or perdure_cluster_lease_valid == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The member has no connection to NATS, or no valid lease."
      - alert: PerdureLeasesLost
        expr: increase(perdure_cluster_lease_losses_total[15m]) > 2
        labels: { severity: warning }
        annotations:
          summary: "The member keeps losing its shards. Check its CPU and its connection to NATS."
      - alert: PerdureStandbyMissing
        expr: sum by (job) (perdure_cluster_shards{role="owner"}) > sum by (job) (perdure_cluster_shards{role="standby"})
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A shard has no standby, so a takeover must first load its whole journal. Run 'perdure shards', and start the missing member."
      - alert: PerdureStreamReplicaMissing
        expr: max by (job, stream) (perdure_cluster_missing_replicas) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The stream {{ $labels.stream }} lacks a replica, so the loss of another NATS server may stop the cluster. Check the servers."
      # A busy member always has a few commands on their way, so a few count only while it commits nothing.
      - alert: PerdureCommandsWaiting
        expr: perdure_cluster_inbox_messages > 1000 or (perdure_cluster_inbox_messages > 0 and changes(perdure_journal_position[5m]) == 0)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Stored commands wait for this member. Run 'perdure shards', and check its CPU."
