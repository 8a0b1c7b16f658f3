# For `promtool test rules`: each alert fires for its cause, and none for a healthy member.
rule_files: [alerts.yaml]
tests:
  - name: PerdureStorageFailing
    interval: 1m
    input_series:
      - { series: 'perdure_storage_failing{place="journal"}', values: 1x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureStorageFailing"}', value: 1 }],
        }
  - name: PerdureActorsFailed
    interval: 1m
    input_series:
      - { series: 'perdure_failed_actors_total{type="order"}', values: 0x10 1x20 }
      - { series: 'perdure_failed_actors_total{type="cart"}', values: 0x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureActorsFailed"}', value: 1 }],
        }
  - name: PerdureReplayDiffers
    interval: 1m
    input_series:
      - { series: 'perdure_verify_differences_total{type="order"}', values: _x10 1x20 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureReplayDiffers"}', value: 1 }],
        }
  - name: PerdureDeadLetters
    interval: 1m
    input_series:
      - { series: "perdure_dead_letters", values: 2x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureDeadLetters"}', value: 1 }],
        }
  - name: PerdurePaused
    interval: 1m
    input_series:
      - { series: "perdure_paused", values: 1x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdurePaused"}', value: 1 }],
        }
  - name: PerdureActivitiesFailing
    interval: 1m
    input_series:
      - {
          series: 'perdure_activity_attempts_total{type="order",src="charge",outcome="error"}',
          values: 0+30x30,
        }
      - {
          series: 'perdure_activity_attempts_total{type="order",src="charge",outcome="done"}',
          values: 0+10x30,
        }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureActivitiesFailing"}', value: 1 }],
        }
  - name: PerdureActorsSuspended
    interval: 1m
    input_series:
      - { series: 'perdure_suspended_actors{type="order"}', values: 0x10 3x20 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureActorsSuspended"}', value: 1 }],
        }
  - name: PerdureCallsStuck
    interval: 1m
    input_series:
      - { series: 'perdure_stuck_calls{type="order",kind="paused"}', values: 0x10 1x20 }
      - { series: 'perdure_stuck_calls{type="order",kind="retrying"}', values: 0x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureCallsStuck"}', value: 1 }],
        }
  - name: PerdureCallsInDoubt
    interval: 1m
    input_series:
      - { series: 'perdure_stuck_calls{type="order",kind="inDoubt"}', values: 2x40 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 35m,
          exp_samples: [{ labels: '{alertname="PerdureCallsInDoubt"}', value: 1 }],
        }
  - name: PerdureCommandsHeld
    interval: 1m
    input_series:
      - { series: "perdure_held_commands", values: 3x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureCommandsHeld"}', value: 1 }],
        }
  - name: PerdureOverloaded
    interval: 1m
    input_series:
      - { series: "perdure_inbox_refused_total", values: 0+5x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureOverloaded"}', value: 1 }],
        }
  - name: PerdureCommitsSlow
    interval: 1m
    input_series:
      - { series: 'perdure_commit_seconds_bucket{le="0.25"}', values: 0+1x30 }
      - { series: 'perdure_commit_seconds_bucket{le="1"}', values: 0+9x30 }
      - { series: 'perdure_commit_seconds_bucket{le="+Inf"}', values: 0+9x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureCommitsSlow"}', value: 1 }],
        }
  - name: PerdureQueueStalled
    interval: 1m
    input_series:
      - { series: 'perdure_queue_oldest_seconds{queue="mail"}', values: 0+60x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureQueueStalled"}', value: 1 }],
        }
  - name: PerdureGroupBehind
    interval: 1m
    input_series:
      - { series: 'perdure_group_lag_seconds{group="shipping"}', values: 0+60x30 }
      - { series: 'perdure_group_lag_seconds{group="mail"}', values: 2x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureGroupBehind"}', value: 1 }],
        }
  - name: PerdureShardBroken
    interval: 1m
    input_series:
      - { series: 'perdure_cluster_shards{role="broken"}', values: 1x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureShardBroken"}', value: 1 }],
        }
  - name: PerdureMemberCutOff
    interval: 1m
    input_series:
      - { series: "perdure_cluster_connected", values: 0x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureMemberCutOff"}', value: 1 }],
        }
  - name: PerdureLeasesLost
    interval: 1m
    input_series:
      - { series: "perdure_cluster_lease_losses_total", values: 0+1x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureLeasesLost"}', value: 1 }],
        }
  - name: PerdureBackupOld
    interval: 1m
    input_series:
      - { series: 'perdure_backup_age_seconds{kind="backup"}', values: 93600+60x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureBackupOld"}', value: 1 }],
        }
  - name: PerdureOutboxStalled
    interval: 1m
    input_series:
      - { series: 'perdure_outbox_poll_age_seconds{table="unreachable"}', values: 0+60x30 }
      - { series: 'perdure_outbox_oldest_seconds{table="behind"}', values: 0+60x30 }
      - { series: 'perdure_outbox_poll_age_seconds{table="healthy"}', values: 1x30 }
      - { series: 'perdure_outbox_oldest_seconds{table="healthy"}', values: 1x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureOutboxStalled"}', value: 2 }],
        }
  - name: PerdureReplicaBehind
    interval: 1m
    input_series:
      - { series: 'perdure_backup_age_seconds{kind="litestream"}', values: 0+60x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureReplicaBehind"}', value: 1 }],
        }
  - name: PerdureDown
    interval: 1m
    input_series:
      - { series: 'perdure_journal_position{job="down"}', values: 7x10 stale }
      - { series: 'perdure_journal_position{job="deployed",instance="old"}', values: 7x10 stale }
      - { series: 'perdure_journal_position{job="deployed",instance="new"}', values: _x11 7x20 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureDown"}', value: 1 }],
        }
  - name: PerdureSourceMissedMessages
    interval: 1m
    input_series:
      - { series: 'perdure_source_missed_messages{source="now",instance="old"}', values: 2x10 stale }
      - { series: 'perdure_source_missed_messages{source="now",instance="new"}', values: _x90 5x20 }
      - { series: 'perdure_source_missed_messages{source="long-ago"}', values: 3x110 }
      - { series: 'perdure_source_missed_messages{source="never"}', values: 0x110 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 100m,
          exp_samples: [{ labels: '{alertname="PerdureSourceMissedMessages"}', value: 1 }],
        }
  - name: healthy
    interval: 1m
    input_series:
      - { series: 'perdure_storage_failing{place="journal"}', values: 0x30 }
      - { series: "perdure_dead_letters", values: 0x30 }
      - { series: 'perdure_backup_age_seconds{kind="backup"}', values: 999999x30 }
      - { series: 'perdure_backup_age_seconds{kind="litestream"}', values: 1x30 }
      - {
          series: 'perdure_activity_attempts_total{type="order",src="charge",outcome="error"}',
          values: 0+1x30,
        }
      - {
          series: 'perdure_activity_attempts_total{type="order",src="charge",outcome="done"}',
          values: 0+10x30,
        }
      - { series: "perdure_held_commands", values: 3x5 0x25 }
      - { series: 'perdure_cluster_shards{role="owner"}', values: 21x30 }
      - { series: "perdure_cluster_connected", values: 1x30 }
      - { series: "perdure_cluster_lease_valid", values: 1x30 }
      - { series: "perdure_cluster_lease_losses_total", values: 0x20 1x10 }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 25m, exp_samples: [] }
  - name: PerdureStandbyMissing
    interval: 1m
    input_series:
      - { series: 'perdure_cluster_shards{job="alone",instance="a",role="owner"}', values: 1x30 }
      - { series: 'perdure_cluster_shards{job="alone",instance="a",role="standby"}', values: 0x30 }
      - { series: 'perdure_cluster_shards{job="pair",instance="b",role="owner"}', values: 1x30 }
      - { series: 'perdure_cluster_shards{job="pair",instance="b",role="standby"}', values: 0x30 }
      - { series: 'perdure_cluster_shards{job="pair",instance="c",role="standby"}', values: 1x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureStandbyMissing"}', value: 1 }],
        }
  - name: PerdureStreamReplicaMissing
    interval: 1m
    input_series:
      - { series: 'perdure_cluster_missing_replicas{stream="PERDURE_JOURNAL"}', values: 1x30 }
      - { series: 'perdure_cluster_missing_replicas{stream="PERDURE_EVENTS"}', values: 0x22 1x8 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureStreamReplicaMissing"}', value: 1 }],
        }
  - name: PerdureCommandsWaiting
    interval: 1m
    input_series:
      - { series: 'perdure_cluster_inbox_messages{instance="behind"}', values: 5000x30 }
      - { series: 'perdure_journal_position{instance="behind"}', values: 0+9x30 }
      - { series: 'perdure_cluster_inbox_messages{instance="stuck"}', values: 3x30 }
      - { series: 'perdure_journal_position{instance="stuck"}', values: 7x30 }
      - { series: 'perdure_cluster_inbox_messages{instance="busy"}', values: 40x30 }
      - { series: 'perdure_journal_position{instance="busy"}', values: 0+9x30 }
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 25m,
          exp_samples: [{ labels: '{alertname="PerdureCommandsWaiting"}', value: 2 }],
        }
