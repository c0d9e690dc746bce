# Input of `promtool test rules`. A series has one value per minute, and "1x9" means ten times 1.
# Each check lists all alerts that fire, so it also shows that no other alert does.

rule_files:
  - ../../../../config/monitoring/alerts.yml
evaluation_interval: 30s

tests:
  - name: a crash of the active node, a failover of a minute, and a restart
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x9 0x2 1x47}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x9 stale _x2 0x47}
      - {series: 'vault_core_unsealed{job="strongroom", instance="a"}', values: 1x9 stale _x2 0 1x46}
      - {series: 'up{job="strongroom", instance="b"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="b"}', values: 0x10 1x49}
      - {series: 'vault_core_unsealed{job="strongroom", instance="b"}', values: 1x60}
      - {series: 'up{job="strongroom", instance="c"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="c"}', values: 0x60}
      - {series: 'vault_core_unsealed{job="strongroom", instance="c"}', values: 1x60}
      - {series: 'vault_autopilot_healthy{job="strongroom", instance="b"}', values: _x11 0x1 1x47}
      - {series: 'vault_autopilot_failure_tolerance{job="strongroom", instance="b"}', values: _x11 0x1 1x47}
      - {series: 'vault_autopilot_node_healthy{job="strongroom", instance="b", node_id="a"}', values: _x11 0x1 1x47}
      - {series: 'vault_audit_devices{job="strongroom", instance="a"}', values: 1x9 stale}
      - {series: 'vault_audit_devices{job="strongroom", instance="b"}', values: _x11 1x49}
      - {series: 'vault_core_handle_request{job="strongroom", instance="b", quantile="0.99"}', values: 0x10 4000 3x48}
      - {series: 'vault_raft_transaction_errors{job="strongroom", instance="a", code="Unavailable"}', values: _x8 1 9 stale}
      - {series: 'process_start_time_seconds{job="strongroom", instance="a"}', values: 100x9 stale _x2 900x47}
    promql_expr_test:
      - expr: &ever 'count_over_time(ALERTS{alertstate="firing"}[1h])'
        eval_time: 60m
        exp_samples: []

  - name: a rolling restart with five failovers, in which two nodes seem active
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1 1 0 1 0 1 0x54}
      - {series: 'up{job="strongroom", instance="b"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="b"}', values: 0 1 1 0 1 0 1x54}
    promql_expr_test:
      - {expr: *ever, eval_time: 60m, exp_samples: []}

  - name: a healthy single Raft node without an audit device
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_unsealed{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_autopilot_healthy{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_autopilot_failure_tolerance{job="strongroom", instance="a"}', values: 0x60}
      - {series: 'vault_autopilot_node_healthy{job="strongroom", instance="a", node_id="a"}', values: 1x60}
      - {series: 'vault_audit_devices{job="strongroom", instance="a"}', values: 0x60}
    promql_expr_test:
      - {expr: *ever, eval_time: 60m, exp_samples: []}

  - name: values just below the thresholds, old errors, and errors of clients
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'up{job="strongroom", instance="b"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="b"}', values: 0x60}
      - {series: 'vault_core_handle_request{job="strongroom", instance="a", quantile="0.99"}', values: 1000x60}
      - {series: 'vault_core_handle_request{job="strongroom", instance="a", quantile="1"}', values: 9000x60}
      - {series: 'vault_raft_transaction{job="strongroom", instance="a", quantile="0.99"}', values: 500x60}
      - {series: 'vault_raft_lock_acquire{job="strongroom", instance="a", quantile="0.99"}', values: 9000x60}
      - {series: 'vault_raft_get_errors{job="strongroom", instance="a", code="Timeout"}', values: 7x60}
      - {series: 'vault_raft_health_errors{job="strongroom", instance="a", code="Full"}', values: 7x60}
      - {series: 'vault_raft_put_errors{job="strongroom", instance="a", code="TooLarge"}', values: 0+1x60}
      - {series: 'vault_seal_unreachable_time{job="strongroom", instance="a", seal="kms"}', values: 0x9 60000 0x49}
      - {series: 'vault_audit_log_request_failure{job="strongroom", instance="a"}', values: 3x60}
      - {series: 'vault_audit_log_response_failure{job="strongroom", instance="a"}', values: 3x60}
      - {series: 'vault_expire_num_leases{job="strongroom", instance="a"}', values: 250000x60}
      - {series: 'vault_expire_num_leases{job="strongroom", instance="b"}', values: 900000x60}
      - {series: 'process_open_fds{job="strongroom", instance="a"}', values: 51000x60}
      - {series: 'process_max_fds{job="strongroom", instance="a"}', values: 65536x60}
      - {series: 'process_start_time_seconds{job="strongroom", instance="a"}', values: 1 2 3 4x57}
    promql_expr_test:
      - {expr: *ever, eval_time: 60m, exp_samples: []}

  - name: two clusters, and a Vault in another job
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'up{job="strongroom-test", instance="b"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom-test", instance="b"}', values: 1x60}
      - {series: 'up{job="vault", instance="c"}', values: 0x60}
    promql_expr_test:
      - {expr: *ever, eval_time: 60m, exp_samples: []}

  - name: all nodes are standbys
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 0x60}
      - {series: 'up{job="strongroom", instance="b"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="b"}', values: 0x60}
    promql_expr_test:
      - expr: &firing 'sum without (alertstate) (ALERTS{alertstate="firing"})'
        eval_time: 1m
        exp_samples: []
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="StrongroomNoActiveNode", severity="critical", job="strongroom"}', value: 1}

  - name: the only node is down
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 0x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="StrongroomNoActiveNode", severity="critical", job="strongroom"}', value: 1}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="StrongroomNoActiveNode", severity="critical", job="strongroom"}', value: 1}
          - {labels: '{alertname="StrongroomNodeDown", severity="warning", job="strongroom", instance="a"}', value: 1}

  - name: two nodes are active
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'up{job="strongroom", instance="b"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="b"}', values: 1x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="StrongroomSeveralActiveNodes", severity="critical", job="strongroom"}', value: 1}

  - name: the only standby is sealed
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_unsealed{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'up{job="strongroom", instance="b"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="b"}', values: 0x60}
      - {series: 'vault_core_unsealed{job="strongroom", instance="b"}', values: 0x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="StrongroomNodeSealed", severity="warning", job="strongroom", instance="b"}', value: 1}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="StrongroomNodeSealed", severity="warning", job="strongroom", instance="b"}', value: 1}
          - {labels: '{alertname="StrongroomNoStandby", severity="critical", job="strongroom"}', value: 1}

  - name: a witness is sealed, and another one has not joined
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_unsealed{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_unsealed{job="strongroom", instance="b"}', values: 1x60}
      - {series: 'vault_core_unsealed{job="strongroom", instance="c"}', values: 0x60}
      - {series: 'vault_core_witness{job="strongroom", instance="c"}', values: 1x60}
      - {series: 'vault_core_unsealed{job="strongroom", instance="d"}', values: 0x60}
      - {series: 'vault_core_witness{job="strongroom", instance="d"}', values: 0x60}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="StrongroomNodeSealed", severity="warning", job="strongroom", instance="d"}', value: 1}

  - name: the active node changes every minute
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1 0 1 0 1 0 1x54}
      - {series: 'up{job="strongroom", instance="b"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="b"}', values: 0 1 0 1 0 1 0x54}
    promql_expr_test:
      - {expr: *firing, eval_time: 6m, exp_samples: []}
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="StrongroomFrequentFailovers", severity="warning", job="strongroom"}', value: 1}
      - {expr: *firing, eval_time: 40m, exp_samples: []}

  - name: there are no targets
    interval: 1m
    input_series:
      - {series: 'up{job="vault", instance="a"}', values: 1x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="StrongroomNoTargets", severity="warning"}', value: 1}

  - name: one of three voters fails
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_autopilot_healthy{job="strongroom", instance="a"}', values: 0x60}
      - {series: 'vault_autopilot_failure_tolerance{job="strongroom", instance="a"}', values: 0x60}
      - {series: 'vault_autopilot_node_healthy{job="strongroom", instance="a", node_id="c"}', values: 0x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="StrongroomRaftMemberUnhealthy", severity="warning", job="strongroom", node_id="c"}', value: 1}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="StrongroomRaftMemberUnhealthy", severity="warning", job="strongroom", node_id="c"}', value: 1}
          - {labels: '{alertname="StrongroomNoFailureTolerance", severity="critical", job="strongroom"}', value: 1}

  - name: a former peer runs a second cluster
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_raft_split_brain{job="strongroom", instance="a"}', values: 0x4 1x55}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="StrongroomSplitBrain", severity="critical", job="strongroom", instance="a"}', value: 1}

  - name: one of five voters fails
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_autopilot_healthy{job="strongroom", instance="a"}', values: 0x60}
      - {series: 'vault_autopilot_failure_tolerance{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_autopilot_node_healthy{job="strongroom", instance="a", node_id="c"}', values: 0x60}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="StrongroomRaftMemberUnhealthy", severity="warning", job="strongroom", node_id="c"}', value: 1}

  - name: the storage is slow
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_handle_request{job="strongroom", instance="a", quantile="0.99"}', values: 1001x60}
      - {series: 'vault_etcd_transaction{job="strongroom", instance="a", quantile="0.99"}', values: 501x60}
      - {series: 'vault_etcd_get{job="strongroom", instance="a", quantile="0.99"}', values: 2x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="StrongroomSlowRequests", severity="warning", job="strongroom", instance="a"}', value: 1}
          - {labels: '{alertname="StrongroomSlowStorage", severity="warning", job="strongroom", instance="a"}', value: 1}

  - name: two operations of the storage fail for 20 minutes
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_postgresql_get_errors{job="strongroom", instance="a", code="Unavailable"}', values: 1+5x20 101x39}
      - {series: 'vault_postgresql_health_errors{job="strongroom", instance="a", code="Unavailable"}', values: 1+60x20 1201x39}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="StrongroomStorageErrors", severity="critical", job="strongroom", instance="a", code="Unavailable"}', value: 1}
      - {expr: *firing, eval_time: 25m, exp_samples: []}

  - name: the disk is full
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_raft_health_errors{job="strongroom", instance="a", code="Full"}', values: 1+60x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="StrongroomStorageFull", severity="critical", job="strongroom", instance="a"}', value: 1}

  - name: a seal fails
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_seal_unreachable_time{job="strongroom", instance="a", seal="kms"}', values: 0+60000x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="StrongroomSealUnhealthy", severity="warning", job="strongroom", instance="a", seal="kms"}', value: 1}

  - name: the audit of a request fails, and later that of a response
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_audit_log_request_failure{job="strongroom", instance="a"}', values: 0x4 1x55}
      - {series: 'vault_audit_log_response_failure{job="strongroom", instance="a"}', values: 0x19 1x40}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="StrongroomAuditFailures", severity="critical", job="strongroom", instance="a"}', value: 1}
      - {expr: *firing, eval_time: 15m, exp_samples: []}
      - expr: *firing
        eval_time: 21m
        exp_samples:
          - {labels: '{alertname="StrongroomAuditFailures", severity="critical", job="strongroom", instance="a"}', value: 1}

  - name: a node without an audit stanza becomes active
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x9 0x50}
      - {series: 'up{job="strongroom", instance="b"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="b"}', values: 0x9 1x50}
      - {series: 'vault_audit_devices{job="strongroom", instance="a"}', values: 1x9 stale}
      - {series: 'vault_audit_devices{job="strongroom", instance="b"}', values: _x10 0x50}
    promql_expr_test:
      - {expr: *firing, eval_time: 14m, exp_samples: []}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="StrongroomAuditStopped", severity="critical", job="strongroom"}', value: 1}

  - name: one schedule saves no snapshots, and another one does
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x120}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x120}
      - {series: 'vault_autosnapshots_age_seconds{job="strongroom", instance="a", config="failing"}', values: 0+60x120}
      - {series: 'vault_autosnapshots_interval_seconds{job="strongroom", instance="a", config="failing"}', values: 3600x120}
      - {series: 'vault_autosnapshots_age_seconds{job="strongroom", instance="a", config="working"}', values: 0+60x60 0+60x59}
      - {series: 'vault_autosnapshots_interval_seconds{job="strongroom", instance="a", config="working"}', values: 3600x120}
    promql_expr_test:
      - {expr: *firing, eval_time: 105m, exp_samples: []}
      - expr: *firing
        eval_time: 106m
        exp_samples:
          - {labels: '{alertname="StrongroomSnapshotOverdue", severity="warning", job="strongroom", config="failing"}', value: 1}

  - name: there are many leases
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_expire_num_leases{job="strongroom", instance="a"}', values: 250001x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 29m, exp_samples: []}
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="StrongroomManyLeases", severity="warning", job="strongroom", instance="a"}', value: 1}

  - name: clients use most of a large and of a small limit of open files
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'process_open_fds{job="strongroom", instance="a"}', values: 52000x60}
      - {series: 'process_max_fds{job="strongroom", instance="a"}', values: 65536x60}
      - {series: 'process_open_fds{job="strongroom", instance="b"}', values: 420x60}
      - {series: 'process_max_fds{job="strongroom", instance="b"}', values: 1024x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="StrongroomManyOpenFiles", severity="warning", job="strongroom", instance="a"}', value: 1}
          - {labels: '{alertname="StrongroomManyOpenFiles", severity="warning", job="strongroom", instance="b"}', value: 1}

  - name: a node restarts four times
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'process_start_time_seconds{job="strongroom", instance="a"}', values: 1 2 3 4 5x56}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="StrongroomFrequentRestarts", severity="warning", job="strongroom", instance="a"}', value: 1}
      - {expr: *firing, eval_time: 40m, exp_samples: []}

  - name: a planned switch, a short outage of the link, and a lag just below the threshold
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'up{job="strongroom-east", instance="b"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom-east", instance="b"}', values: 1x60}
      - {series: 'vault_replication_epoch{job="strongroom", instance="a", kind="dr", mode="primary", replication_id="r"}', values: 1x10 stale}
      - {series: 'vault_replication_epoch{job="strongroom", instance="a", kind="dr", mode="secondary", replication_id="r"}', values: _x11 2x49}
      - {series: 'vault_replication_epoch{job="strongroom-east", instance="b", kind="dr", mode="secondary", replication_id="r"}', values: 1x9 stale}
      - {series: 'vault_replication_epoch{job="strongroom-east", instance="b", kind="dr", mode="primary", replication_id="r"}', values: _x10 2x50}
      - {series: 'vault_replication_epoch{job="strongroom", instance="a", kind="performance", mode="primary", replication_id="other"}', values: 7x60}
      - {series: 'vault_replication_link_connected{job="strongroom", instance="a", kind="dr", secondary_id="east"}', values: 1x20 0x3 1x35}
      - {series: 'vault_replication_link_lag_seconds{job="strongroom", instance="a", kind="dr", secondary_id="east"}', values: 0x20 60+60x3 60x35}
      - {series: 'vault_replication_problems{job="strongroom", instance="a", kind="dr", code="link"}', values: 0x20 1x3 0x35}
    promql_expr_test:
      - {expr: *ever, eval_time: 60m, exp_samples: []}

  - name: a link is down, and so its lag grows
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_replication_link_connected{job="strongroom", instance="a", kind="dr", secondary_id="east"}', values: 0x60}
      - {series: 'vault_replication_link_lag_seconds{job="strongroom", instance="a", kind="dr", secondary_id="east"}', values: 0+60x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="StrongroomReplicationLinkDown", severity="warning", job="strongroom", kind="dr", secondary_id="east"}', value: 1}

  - name: a connected secondary is slow
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_replication_link_connected{job="strongroom", instance="a", kind="dr", secondary_id="east"}', values: 1x60}
      - {series: 'vault_replication_link_lag_seconds{job="strongroom", instance="a", kind="dr", secondary_id="east"}', values: 61x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="StrongroomReplicationLag", severity="warning", job="strongroom", kind="dr", secondary_id="east"}', value: 1}

  - name: a secondary has stopped
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_replication_problems{job="strongroom", instance="a", kind="dr", code="data"}', values: 1x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="StrongroomReplicationStopped", severity="critical", job="strongroom", kind="dr"}', value: 1}

  - name: a former primary has returned, and another one has learned of a promotion
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'up{job="strongroom-east", instance="b"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom-east", instance="b"}', values: 1x60}
      - {series: 'vault_replication_epoch{job="strongroom", instance="a", kind="dr", mode="primary", replication_id="r"}', values: 1x60}
      - {series: 'vault_replication_epoch{job="strongroom-east", instance="b", kind="dr", mode="primary", replication_id="r"}', values: 2x60}
      - {series: 'vault_replication_problems{job="strongroom-east", instance="b", kind="performance", code="higher-epoch"}', values: 1x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="StrongroomTwoPrimaries", severity="critical", job="strongroom", kind="dr"}', value: 1}
          - {labels: '{alertname="StrongroomTwoPrimaries", severity="critical", job="strongroom-east", kind="performance"}', value: 1}

  - name: lasting conditions, a short outage, and a condition with an alert of its own
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x20}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x20}
      - {series: 'vault_health_conditions{job="strongroom", instance="a", code="audit", severity="outage"}', values: 1x20}
      - {series: 'vault_health_conditions{job="strongroom", instance="a", code="no-majority", severity="outage"}', values: 0x18 1 1}
      - {series: 'vault_health_conditions{job="strongroom", instance="a", code="backup", severity="problem"}', values: 1x20}
      - {series: 'vault_health_conditions{job="strongroom", instance="a", code="seal", severity="problem"}', values: 1x20}
      - {series: 'vault_health_conditions{job="strongroom", instance="a", code="disk-space", severity="warning"}', values: 1x20}
      - {series: 'vault_health_conditions{job="strongroom", instance="a", code="hold", severity="warning"}', values: 0x20}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - {labels: 'ALERTS{alertname="StrongroomNodeCannotServe", alertstate="firing", code="audit", instance="a", job="strongroom", severity="critical"}', value: 1}
          - {labels: 'ALERTS{alertname="StrongroomProblem", alertstate="firing", code="backup", instance="a", job="strongroom", severity="critical"}', value: 1}
          - {labels: 'ALERTS{alertname="StrongroomWarning", alertstate="firing", code="disk-space", instance="a", job="strongroom", severity="warning"}', value: 1}
