# Scenarios of failing requests, in the notation of scenarios.yml.

rule_files:
  - ../../../../config/monitoring/alerts.yml
evaluation_interval: 30s

tests:
  - name: six percent of the requests fail
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_response_status_code{job="strongroom", instance="a", code="200", type="2xx"}', values: 0+940x60}
      - {series: 'vault_core_response_status_code{job="strongroom", instance="a", code="500", type="5xx"}', values: 0+30x60}
      - {series: 'vault_core_response_status_code{job="strongroom", instance="a", code="503", type="5xx"}', values: 0+30x60}
    promql_expr_test:
      - expr: &ever 'count_over_time(ALERTS{alertstate="firing"}[1h])'
        eval_time: 8m
        exp_samples: []
      - expr: 'sum without (alertstate) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="StrongroomHighErrorRate", severity="critical", job="strongroom"}', value: 1}

  - name: four percent fail, and clients cause many errors
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_response_status_code{job="strongroom", instance="a", code="200", type="2xx"}', values: 0+460x60}
      - {series: 'vault_core_response_status_code{job="strongroom", instance="a", code="403", type="4xx"}', values: 0+500x60}
      - {series: 'vault_core_response_status_code{job="strongroom", instance="a", code="500", type="5xx"}', values: 0+40x60}
    promql_expr_test:
      - {expr: *ever, eval_time: 60m, exp_samples: []}

  - name: all requests fail for five minutes
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_response_status_code{job="strongroom", instance="a", code="200", type="2xx"}', values: 0+100x10 1000x4 1100+100x44}
      - {series: 'vault_core_response_status_code{job="strongroom", instance="a", code="503", type="5xx"}', values: 0x10 100+100x4 500x44}
    promql_expr_test:
      - {expr: *ever, eval_time: 60m, exp_samples: []}

  - name: a quiet cluster has one error per minute
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_active{job="strongroom", instance="a"}', values: 1x60}
      - {series: 'vault_core_response_status_code{job="strongroom", instance="a", code="200", type="2xx"}', values: 0+4x60}
      - {series: 'vault_core_response_status_code{job="strongroom", instance="a", code="500", type="5xx"}', values: 0+1x60}
    promql_expr_test:
      - {expr: *ever, eval_time: 60m, exp_samples: []}
