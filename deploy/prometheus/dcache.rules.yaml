# Alert rules for Prometheus. Each `runbook` is a page of docs/. Load the file with `rule_files` in prometheus.yml.
groups:
  - name: dcache
    rules:
      - alert: DcacheNoLeader
        expr: max by (job) (raft_has_leader) == 0
        # Longer than an automatic failover.
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: 'The cluster {{ $labels.job }} has no leader, so it cannot serve writes or linearizable reads.'
          runbook: docs/runbooks/lost-quorum.md
      - alert: DcacheWriteOutage
        expr: max by (job) (dcache_write_outage and raft_is_leader == 1) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.job }} has a leader, but accepts no writes. dcache-client status shows the cause.'
          runbook: docs/observability.md#fault-tolerance
      - alert: DcacheClusterWarnings
        expr: max by (job) (dcache_cluster_warnings and raft_is_leader == 1) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Members of {{ $labels.job }} need attention. dcache-client status shows the warnings.'
          runbook: docs/observability.md#fault-tolerance
      - alert: DcacheBeganAgain
        # Of the whole cluster, because a new node counts the earlier resets while it catches up.
        expr: max by (job) (dcache_renewals_total) > min_over_time(max by (job) (dcache_renewals_total)[1h:1m])
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.job }} has lost its keys or its last changes, because a majority of its nodes restarted at once.'
          runbook: docs/operations.md#lost-quorum
      - alert: DcacheWritesLost
        # The loss usually precedes the first scrape of the instance, so increase() would miss it.
        expr: dcache_write_losses_total > 0 and time() - dcache_last_write_loss_timestamp_seconds < 900
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.job }} has recovered from a failure, and may have lost acknowledged writes. dcache-client status shows the cause.'
          runbook: docs/guarantees.md#what-a-crash-loses
      - alert: DcacheWritesRefused
        expr: sum by (job, reason) (increase(dcache_writes_refused_total[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.job }} is rejecting writes because of its {{ $labels.reason }}.'
          runbook: docs/observability.md#alerts
      - alert: DcacheMemoryNearlyFull
        expr: max by (job) (store_unevictable_bytes / store_max_bytes) > 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'Keys that are never evicted use {{ $value | humanizePercentage }} of the memory limit of {{ $labels.job }}.'
          runbook: docs/observability.md#alerts
      - alert: DcacheObjectStoreSilent
        expr: dcache_backup_silence_seconds > 30
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.job }} could not read its object store for {{ $value | humanizeDuration }}.'
          runbook: docs/backup.md#monitoring
      - alert: DcacheNotReady
        expr: dcache_ready == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is not ready: it is catching up, has no leader, or has a disk problem.'
          runbook: docs/troubleshooting.md#a-node-does-not-join
      - alert: DcacheMemberFailed
        # A failed voter loses its vote when it is replaced. Gossip would remember it for a day.
        expr: max by (job) (raft_voters_failed and raft_is_leader == 1) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} voters of {{ $labels.job }} are not responding. They will be removed after --remove-failed-after.'
          runbook: docs/runbooks/members.md
      - alert: DcacheMemberNotReplaced
        # Every node reports this, so a change of leader does not interrupt the alert.
        expr: max by (job) (dcache_lost_members) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.job }} has removed a failed member, and no node has replaced it.'
          runbook: docs/runbooks/members.md#a-lost-node
      - alert: DcacheOneFailureFromLoss
        # A healthy cluster that is too small to survive a failure needs no repair.
        # A lost member counts on every node, so that a change of leader does not interrupt the alert.
        expr: >-
          max by (job) (dcache_tolerated_failures == 0 and dcache_unhealthy_members > 0 and raft_voters > 1 and raft_is_leader == 1)
          or (max by (job) (dcache_tolerated_failures) == 0 and max by (job) (dcache_lost_members) > 0)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.job }} loses its majority if one more node fails.'
          runbook: docs/runbooks/members.md
      - alert: DcacheFrequentElections
        # A deployment transfers the leadership, which does not count.
        expr: sum by (job) (increase(raft_timeout_elections_total[10m])) > 3
        labels: { severity: warning }
        annotations:
          summary: 'The leader of {{ $labels.job }} changes often: the network, a disk or a CPU is too slow.'
          runbook: docs/troubleshooting.md
      - alert: DcacheDiskFull
        expr: raft_disk_full == 1
        labels: { severity: critical }
        annotations:
          summary: 'The disk of {{ $labels.instance }} has no space for more data. If this is true for a majority, writes are rejected.'
          runbook: docs/runbooks/full-disk.md
      - alert: DcacheCertificateExpires
        # The node derives the time of the warning from the certificate's lifetime.
        expr: (dcache_certificate_expiry_timestamp_seconds - time()) and dcache_certificate_warning_timestamp_seconds < time()
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The certificate for --{{ $labels.flag }} of {{ $labels.instance }} {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}.'
          runbook: docs/runbooks/secrets.md#expiry
      - alert: DcacheBackupLate
        expr: dcache_backup_age_seconds > 120
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The backup of {{ $labels.job }} is missing the writes from the last {{ $value | humanizeDuration }}.'
          runbook: docs/backup.md#monitoring
      - alert: DcacheSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(raft_append_latency_seconds_bucket[5m]))) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'One write in a hundred to the log of {{ $labels.instance }} takes {{ $value | humanizeDuration }}.'
          runbook: docs/sizing.md#memory
      - alert: DcacheFollowerLags
        expr: raft_follower_lag_entries > 10000
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.node }} is {{ $value }} entries behind and may need a snapshot.'
          runbook: docs/troubleshooting.md
      - alert: DcacheSlowRequests
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(dcache_request_duration_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'One request in a hundred to {{ $labels.instance }} takes {{ $value | humanizeDuration }}. The log and the web UI at /-/ list the slow requests.'
          runbook: docs/performance.md
      - alert: DcacheRefusesWrites
        expr: sum by (instance) (rate(dcache_request_errors_total{code="busy"}[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is rejecting requests, because more are arriving than the cluster can process.'
          runbook: docs/sizing.md#memory
      - alert: DcacheEvictsCollections
        expr: max by (job) (increase(store_evicted_collections_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: 'The cache {{ $labels.job }} is full and evicts collections without a TTL, such as queues.'
          runbook: docs/operations.md#eviction
      - alert: DcacheTooSmall
        expr: >-
          sum by (job) (rate(store_evictions_total[15m])) > 0 and
          sum by (job) (rate(dcache_read_hits_total[15m]))
          / (sum by (job) (rate(dcache_read_hits_total[15m])) + sum by (job) (rate(dcache_read_misses_total[15m]))) < 0.5
        for: 30m
        labels: { severity: info }
        annotations:
          summary: 'The cache {{ $labels.job }} evicts entries, and half of the reads miss.'
          runbook: docs/sizing.md#memory
