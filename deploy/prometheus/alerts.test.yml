# Checks that each alert fires and resolves. Run `promtool test rules deploy/prometheus/alerts.test.yml`.
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: a healthy node raises no alert
    interval: 1m
    input_series:
      - { series: 'up{job="quorate", instance="a"}', values: "1x800" }
      - { series: 'quorate_ready{job="quorate", instance="a"}', values: "1x800" }
      - { series: 'quorate_uptime_seconds{job="quorate", instance="a"}', values: "0+60x800" }
      - { series: 'quorate_members{job="quorate", instance="a", status="alive"}', values: "3x800" }
      - { series: 'quorate_members{job="quorate", instance="a", status="dead"}', values: "0x800" }
      - { series: 'quorate_affected_ring_ratio{job="quorate", instance="a", state="reads_only_newer"}', values: "0x800" }
      - { series: 'quorate_affected_ring_ratio{job="quorate", instance="a", state="writes_only_sloppy"}', values: "0.3x800" }
      - { series: 'quorate_requests_total{job="quorate", instance="a", operation="get", outcome="ok"}', values: "0+6000x800" }
      - { series: 'quorate_requests_total{job="quorate", instance="a", operation="get", outcome="quorum_not_met"}', values: "0x800" }
      - { series: 'quorate_requests_total{job="quorate", instance="a", operation="get", outcome="timeout"}', values: "0+10x800" }
      - { series: 'quorate_hints_total{job="quorate", instance="a", outcome="refused"}', values: "7x800" }
      - { series: 'quorate_disk_free_bytes{job="quorate", instance="a"}', values: "100e9-1e6x800" }
      - { series: 'quorate_disk_used_bytes{job="quorate", instance="a"}', values: "1e9+1e6x800" }
      - { series: 'quorate_fsync_duration_seconds_bucket{job="quorate", instance="a", le="0.01"}', values: "0+600x800" }
      - { series: 'quorate_fsync_duration_seconds_bucket{job="quorate", instance="a", le="+Inf"}', values: "0+600x800" }
      - { series: 'quorate_damaged_objects_total{job="quorate", instance="a"}', values: "2x800" }
      - { series: 'quorate_damaged_reads_total{job="quorate", instance="a"}', values: "0x800" }
      - { series: 'quorate_queue_length{job="quorate", instance="a", thread="control"}', values: "3x800" }
      - { series: 'quorate_clock_off_milliseconds{job="quorate", instance="a"}', values: "-20x800" }
      - { series: 'quorate_layout_active_versions{job="quorate", instance="a"}', values: "1x800" }
      - { series: 'quorate_siblings_bucket{job="quorate", instance="a", le="25"}', values: "0+600x800" }
      - { series: 'quorate_siblings_count{job="quorate", instance="a"}', values: "0+600x800" }
      - { series: 'quorate_peer_messages_total{job="quorate", instance="a", outcome="malformed"}', values: "0x800" }
      - { series: 'quorate_rejected_messages_total{job="quorate", instance="a"}', values: "0x800" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 5m, exp_samples: [] }
      - { expr: ALERTS, eval_time: 800m, exp_samples: [] }

  - name: an in-memory store raises no disk alert
    interval: 1m
    input_series:
      - { series: 'quorate_disk_free_bytes{instance="a"}', values: "0x500" }
      - { series: 'quorate_disk_used_bytes{instance="a"}', values: "0x500" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 500m, exp_samples: [] }

  - name: a process that is down
    interval: 1m
    input_series:
      - { series: 'up{job="quorate", instance="a"}', values: "1x9 0x9 1x9" }
      - { series: 'up{job="another", instance="b"}', values: "0x30" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 11m, exp_samples: [] }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: [{ labels: '{alertname="QuorateNodeUnreachable", instance="a"}', value: 1 }]
      - { expr: ALERTS, eval_time: 20m, exp_samples: [] }

  - name: seeds in another cluster
    interval: 1m
    input_series:
      - { series: 'quorate_foreign_seeds{instance="a"}', values: "0x9 1x9 0x9" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 9m, exp_samples: [] }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples: [{ labels: '{alertname="QuorateForeignSeeds", instance="a"}', value: 1 }]
      - { expr: ALERTS, eval_time: 20m, exp_samples: [] }

  - name: a transfer without progress
    interval: 1m
    input_series:
      - { series: 'quorate_transfer_stalled_seconds{instance="a"}', values: "0+60x19 0x9" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 4m, exp_samples: [] }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="QuorateTransferStalled", instance="a"}', value: 1 }]
      - { expr: ALERTS, eval_time: 20m, exp_samples: [] }

  - name: unreadable keys, even without client requests
    interval: 1m
    input_series:
      - { series: 'quorate_affected_ring_ratio{instance="a", state="reads_only_newer"}', values: "0x9 0.3x9 0x9" }
      - { series: 'quorate_affected_ring_ratio{instance="b", state="reads_only_newer"}', values: "0x9 0.3x9 0x9" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 9m, exp_samples: [] }
      - expr: count by (alertname, state) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: [{ labels: '{alertname="QuorateKeysUnavailable", state="reads_only_newer"}', value: 1 }]
      - { expr: ALERTS, eval_time: 21m, exp_samples: [] }

  - name: a restart loop
    interval: 1m
    input_series:
      - { series: 'quorate_uptime_seconds{instance="a"}', values: "0+60x9 0+60x4 0+60x4 0+60x60" }
      - { series: 'quorate_uptime_seconds{instance="b"}', values: "0+60x9 0+60x70" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 19m, exp_samples: [] }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 21m
        exp_samples: [{ labels: '{alertname="QuorateRestarts", instance="a"}', value: 1 }]
      - { expr: ALERTS, eval_time: 60m, exp_samples: [] }

  - name: a node that is not ready, and one that is just starting
    interval: 1m
    input_series:
      - { series: 'quorate_ready{instance="a"}', values: "1x9 0x9 1x9" }
      - { series: 'quorate_ready{instance="b"}', values: "0x3 1x30" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: [] }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="QuorateNotReady", instance="a"}', value: 1 }]
      - { expr: ALERTS, eval_time: 20m, exp_samples: [] }

  - name: a dead member raises one alert, however many nodes see it
    interval: 1m
    input_series:
      - { series: 'quorate_members{instance="a", status="dead"}', values: "0x9 1x9 0x9" }
      - { series: 'quorate_members{instance="b", status="dead"}', values: "0x9 1x9 0x9" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="QuorateMemberDead"}', value: 1 }]
      - { expr: ALERTS, eval_time: 20m, exp_samples: [] }

  - name: more than one request in a hundred fails
    interval: 1m
    input_series:
      - { series: 'quorate_requests_total{instance="a", operation="put", outcome="ok"}', values: "0+600x60" }
      - { series: 'quorate_requests_total{instance="a", operation="put", outcome="quorum_not_met"}', values: "0x9 0+20x9 180x40" }
      - { series: 'quorate_requests_total{instance="a", operation="put", outcome="invalid_argument"}', values: "0+100x60" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 9m, exp_samples: [] }
      - expr: count by (alertname, outcome) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples: [{ labels: '{alertname="QuorateRequestsFail", outcome="quorum_not_met"}', value: 1 }]
      - { expr: ALERTS, eval_time: 30m, exp_samples: [] }

  - name: rejected hints
    interval: 1m
    input_series:
      - { series: 'quorate_hints_total{instance="a", outcome="refused"}', values: "0x9 5x40" }
      - { series: 'quorate_hints_total{instance="a", outcome="stored"}', values: "0+100x50" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 9m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: [{ labels: '{alertname="QuorateHintsRefused"}', value: 1 }]
      - { expr: ALERTS, eval_time: 30m, exp_samples: [] }

  - name: low disk space
    interval: 1m
    input_series:
      - { series: 'quorate_disk_free_bytes{instance="a"}', values: "3e9x9 1e9x9 3e9x9" }
      - { series: 'quorate_disk_used_bytes{instance="a"}', values: "9e9x30" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="QuorateDiskLow", alertstate="firing"}', eval_time: 14m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertname="QuorateDiskLow", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="QuorateDiskLow"}', value: 1 }]
      - { expr: 'ALERTS{alertname="QuorateDiskLow"}', eval_time: 20m, exp_samples: [] }

  - name: a disk that will be full within a day, until space is freed
    interval: 1m
    input_series:
      - { series: 'quorate_disk_free_bytes{instance="a"}', values: "100e9-100e6x400 100e9x800" }
      - { series: 'quorate_disk_free_bytes{instance="b"}', values: "100e9-10e6x1200" }
      - { series: 'quorate_disk_used_bytes{instance="a"}', values: "9e9x1200" }
      - { series: 'quorate_disk_used_bytes{instance="b"}', values: "9e9x1200" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 59m, exp_samples: [] }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 120m
        exp_samples: [{ labels: '{alertname="QuorateDiskFilling", instance="a"}', value: 1 }]
      - { expr: ALERTS, eval_time: 1000m, exp_samples: [] }

  - name: a slow disk
    interval: 1m
    input_series:
      - { series: 'quorate_fsync_duration_seconds_bucket{instance="a", le="0.01"}', values: "0+100x9 900+50x20 1900+100x30" }
      - { series: 'quorate_fsync_duration_seconds_bucket{instance="a", le="1"}', values: "0+100x9 900+100x20 2900+100x30" }
      - { series: 'quorate_fsync_duration_seconds_bucket{instance="a", le="+Inf"}', values: "0+100x9 900+100x20 2900+100x30" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 9m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{ labels: '{alertname="QuorateDiskSlow"}', value: 1 }]
      - { expr: ALERTS, eval_time: 45m, exp_samples: [] }

  - name: corrupt data
    interval: 1m
    input_series:
      - { series: 'quorate_damaged_objects_total{instance="a"}', values: "0x9 1x90" }
      - { series: 'quorate_damaged_reads_total{instance="a"}', values: "0x100" }
      - { series: 'quorate_damaged_objects_total{instance="b"}', values: "0x100" }
      - { series: 'quorate_damaged_reads_total{instance="b"}', values: "4x9 5x90" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 9m, exp_samples: [] }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="QuorateDataDamaged", instance="a"}', value: 1 }
          - { labels: '{alertname="QuorateDataDamaged", instance="b"}', value: 1 }
      - { expr: ALERTS, eval_time: 90m, exp_samples: [] }

  - name: buffered and lost audit lines
    interval: 1m
    input_series:
      - { series: 'quorate_audit_lines_buffered{instance="a"}', values: "0x9 30x10 0x80" }
      - { series: 'quorate_audit_lines_lost_total{instance="b"}', values: "4x9 5x90" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 9m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: [{ labels: '{alertname="QuorateAuditLogFailing"}', value: 2 }]
      - { expr: ALERTS, eval_time: 90m, exp_samples: [] }

  - name: a thread that does not keep up
    interval: 1m
    input_series:
      - { series: 'quorate_queue_length{instance="a", thread="shard-0"}', values: "5x9 3000x9 5x9" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 11m, exp_samples: [] }
      - expr: count by (alertname, thread) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: [{ labels: '{alertname="QuorateQueueLong", thread="shard-0"}', value: 1 }]
      - { expr: ALERTS, eval_time: 20m, exp_samples: [] }

  - name: blocked tombstone GC raises one alert, though two nodes report it
    interval: 1m
    input_series:
      - { series: 'quorate_collection_held_up_seconds{instance="a", node="node-3"}', values: "0+60x90 _x40" }
      - { series: 'quorate_collection_held_up_seconds{instance="b", node="node-3"}', values: "0+60x90 _x40" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 60m, exp_samples: [] }
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 61m
        exp_samples: [{ labels: '{alertname="QuorateCollectionHeldUp", node="node-3"}', value: 1 }]
      - { expr: ALERTS, eval_time: 100m, exp_samples: [] }

  - name: clocks that are ahead and behind
    interval: 1m
    input_series:
      - { series: 'quorate_clock_off_milliseconds{instance="a"}', values: "0x9 -20000x9 0x9" }
      - { series: 'quorate_clock_off_milliseconds{instance="b"}', values: "0x9 20000x9 0x9" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="QuorateClockOff"}', value: 2 }]
      - { expr: ALERTS, eval_time: 20m, exp_samples: [] }

  - name: rebalancing that does not finish
    interval: 1m
    input_series:
      - { series: 'quorate_layout_active_versions{instance="a"}', values: "1x9 2x400 1x9" }
      - { series: 'quorate_layout_active_versions{instance="b"}', values: "1x9 2x400 1x9" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 360m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 371m
        exp_samples: [{ labels: '{alertname="QuorateLayoutStuck"}', value: 1 }]
      - { expr: ALERTS, eval_time: 415m, exp_samples: [] }

  - name: keys with many siblings
    interval: 1m
    input_series:
      - { series: 'quorate_siblings_bucket{instance="a", le="25"}', values: "0+10x9 100+10x50" }
      - { series: 'quorate_siblings_count{instance="a"}', values: "0+10x9 101+10x50" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 9m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: [{ labels: '{alertname="QuorateManySiblings"}', value: 1 }]
      - { expr: ALERTS, eval_time: 40m, exp_samples: [] }

  - name: malformed and invalid peer messages
    interval: 1m
    input_series:
      - { series: 'quorate_peer_messages_total{instance="a", outcome="malformed"}', values: "0x9 1x50" }
      - { series: 'quorate_rejected_messages_total{instance="b"}', values: "0x9 1x50" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 9m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: [{ labels: '{alertname="QuorateMessagesRefused"}', value: 2 }]
      - { expr: ALERTS, eval_time: 30m, exp_samples: [] }

  - name: a leader, a follower and a node without a replica raise no alert, whatever their other labels
    interval: 1m
    input_series:
      - { series: 'quorate_strong_leader{job="quorate", instance="a", pod="a"}', values: "1x30" }
      - { series: 'quorate_strong_voters_wanted{job="quorate", instance="a", pod="a"}', values: "3x30" }
      - { series: 'quorate_strong_seats{job="quorate", instance="a", pod="a", kind="voter"}', values: "3x30" }
      - { series: 'quorate_strong_voters_reachable{job="quorate", instance="a", pod="a"}', values: "3x30" }
      - { series: 'quorate_strong_revision{job="quorate", instance="a", pod="a"}', values: "100+50x30" }
      - { series: 'quorate_strong_leader{job="quorate", instance="b", pod="b"}', values: "0x30" }
      - { series: 'quorate_strong_voters_wanted{job="quorate", instance="b", pod="b"}', values: "3x30" }
      - { series: 'quorate_strong_seats{job="quorate", instance="b", pod="b", kind="voter"}', values: "3x30" }
      - { series: 'quorate_strong_voters_reachable{job="quorate", instance="b", pod="b"}', values: "3x30" }
      - { series: 'quorate_strong_revision{job="quorate", instance="b", pod="b"}', values: "90+50x30" }
      - { series: 'quorate_strong_leader{job="quorate", instance="d", pod="d"}', values: "0x30" }
      - { series: 'quorate_strong_voters_wanted{job="quorate", instance="d", pod="d"}', values: "3x30" }
      - { series: 'quorate_strong_seats{job="quorate", instance="d", pod="d", kind="voter"}', values: "0x30" }
      - { series: 'quorate_strong_voters_reachable{job="quorate", instance="d", pod="d"}', values: "0x30" }
      - { series: 'quorate_strong_revision{job="quorate", instance="d", pod="d"}', values: "0x30" }
      - { series: 'quorate_strong_replication_lag_entries{job="quorate", instance="a", node="b"}', values: "20x30" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 30m, exp_samples: [] }

  - name: a cluster version without strong keys needs no leader
    interval: 1m
    input_series:
      - { series: 'quorate_strong_leader{job="quorate", instance="a"}', values: "0x30" }
      - { series: 'quorate_strong_voters_wanted{job="quorate", instance="a"}', values: "0x30" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 30m, exp_samples: [] }

  - name: two voters that are both reachable are all that two nodes can have
    interval: 1m
    input_series:
      - { series: 'quorate_strong_seats{job="quorate", instance="a", kind="voter"}', values: "2x30" }
      - { series: 'quorate_strong_voters_reachable{job="quorate", instance="a"}', values: "2x30" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 30m, exp_samples: [] }

  - name: no leader
    interval: 1m
    input_series:
      - { series: 'quorate_strong_leader{job="quorate", instance="a"}', values: "1x9 0x19" }
      - { series: 'quorate_strong_leader{job="quorate", instance="b"}', values: "0x19 1x9" }
      - { series: 'quorate_strong_voters_wanted{job="quorate", instance="b"}', values: "3x30" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 10m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples: [{ labels: '{alertname="QuorateStrongNoLeader"}', value: 1 }]
      - { expr: ALERTS, eval_time: 20m, exp_samples: [] }

  - name: too few voters, across a change of leader
    interval: 1m
    input_series:
      - { series: 'quorate_strong_leader{job="quorate", instance="a"}', values: "1x14 0x25" }
      - { series: 'quorate_strong_leader{job="quorate", instance="b"}', values: "0x14 1x25" }
      - { series: 'quorate_strong_seats{job="quorate", instance="a", kind="voter"}', values: "3x9 1x19 3x9" }
      - { series: 'quorate_strong_seats{job="quorate", instance="b", kind="voter"}', values: "3x9 1x19 3x9" }
      - { series: 'quorate_strong_voters_wanted{job="quorate", instance="a"}', values: "3x40" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 19m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateStrongTooFewVoters"}', value: 1 }]
      - { expr: ALERTS, eval_time: 30m, exp_samples: [] }

  - name: five voters can spare one, but not two
    interval: 1m
    input_series:
      - { series: 'quorate_strong_seats{job="quorate", instance="a", kind="voter"}', values: "5x30" }
      - { series: 'quorate_strong_voters_reachable{job="quorate", instance="a"}', values: "4x9 3x9 5x9" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 12m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 13m
        exp_samples: [{ labels: '{alertname="QuorateStrongQuorumAtRisk"}', value: 1 }]
      - { expr: ALERTS, eval_time: 20m, exp_samples: [] }

  - name: a follower that is far behind
    interval: 1m
    input_series:
      - { series: 'quorate_strong_replication_lag_entries{job="quorate", instance="a", node="b"}', values: "5x9 5000x9 5x9" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: [] }
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="QuorateStrongReplicationLag", node="b"}', value: 1 }]
      - { expr: ALERTS, eval_time: 20m, exp_samples: [] }

  - name: a follower that acknowledges none of a few writes, beside one whose lag varies
    interval: 1m
    input_series:
      - { series: 'quorate_strong_replication_lag_entries{job="quorate", instance="a", node="b"}', values: "0x9 1x4 2x9 0x9" }
      - { series: 'quorate_strong_replication_lag_entries{job="quorate", instance="a", node="c"}', values: "1 3 2 1 1 4 2 2 5 1 2 3 3 4 1 2 2 3 1 5 6 2 1 1 3 2" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 16m, exp_samples: [] }
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 17m
        exp_samples: [{ labels: '{alertname="QuorateStrongReplicationLag", node="b"}', value: 1 }]
      - { expr: ALERTS, eval_time: 26m, exp_samples: [] }

  - name: a replica that misses a single write
    interval: 1m
    input_series:
      - { series: 'quorate_strong_revision{job="quorate", instance="a"}', values: "7x9 8x20" }
      - { series: 'quorate_strong_revision{job="quorate", instance="b"}', values: "7x19 8x10" }
      - { series: 'quorate_strong_seats{job="quorate", instance="a", kind="voter"}', values: "3x30" }
      - { series: 'quorate_strong_seats{job="quorate", instance="b", kind="voter"}', values: "3x30" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: [] }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="QuorateStrongReplicaStale", instance="b"}', value: 1 }]
      - { expr: ALERTS, eval_time: 20m, exp_samples: [] }

  - name: rejected requests for strong keys; clients' mistakes do not count
    interval: 1m
    input_series:
      - { series: 'quorate_strong_requests_total{job="quorate", instance="a", operation="transaction", outcome="ok"}', values: "0+600x40" }
      - { series: 'quorate_strong_requests_total{job="quorate", instance="a", operation="transaction", outcome="invalid_argument"}', values: "0+600x40" }
      - { series: 'quorate_strong_requests_total{job="quorate", instance="a", operation="transaction", outcome="disk_full"}', values: "0x9 600+600x9 6000x20" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 11m, exp_samples: [] }
      - expr: count by (alertname, outcome) (ALERTS{alertstate="firing"})
        eval_time: 13m
        exp_samples: [{ labels: '{alertname="QuorateStrongRequestsRejected", outcome="disk_full"}', value: 1 }]
      - { expr: ALERTS, eval_time: 30m, exp_samples: [] }

  - name: a region is cut off for ten minutes, beside one that keeps up
    interval: 1m
    input_series:
      - { series: 'quorate_region_lag_seconds{job="quorate", instance="a", region="us"}', values: "0+60x10 1x5" }
      - { series: 'quorate_region_lag_seconds{job="quorate", instance="a", region="asia"}', values: "2x16" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 4m, exp_samples: [] }
      - expr: count by (alertname, region) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="QuorateRegionLagging", region="us"}', value: 1 }]
      - { expr: ALERTS, eval_time: 12m, exp_samples: [] }

  - name: the clocks of a region are ahead
    interval: 1m
    input_series:
      - { series: 'quorate_region_clock_skew_milliseconds{instance="a", region="us"}', values: "0x9 20000x9 0x9" }
      - { series: 'quorate_region_clock_skew_milliseconds{instance="b", region="eu"}', values: "0x9 -20000x9 0x9" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: [] }
      - expr: count by (alertname, region) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="QuorateRegionClockSkew", region="us"}', value: 1 }]
      - { expr: ALERTS, eval_time: 20m, exp_samples: [] }

  - name: a certificate becomes due at 10m, and is renewed at 30m
    interval: 1m
    input_series:
      - { series: 'quorate_warnings{instance="a", code="certificate_expiring"}', values: "0x9 1x19 0x10" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 9m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="QuorateCertificateExpiring"}', value: 1 }]
      - { expr: ALERTS, eval_time: 35m, exp_samples: [] }

  - name: keys with many siblings, as Prometheus 3 stores their bucket
    interval: 1m
    input_series:
      - { series: 'quorate_siblings_bucket{instance="a", le="25.0"}', values: "0+10x9 100+10x50" }
      - { series: 'quorate_siblings_count{instance="a"}', values: "0+10x9 101+10x50" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: [{ labels: '{alertname="QuorateManySiblings"}', value: 1 }]

  - name: a node's own warnings raise alerts until they end
    interval: 1m
    input_series:
      - { series: 'quorate_warnings{instance="a", code="disk_full"}', values: "1x20 0x20" }
      - { series: 'quorate_warnings{instance="a", code="redundancy_lost"}', values: "1x20 0x20" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="QuorateDiskUnwritable"}', value: 1 }
          - { labels: '{alertname="QuorateRedundancyLost"}', value: 1 }
      - { expr: ALERTS, eval_time: 30m, exp_samples: [] }

  - name: hourly backups stop after the one at 1h
    interval: 2m
    input_series:
      - { series: 'quorate_backup_last_success_timestamp_seconds{instance="a"}', values: "0x29 3600x80" }
      - { series: 'quorate_backup_interval_seconds{instance="a"}', values: "3600x110" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 3h, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3h30m
        exp_samples: [{ labels: '{alertname="QuorateBackupTooOld"}', value: 1 }]

  - name: the exporter of hourly backups stops at 1h, and that of another job is replaced
    interval: 2m
    input_series:
      - { series: 'quorate_backup_last_success_timestamp_seconds{job="gone", instance="a"}', values: "3600x30" }
      - { series: 'quorate_backup_interval_seconds{job="gone", instance="a"}', values: "3600x30" }
      - { series: 'quorate_backup_last_success_timestamp_seconds{job="moved", instance="b"}', values: "3600x30" }
      - { series: 'quorate_backup_interval_seconds{job="moved", instance="b"}', values: "3600x30" }
      - { series: 'quorate_backup_last_success_timestamp_seconds{job="moved", instance="c"}', values: "_x30 3600+120x80" }
      - { series: 'quorate_backup_interval_seconds{job="moved", instance="c"}', values: "_x30 3600x80" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 3h, exp_samples: [] }
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 3h30m
        exp_samples: [{ labels: '{alertname="QuorateBackupTooOld", job="gone"}', value: 1 }]
