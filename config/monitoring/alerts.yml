# Alert rules for Prometheus. They apply to all jobs whose name starts with "strongroom", and each job
# must be one cluster. docs/operate/monitoring.md explains the setup.

groups:
  - name: strongroom-availability
    rules:
      # An active node can be missing for up to 60 s in a failover, the highest ha_lock_ttl.
      - alert: StrongroomNoActiveNode
        expr: |
          count by (job) (up{job=~"strongroom.*"})
          unless on (job) vault_core_active{job=~"strongroom.*"} == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'Prometheus finds no active node in {{ $labels.job }}.'
          remedy: >-
            Run "strongroom status" on each node. Start the stopped nodes and unseal the sealed
            ones. If they all run, their logs say why none becomes active.

      # The nodes are scraped at different times, so two can seem active during a failover.
      - alert: StrongroomSeveralActiveNodes
        expr: |
          sum by (job) (vault_core_active{job=~"strongroom.*"}) > 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }} has {{ $value }} active nodes.'
          remedy: >-
            Compare the cluster IDs in "strongroom status". Give each cluster its own job. If a node
            was initialized by mistake, remove it from the load balancer.

      - alert: StrongroomNoStandby
        expr: |
          sum by (job) (vault_core_unsealed{job=~"strongroom.*"}) == 1
          and count by (job) (up{job=~"strongroom.*"}) > 1
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: 'Only one node of {{ $labels.job }} is unsealed, so no other can take over.'
          remedy: >-
            Start and unseal the other nodes. Do not stop the active node before that.

      - alert: StrongroomNodeDown
        expr: |
          up{job=~"strongroom.*"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Prometheus cannot scrape {{ $labels.instance }}.'
          remedy: >-
            Read the error on Prometheus' page of targets. Start the server, or repair the
            connection to its listener for metrics.

      # A witness is always sealed.
      - alert: StrongroomNodeSealed
        expr: |
          vault_core_unsealed{job=~"strongroom.*"} == 0
          unless on (job, instance) vault_core_witness{job=~"strongroom.*"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} is sealed or not initialized.'
          remedy: >-
            Run "strongroom operator unseal" on the node. With auto-unseal, the log says why the
            node cannot unseal itself or join its cluster.

      # A rolling restart of five nodes causes at most five failovers.
      - alert: StrongroomFrequentFailovers
        expr: |
          sum by (job) (resets(vault_core_active{job=~"strongroom.*"}[30m])) > 5
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }} had {{ $value }} failovers in 30 minutes.'
          remedy: >-
            Read in the logs why the nodes step down. For a slow network, raise
            performance_multiplier (Raft) or ha_lock_ttl (other storages).

      - alert: StrongroomNoTargets
        expr: |
          absent(up{job=~"strongroom.*"})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Prometheus has no Strongroom targets, so no other alert can fire.'
          remedy: >-
            Check the discovery of the targets, and that the name of the job starts with
            "strongroom".

  - name: strongroom-raft
    rules:
      # A complete cluster of one or two voters never has a tolerance, and causes no alert.
      - alert: StrongroomNoFailureTolerance
        expr: |
          max by (job) (vault_autopilot_failure_tolerance{job=~"strongroom.*"}) == 0
          and min by (job) (vault_autopilot_healthy{job=~"strongroom.*"}) == 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }} can stop if one more voter fails.'
          remedy: >-
            Run "strongroom operator raft autopilot state". Repair or replace the unhealthy members,
            and stop no other voter before that.

      - alert: StrongroomSplitBrain
        expr: |
          max by (job, instance) (vault_raft_split_brain{job=~"strongroom.*"}) == 1
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'A former peer of {{ $labels.instance }} runs a second cluster, and both accept writes.'
          remedy: >-
            Choose one cluster, and repeat the writes of the other there. Then stop the other and
            delete its data.

      - alert: StrongroomRaftMemberUnhealthy
        expr: |
          min by (job, node_id) (vault_autopilot_node_healthy{job=~"strongroom.*"}) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The member {{ $labels.node_id }} of {{ $labels.job }} does not respond, or lacks many writes.'
          remedy: >-
            Run "strongroom operator connectivity", and check the disk of the member. If it is lost,
            remove it with "strongroom operator raft remove-peer".

  # docs/reference/operate/health.md explains the codes. Those that are left out have alerts of their own.
  - name: strongroom-conditions
    rules:
      - alert: StrongroomNodeCannotServe
        expr: |
          max by (job, instance, code) (vault_health_conditions{
            job=~"strongroom.*", severity="outage"
          }) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} refuses its clients, and reports {{ $labels.code }}.'
          remedy: >-
            Run "strongroom status" on the node, which prints the remedy, and read its log.

      - alert: StrongroomProblem
        expr: |
          max by (job, instance, code) (vault_health_conditions{
            job=~"strongroom.*", severity="problem", code!~"split-brain|seal|member|replication"
          }) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} reports the problem {{ $labels.code }}.'
          remedy: >-
            Run "strongroom operator connectivity", which prints the cause and the remedy.

      - alert: StrongroomWarning
        expr: |
          max by (job, instance, code) (vault_health_conditions{
            job=~"strongroom.*", severity="warning", code!~"backup-overdue|replication-link"
          }) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} reports the warning {{ $labels.code }}.'
          remedy: >-
            Run "strongroom operator connectivity", which prints the cause and the remedy.

  - name: strongroom-requests-and-storage
    rules:
      # Health checks are not counted. Single errors of a quiet cluster cause no alert.
      - alert: StrongroomHighErrorRate
        expr: |
          sum by (job) (rate(vault_core_response_status_code{job=~"strongroom.*", type="5xx"}[3m]))
          / sum by (job) (rate(vault_core_response_status_code{job=~"strongroom.*"}[3m])) > 0.05
          and sum by (job) (increase(vault_core_response_status_code{job=~"strongroom.*", type="5xx"}[3m])) > 5
        for: 8m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests to {{ $labels.job }} fail with a server error.'
          remedy: >-
            Find the node and the status code in the dashboard. For 503, run "strongroom status" on
            the node. Otherwise read the errors in its log and in the audit log.

      # Times are in milliseconds.
      - alert: StrongroomSlowRequests
        expr: |
          max by (job, instance) (vault_core_handle_request{job=~"strongroom.*", quantile="0.99"}) > 1000
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '1% of the requests to {{ $labels.instance }} take more than a second.'
          remedy: >-
            Compare the times of storage and audit, and the processor use, in the dashboard. Look
            for a client that sends many logins or large lists.

      # The name of a storage metric contains the name of the storage, such as "raft".
      - alert: StrongroomSlowStorage
        expr: |
          max by (job, instance) (
            {__name__=~"vault_.+_(get|put|delete|transaction)", job=~"strongroom.*", quantile="0.99"}
          ) > 500
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '1% of the storage calls of {{ $labels.instance }} take more than 500 ms.'
          remedy: >-
            Check the disks and the network of the Raft nodes, or the load of the database.

      # increase() drops the names of the metrics, so label_replace() keeps the series apart.
      - alert: StrongroomStorageErrors
        expr: |
          sum by (job, instance, code) (increase(label_replace(
            {__name__=~"vault_.+_(get|list|list_page|put|delete|transaction|health)_errors",
              job=~"strongroom.*", code!~"Full|TooLarge|InvalidArgument|Cancelled"},
            "metric", "$1", "__name__", "(.+)"
          )[2m:30s])) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Storage calls of {{ $labels.instance }} keep failing with {{ $labels.code }}.'
          remedy: >-
            Read the cause in the log of the node. Check the disk or the database, the connection to
            it, and the credentials.

      - alert: StrongroomStorageFull
        expr: |
          sum by (job, instance) (increase(label_replace(
            {__name__=~"vault_.+_(get|list|list_page|put|delete|transaction|health)_errors",
              job=~"strongroom.*", code="Full"},
            "metric", "$1", "__name__", "(.+)"
          )[2m:30s])) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The storage of {{ $labels.instance }} is full and refuses writes.'
          remedy: >-
            Free or add space. A Raft node needs 128 MiB of free space, and then continues by
            itself.

  - name: strongroom-seals-and-audit
    rules:
      - alert: StrongroomSealUnhealthy
        expr: |
          vault_seal_unreachable_time{job=~"strongroom.*"} > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} cannot use the seal {{ $labels.seal }}.'
          remedy: >-
            Do not restart any node, because this seal cannot unseal it. Read the cause in the log,
            and repair the access to the key. If the key is lost or replaced, run
            "strongroom operator seals rewrap".

      - alert: StrongroomAuditFailures
        expr: |
          increase(vault_audit_log_request_failure{job=~"strongroom.*"}[5m])
          + increase(vault_audit_log_response_failure{job=~"strongroom.*"}[5m]) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Requests to {{ $labels.instance }} fail because no audit device can log them.'
          remedy: >-
            Check the free space and the permissions of the audit file, then send SIGHUP to the
            server.

      # A cluster that had no audit device in the last day causes no alert.
      - alert: StrongroomAuditStopped
        expr: |
          max by (job) (vault_audit_devices{job=~"strongroom.*"}) == 0
          and max by (job) (max_over_time(vault_audit_devices{job=~"strongroom.*"}[1d])) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }} has lost its last audit device, and logs no requests.'
          remedy: >-
            Give all nodes the same audit stanzas and send SIGHUP, or enable the device again.

  - name: strongroom-snapshots
    rules:
      # Only the active node reports these metrics.
      - alert: StrongroomSnapshotOverdue
        expr: |
          max by (job, config) (vault_autosnapshots_age_seconds{job=~"strongroom.*"})
          > 1.5 * max by (job, config) (vault_autosnapshots_interval_seconds{job=~"strongroom.*"})
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'The automatic snapshot {{ $labels.config }} of {{ $labels.job }} is overdue.'
          remedy: >-
            Read sys/storage/raft/snapshot-auto/status/{{ $labels.config }} for the last error. Check
            the credentials, the destination, and the free space for temporary files.

  - name: strongroom-replication
    rules:
      # The active nodes at both ends of a link report it, so one job is enough.
      - alert: StrongroomReplicationLinkDown
        expr: |
          max by (job, kind, secondary_id) (vault_replication_link_connected{job=~"strongroom.*"}) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The {{ $labels.kind }} link of {{ $labels.secondary_id }} is down, as {{ $labels.job }} reports.'
          remedy: >-
            Run "strongroom operator replication status" on both clusters. Check that the secondary
            reaches the cluster port of the primary. Remove a secondary that no longer exists.

      - alert: StrongroomReplicationLag
        expr: |
          max by (job, kind, secondary_id) (vault_replication_link_lag_seconds{job=~"strongroom.*"}) > 60
          and max by (job, kind, secondary_id) (vault_replication_link_connected{job=~"strongroom.*"}) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The {{ $labels.kind }} secondary {{ $labels.secondary_id }} is more than a minute behind.'
          remedy: >-
            Run "strongroom operator replication status", which shows a running copy. Otherwise
            check the network, and the write latency of the secondary's storage.

      - alert: StrongroomReplicationStopped
        expr: |
          max by (job, kind) (vault_replication_problems{job=~"strongroom.*", code="data"}) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'A {{ $labels.kind }} link of {{ $labels.job }} cannot transfer the data.'
          remedy: >-
            Read the cause and its remedy in the log of the active node, or in "strongroom operator
            replication status".

      # A former primary that returns does not always learn of the promotion, so jobs are compared too.
      - alert: StrongroomTwoPrimaries
        expr: |
          group by (job, kind) (vault_replication_problems{job=~"strongroom.*", code="higher-epoch"} > 0)
          or group by (job, kind) (
            vault_replication_epoch{job=~"strongroom.*", mode="primary"}
            < on (kind, replication_id) group_left ()
            max by (kind, replication_id) (vault_replication_epoch{job=~"strongroom.*", mode="primary"})
          )
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }} is still a {{ $labels.kind }} primary, but another cluster was promoted.'
          remedy: >-
            Both clusters may accept writes, which are never merged. Send all clients to one of them,
            and run "strongroom operator replication demote" on the other.

  - name: strongroom-resources
    rules:
      # Only the number of the active node is current.
      - alert: StrongroomManyLeases
        expr: |
          vault_expire_num_leases{job=~"strongroom.*"} > 250000
          and on (job, instance) vault_core_active{job=~"strongroom.*"} == 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }} has more than 250,000 leases.'
          remedy: >-
            Look in the audit log for a client that logs in for each request. Let it reuse its
            token, or shorten the TTL. Raise this threshold if the number is normal.

      # Clients cannot use the reserve: 1,024 file descriptors, or half of a small limit.
      - alert: StrongroomManyOpenFiles
        expr: |
          process_open_fds{job=~"strongroom.*"} > 0.8 * (
            process_max_fds{job=~"strongroom.*"} - clamp_max(process_max_fds{job=~"strongroom.*"} / 2, 1024)
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} is near its limit of connections.'
          remedy: >-
            Raise LimitNOFILE and restart the server, or find the client that keeps connections
            open.

      - alert: StrongroomFrequentRestarts
        expr: |
          changes(process_start_time_seconds{job=~"strongroom.*"}[30m]) > 3
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has restarted {{ $value }} times in 30 minutes.'
          remedy: >-
            Read the server's last lines before each start. Look in the system's log for disk errors
            and a lack of memory.
