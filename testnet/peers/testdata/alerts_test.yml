# Tests of docs/monitoring/alerts.yml. TestAlertRules runs them with promtool.
rule_files: [../../../docs/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a peer without problems, with a member that sleeps, and items without a provider
    interval: 1m
    input_series:
      - {series: 'up{job="pinfold", instance="a"}', values: 1x1600}
      - {series: 'pinfold_cluster_items{instance="a", state="safe"}', values: 1200x1600}
      - {series: 'pinfold_cluster_items{instance="a", state="no_copy_online"}', values: 3x600 0x1000}
      - {series: 'pinfold_cluster_items{instance="a", state="not_found"}', values: 20x1600}
      - {series: 'pinfold_verdict{instance="a", verdict="noted"}', values: 1x1600}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[26h])
        eval_time: 26h
        exp_samples: []
  - name: a peer with all other problems
    interval: 1m
    input_series:
      - {series: 'up{job="pinfold", instance="b"}', values: 0x1600}
      - {series: 'pinfold_verdict{instance="a", verdict="attention"}', values: 1x1600}
      - {series: 'pinfold_verdict{instance="c", verdict="unknown"}', values: 1x1600}
      - {series: 'pinfold_verdict{instance="d", verdict="danger"}', values: 1x1600}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 26h
        exp_samples:
          - {labels: '{alertname="PinfoldDanger"}', value: 1}
          - {labels: '{alertname="PinfoldNeedsAttention"}', value: 1}
          - {labels: '{alertname="PinfoldUnknown"}', value: 1}
          - {labels: '{alertname="PinfoldDown"}', value: 1}
