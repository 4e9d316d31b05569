# What the rules say of some situations: promtool test rules dcache.rules.test.yaml
rule_files: [dcache.rules.yaml]
evaluation_interval: 10s
tests:
  - interval: 10s
    input_series:
      - { series: 'raft_has_leader{job="dcache", instance="a"}', values: '1x5 0x20' }
      - { series: 'raft_has_leader{job="dcache", instance="b"}', values: '1x5 0x20' }
      - { series: 'raft_has_leader{job="other", instance="c"}', values: '1x25' }
    alert_rule_test:
      - { eval_time: 50s, alertname: DcacheNoLeader, exp_alerts: [] }
      - eval_time: 90s
        alertname: DcacheNoLeader
        exp_alerts:
          - exp_labels: { job: dcache, severity: critical }
            exp_annotations:
              summary: 'The cluster dcache has no leader, so it cannot serve writes or linearizable reads.'
              runbook: docs/runbooks/lost-quorum.md
  # A majority in memory restarted. New nodes report the present value from their start.
  - interval: 1m
    input_series:
      - { series: 'dcache_renewals_total{job="dcache", instance="a"}', values: '0x5 1x20' }
      - { series: 'dcache_renewals_total{job="dcache", instance="b"}', values: '_x5 1x20' }
      - { series: 'dcache_renewals_total{job="other", instance="c"}', values: '1x25' }
    alert_rule_test:
      - eval_time: 10m
        alertname: DcacheBeganAgain
        exp_alerts:
          - exp_labels: { job: dcache, severity: warning }
            exp_annotations:
              summary: dcache has lost its keys or its last changes, because a majority of its nodes restarted at once.
              runbook: docs/operations.md#lost-quorum
  # The storage of one cluster fails. Another cluster uploads at each interval.
  - interval: 1m
    input_series:
      - { series: 'dcache_backup_age_seconds{job="late", instance="a"}', values: '0+60x10' }
      - { series: 'dcache_backup_age_seconds{job="healthy", instance="b"}', values: '4x10' }
    alert_rule_test:
      - eval_time: 5m
        alertname: DcacheBackupLate
        exp_alerts:
          - exp_labels: { job: late, instance: a, severity: critical }
            exp_annotations:
              summary: The backup of late is missing the writes from the last 5m 0s.
              runbook: docs/backup.md#monitoring
  # One of three voters has failed: the next failure costs the majority. Of five, two may fail.
  - interval: 1m
    input_series:
      - { series: 'raft_voters{job="three", instance="a"}', values: '3x20' }
      - { series: 'dcache_unhealthy_members{job="three", instance="a"}', values: '1x20' }
      - { series: 'dcache_tolerated_failures{job="three", instance="a"}', values: '0x20' }
      - { series: 'raft_is_leader{job="three", instance="a"}', values: '1x20' }
      - { series: 'raft_voters{job="five", instance="a"}', values: '5x20' }
      - { series: 'dcache_unhealthy_members{job="five", instance="a"}', values: '1x20' }
      - { series: 'dcache_tolerated_failures{job="five", instance="a"}', values: '1x20' }
      - { series: 'raft_is_leader{job="five", instance="a"}', values: '1x20' }
      - { series: 'raft_voters{job="healthy", instance="a"}', values: '2x20' }
      - { series: 'dcache_unhealthy_members{job="healthy", instance="a"}', values: '0x20' }
      - { series: 'dcache_tolerated_failures{job="healthy", instance="a"}', values: '0x20' }
      - { series: 'raft_is_leader{job="healthy", instance="a"}', values: '1x20' }
    alert_rule_test:
      - eval_time: 10m
        alertname: DcacheOneFailureFromLoss
        exp_alerts:
          - exp_labels: { job: three, severity: critical }
            exp_annotations:
              summary: three loses its majority if one more node fails.
              runbook: docs/runbooks/members.md
  - interval: 1m
    input_series:
      - { series: 'store_evicted_collections_total{job="dcache", instance="a"}', values: '0x5 1x20' }
      - { series: 'store_evicted_collections_total{job="other", instance="b"}', values: '3x25' }
    alert_rule_test:
      - eval_time: 10m
        alertname: DcacheEvictsCollections
        exp_alerts:
          - exp_labels: { job: dcache, severity: warning }
            exp_annotations:
              summary: The cache dcache is full and evicts collections without a TTL, such as queues.
              runbook: docs/operations.md#eviction
  # Three clusters have lost a member. One has got a replacement, and one has no fault tolerance left.
  - interval: 1m
    input_series:
      - { series: 'dcache_lost_members{job="replaced"}', values: '0x10 1x20 0x600' }
      - { series: 'dcache_tolerated_failures{job="replaced"}', values: '1x10 0x20 1x600' }
      - { series: 'dcache_lost_members{job="shrunk"}', values: '0x10 1x600' }
      - { series: 'dcache_tolerated_failures{job="shrunk"}', values: '1x10 0x600' }
      - { series: 'dcache_lost_members{job="large"}', values: '0x10 1x600' }
      - { series: 'dcache_tolerated_failures{job="large"}', values: '2x10 1x600' }
      - { series: 'raft_leader_changes_total{job="replaced"}', values: '0x35 6x20' }
      - { series: 'raft_timeout_elections_total{job="flapping"}', values: '0+1x600' }
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 8h
        exp_samples:
          - { labels: '{alertname="DcacheMemberNotReplaced", job="shrunk"}', value: 1 }
          - { labels: '{alertname="DcacheOneFailureFromLoss", job="shrunk"}', value: 1 }
          - { labels: '{alertname="DcacheMemberNotReplaced", job="large"}', value: 1 }
          - { labels: '{alertname="DcacheFrequentElections", job="flapping"}', value: 1 }
  # Only the leader's assessment counts.
  - interval: 1m
    input_series:
      - { series: 'dcache_write_outage{job="stalled", instance="a"}', values: '1x20' }
      - { series: 'dcache_cluster_warnings{job="stalled", instance="a"}', values: '2x20' }
      - { series: 'raft_is_leader{job="stalled", instance="a"}', values: '1x20' }
      - { series: 'dcache_write_outage{job="isolated", instance="a"}', values: '1x20' }
      - { series: 'dcache_cluster_warnings{job="isolated", instance="a"}', values: '2x20' }
      - { series: 'raft_is_leader{job="isolated", instance="a"}', values: '0x20' }
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="DcacheWriteOutage", job="stalled"}', value: 1 }
          - { labels: '{alertname="DcacheClusterWarnings", job="stalled"}', value: 1 }
  # One certificate is overdue, one has expired, and one is renewed automatically before its warning.
  - interval: 1m
    input_series:
      - { series: 'dcache_certificate_expiry_timestamp_seconds{instance="a", flag="peer-tls-ca-file"}', values: '87000x20' }
      - { series: 'dcache_certificate_warning_timestamp_seconds{instance="a", flag="peer-tls-ca-file"}', values: '300x20' }
      - { series: 'dcache_certificate_expiry_timestamp_seconds{instance="b", flag="server-tls-cert-file"}', values: '500x20' }
      - { series: 'dcache_certificate_warning_timestamp_seconds{instance="b", flag="server-tls-cert-file"}', values: '400x20' }
      - { series: 'dcache_certificate_expiry_timestamp_seconds{instance="c", flag="server-tls-cert-file"}', values: '3900x3 90000x16' }
      - { series: 'dcache_certificate_warning_timestamp_seconds{instance="c", flag="server-tls-cert-file"}', values: '444x3 86544x16' }
    alert_rule_test:
      - { eval_time: 4m, alertname: DcacheCertificateExpires, exp_alerts: [] }
      - eval_time: 10m
        alertname: DcacheCertificateExpires
        exp_alerts:
          - exp_labels: { instance: a, flag: peer-tls-ca-file, severity: warning }
            exp_annotations:
              summary: The certificate for --peer-tls-ca-file of a expires in 1d 0h 0m 0s.
              runbook: docs/runbooks/secrets.md#expiry
          - exp_labels: { instance: b, flag: server-tls-cert-file, severity: warning }
            exp_annotations:
              summary: The certificate for --server-tls-cert-file of b has expired.
              runbook: docs/runbooks/secrets.md#expiry
