# Prometheus alerts for Quorate. The rule on `up` expects the nodes to be scraped as the job `quorate`.
groups:
  - name: quorate
    rules:
      - alert: QuorateNodeUnreachable
        expr: up{job="quorate"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          description: >-
            The process is down, hangs, or requires a token that Prometheus does not send. Check its log and restart
            it.
          manual: docs/monitoring.md#prometheus

      - alert: QuorateRestarts
        expr: resets(quorate_uptime_seconds[30m]) > 2
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in 30 minutes"
          description: >-
            The process exits or is killed, for example when it runs out of memory. Check the last lines of its log.

      - alert: QuorateNotReady
        expr: quorate_ready == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: "The response of /ready shows what the node is waiting for. Do not stop another node meanwhile."
          manual: docs/monitoring.md#readiness

      - alert: QuorateCertificateExpiring
        expr: quorate_warnings{code=~"certificate_expiring|certificate_expired"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires soon, or has expired"
          description: "`quorate status` names it and its date. Renew it; the node reloads its TLS files without a restart."
          manual: docs/security.md#expiry

      - alert: QuorateForeignSeeds
        expr: quorate_foreign_seeds > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has seeds that belong to another cluster"
          description: >-
            /ready lists them. If they are wrong, correct --seed-nodes. If the two clusters should be one, back up one
            of them, restart its nodes with empty data directories, and restore the backup.
          manual: docs/troubleshooting.md#seeds-in-another-cluster

      - alert: QuorateTransferStalled
        expr: quorate_transfer_stalled_seconds >= 300
        labels: { severity: warning }
        annotations:
          summary: "A transfer on {{ $labels.instance }} has made no progress for {{ $value | humanizeDuration }}"
          description: >-
            A rebalancing, hinted handoff or Raft snapshot is stuck. Find the other node with `quorate layout show` or
            `quorate strong status`, and check its disk and the link to it.
          manual: docs/monitoring.md#warnings

      - alert: QuorateMemberDead
        expr: max without (instance) (quorate_members{status="dead"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Dead members: {{ $value }}"
          description: >-
            `quorate members` lists them. Restart them, or replace or remove those that are lost. Until then other
            nodes hold hints for them, and tombstone garbage collection is blocked.
          manual: docs/membership.md#rebalancing-and-decommissioning

      - alert: QuorateKeysUnavailable
        expr: |
          max without (instance) (
            quorate_affected_ring_ratio{state=~"reads_only_newer|reads_refused|writes_refused"}
          ) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of all keys are affected by dead owners: {{ $labels.state }}"
          description: >-
            reads_only_newer: these keys cannot be read until enough owners return, unless written during the outage.
            reads_refused, writes_refused: all such requests fail. `quorate status` counts the keys, and
            `quorate members` lists the dead or unreachable nodes. Restart or reconnect them.
          manual: docs/monitoring.md#keys-that-cannot-be-read-or-written

      - alert: QuorateRequestsFail
        expr: |
          sum without (instance, operation) (
            rate(quorate_requests_total{outcome=~"quorum_not_met|timeout|overloaded|storage_failed|disk_full"}[5m])
          )
          / ignoring (outcome) group_left
          sum without (instance, operation, outcome) (rate(quorate_requests_total[5m]))
          > 0.01
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of all requests fail with {{ $labels.outcome }}"
          description: >-
            quorum_not_met: too few owners of a key are reachable. timeout, overloaded: nodes or their disks are too
            slow for the load. storage_failed, disk_full: a disk has failed or is full.
          manual: docs/api.md#errors

      - alert: QuorateHintsRefused
        expr: increase(quorate_hints_total{outcome="refused"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is rejecting hints for an unreachable node"
          description: >-
            The unreachable node has exceeded the hint limit, and will miss writes until anti-entropy repairs them.
            Bring it back, or replace or remove it.
          manual: docs/membership.md#rebalancing-and-decommissioning

      - alert: QuorateDiskLow
        expr: quorate_disk_free_bytes < 2 * 1024 * 1024 * 1024 and quorate_disk_used_bytes > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of free disk space"
          description: "The node will soon reject writes. Add disk space, or move some of its keys to other nodes."
          manual: docs/recovery.md#a-disk-is-full

      - alert: QuorateDiskUnwritable
        expr: quorate_warnings{code=~"disk_full|disk_hung"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} stores no writes: {{ $labels.code }}"
          description: "Run `quorate status` to see whether the other owners still accept them, and what to do."
          manual: docs/monitoring.md#warnings

      - alert: QuorateRedundancyLost
        expr: max without (instance) (quorate_warnings{code="redundancy_lost"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Each key has fewer replicas than the replication factor"
          description: "Too few owners are left. Add nodes, or lower the replication factor with `quorate layout apply`."
          manual: docs/monitoring.md#warnings

      - alert: QuorateDiskFilling
        expr: predict_linear(quorate_disk_free_bytes[6h], 24 * 3600) < 0 and quorate_disk_used_bytes > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day"
          description: "The forecast is based on the last six hours. Add disk space or nodes."
          manual: docs/recovery.md#a-disk-is-full

      - alert: QuorateDiskSlow
        expr: histogram_quantile(0.99, rate(quorate_fsync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: >-
            Durable writes wait for fsync. The disk is too slow or shared with other processes: move the data to
            another disk.
          manual: docs/consistency.md#durability

      - alert: QuorateDataDamaged
        expr: increase(quorate_damaged_objects_total[1h]) > 0 or increase(quorate_damaged_reads_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has detected corrupt data on its disk"
          description: >-
            Corrupt objects are restored from their other owners. The log lists them, and those that no owner can
            read. Replace the disk.
          manual: docs/corruption.md#a-key-is-corrupt

      - alert: QuorateAuditLogFailing
        expr: quorate_audit_lines_buffered > 0 or increase(quorate_audit_lines_lost_total[1h]) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit log, or has lost lines in the last hour"
          description: >-
            The node's log has the cause and the number of lines. Make the file writable before you restart the node,
            or the buffered lines are lost too.
          manual: docs/audit.md#rotation-and-limits

      - alert: QuorateQueueLong
        expr: quorate_queue_length > 2048
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} inputs are queued for thread {{ $labels.thread }} on {{ $labels.instance }}"
          description: >-
            The node is short of CPU, and rejects requests at a queue length of 4,096. A CPU profile shows the cause.
          manual: docs/monitoring.md#diagnostic-commands

      - alert: QuorateCollectionHeldUp
        expr: max without (instance) (quorate_collection_held_up_seconds) > 3600
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} has blocked tombstone GC for {{ $value | humanizeDuration }}"
          description: >-
            Deleted and expired keys use disk space until every member agrees to collect them. The node is down, or
            its clock is behind: restart it, correct its clock, or remove it.
          manual: docs/membership.md#rebalancing-and-decommissioning

      - alert: QuorateClockOff
        expr: abs(quorate_clock_off_milliseconds) > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by {{ $value }} ms"
          description: >-
            Once the offset reaches a minute, the node rejects writes with a TTL. Synchronise its clock with NTP.
          manual: docs/api.md#expiry-ttl

      - alert: QuorateLayoutStuck
        expr: min without (instance) (quorate_layout_active_versions) > 1
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: "Rebalancing has not finished after six hours"
          description: >-
            `quorate layout show` reports how many slices have moved, and how many each owner holds. Bring back any
            owner that is behind, or revert the layout change.
          manual: docs/membership.md#rebalancing-and-decommissioning

      # Prometheus 3 stores the bound 25 as "25.0".
      - alert: QuorateRegionLagging
        expr: max by (job, cluster, namespace, region) (quorate_region_lag_seconds) >= 300
        labels: { severity: warning }
        annotations:
          summary: "The region {{ $labels.region }} is {{ $value | humanizeDuration }} behind"
          description: >-
            It lacks writes of another region, which would be lost with that one. Check the link, and that its nodes are
            running and have free disk space.
          manual: docs/regions.md#lag-and-backlog

      - alert: QuorateRegionClockSkew
        expr: max by (job, cluster, namespace, region) (quorate_region_clock_skew_milliseconds) > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clocks of the region {{ $labels.region }} are {{ $value }} ms ahead of another region's"
          description: >-
            Values with a TTL expire earlier there. Find the region whose clocks are wrong, and synchronise them with NTP.
          manual: docs/regions.md#clocks

      - alert: QuorateManySiblings
        expr: |
          increase(quorate_siblings_count[15m])
          - ignoring (le) increase(quorate_siblings_bucket{le=~"25|25[.]0"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reads keys with more than 25 siblings"
          description: >-
            Clients are writing these keys without the context of a read. At 100 siblings, such writes are rejected.
            The log lists the keys.
          manual: docs/api.md#siblings

      - alert: QuorateMessagesRefused
        expr: |
          increase(quorate_peer_messages_total{outcome="malformed"}[15m]) > 0
          or increase(quorate_rejected_messages_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is receiving malformed or invalid peer messages"
          description: >-
            A process outside this cluster is connecting to the node, or the network is corrupting messages. Restrict
            access to members, and configure a peer secret.
          manual: docs/security.md#nodes

  # These compare the nodes of one cluster, which they identify by the labels job, cluster and namespace.
  - name: quorate-strong-keys
    rules:
      - alert: QuorateStrongNoLeader
        expr: |
          max by (job, cluster, namespace) (quorate_strong_leader) == 0
          and max by (job, cluster, namespace) (quorate_strong_voters_wanted) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The strong keys have no Raft leader"
          description: >-
            Reads and writes of strong keys fail, and locks cannot be renewed. `quorate strong status` lists the voters:
            bring back a majority. If it is lost permanently, run `quorate strong force`.
          manual: docs/monitoring.md#strong-keys

      - alert: QuorateStrongTooFewVoters
        expr: |
          max by (job, cluster, namespace) (
            quorate_strong_seats{kind="voter"} and ignoring (kind) quorate_strong_leader == 1
          )
          < max by (job, cluster, namespace) (quorate_strong_voters_wanted)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Raft voters of the strong keys: {{ $value }}, fewer than the layout calls for"
          description: >-
            Fewer failures are tolerated than the cluster's size suggests. A new voter is down, has a full disk, or is
            still receiving its snapshot: `quorate strong status` shows the learners and their lag.
          manual: docs/monitoring.md#strong-keys

      - alert: QuorateStrongQuorumAtRisk
        expr: |
          max by (job, cluster, namespace) (quorate_strong_voters_reachable)
          <= floor(max by (job, cluster, namespace) (quorate_strong_seats{kind="voter"}) / 2) + 1
          and max by (job, cluster, namespace) (quorate_strong_voters_reachable)
          < max by (job, cluster, namespace) (quorate_strong_seats{kind="voter"})
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "Reachable Raft voters of the strong keys: {{ $value }}, with none to spare"
          description: >-
            The strong keys have lost their quorum, or will with the next failure. Do not restart a node. `quorate
            members` names the dead nodes: start or replace them.
          manual: docs/monitoring.md#strong-keys

      - alert: QuorateStrongReplicationLag
        # The second part finds a node that acknowledges nothing, in a cluster with few writes: its lag only grows.
        expr: |
          max by (job, cluster, namespace, node) (
            quorate_strong_replication_lag_entries > 1000
            or (
              quorate_strong_replication_lag_entries > 0
              and resets(quorate_strong_replication_lag_entries[15m]) == 0
              and delta(quorate_strong_replication_lag_entries[15m]) > 0
              and quorate_strong_replication_lag_entries offset 2m > 0
            )
          )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} is {{ $value }} Raft log entries behind the leader"
          description: "The node is down, or its disk is stalled or full, or it is too slow for the write load."
          manual: docs/monitoring.md#strong-keys

      - alert: QuorateStrongReplicaStale
        expr: |
          quorate_strong_revision
          < on (job, cluster, namespace) group_left max by (job, cluster, namespace) (quorate_strong_revision offset 2m)
          and ignoring (kind) quorate_strong_seats{kind="voter"} > 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "The strong keys at {{ $labels.instance }} are more than two minutes behind"
          description: >-
            The node runs, but does not receive or apply writes. Check its free space, its log and its connection to the
            leader.
          manual: docs/monitoring.md#strong-keys

      - alert: QuorateStrongRequestsRejected
        expr: |
          sum by (job, cluster, namespace, outcome) (
            rate(quorate_strong_requests_total{outcome=~"quorum_not_met|overloaded|disk_full|storage_failed|not_ready"}[5m])
          )
          / ignoring (outcome) group_left
          sum by (job, cluster, namespace) (rate(quorate_strong_requests_total[5m]))
          > 0.01
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests for strong keys fail with {{ $labels.outcome }}"
          description: >-
            quorum_not_met: no leader, or no majority in time. overloaded: too many requests in flight. disk_full,
            storage_failed: a disk is full or corrupt. not_ready: the Raft group is not bootstrapped, or an upgrade is
            not finished.
          manual: docs/api.md#errors

      - alert: QuorateBackupTooOld
        # The second half applies while no exporter of the job responds. It ignores the instance, which a new pod changes.
        expr: >-
          time() - quorate_backup_last_success_timestamp_seconds > 2 * quorate_backup_interval_seconds
          or (
            time() - max by (job) (last_over_time(quorate_backup_last_success_timestamp_seconds[15d]))
            > 2 * max by (job) (last_over_time(quorate_backup_interval_seconds[15d]))
            unless on (job) quorate_backup_interval_seconds
          )
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The newest complete backup at {{ or $labels.instance $labels.job }} is more than two intervals old"
          description: >-
            The scheduled backup or its exporter has stopped, or its runs fail or are incomplete. Its standard error has the cause.
          manual: docs/backups.md#scheduled-backups
