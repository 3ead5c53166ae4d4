# Tests of docs/monitoring/alerts.yml. TestAlertRules runs them with promtool.
rule_files: [../../../docs/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a peer without problems, whose 20 items without a provider fail again and again
    interval: 1m
    input_series:
      - {series: 'up{job="pinfold", instance="a"}', values: 1x1600}
      - {series: 'pinfold_cluster_items{instance="a", state="safe"}', values: 1200x1600}
      - {series: 'pinfold_cluster_items{instance="a", state="no_copy_online"}', values: 3x600 0x1000}
      - {series: 'pinfold_cluster_items{instance="a", state="not_found"}', values: 20x1600}
      - {series: 'pinfold_verdict{instance="a", verdict="noted"}', values: 1x1600}
      - {series: 'pinfold_member_online{instance="a", name="attic"}', values: 0x1000 1x600} # a long night
      - {series: 'pinfold_sync_lag_seconds{instance="a"}', values: 0x1600}
      - {series: 'pinfold_used_bytes{instance="a"}', values: 90x1600}
      - {series: 'pinfold_lent_bytes{instance="a"}', values: 100x1600}
      - {series: 'pinfold_fetches_total{instance="a", result="failed"}', values: 0+1x1600}
      - {series: 'pinfold_fetches_total{instance="a", result="pinned"}', values: 50x1600}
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
      - {series: 'pinfold_cluster_items{instance="d", state="lost"}', values: 3x1600}
      - {series: 'pinfold_cluster_items{instance="d", state="no_copy_online"}', values: 5x1600}
      - {series: 'pinfold_member_online{instance="a", name="attic"}', values: 0x1600}
      - {series: 'pinfold_sync_lag_seconds{instance="a"}', values: 0+60x1600}
      - {series: 'pinfold_used_bytes{instance="a"}', values: 96x1600}
      - {series: 'pinfold_lent_bytes{instance="a"}', values: 100x1600}
      - {series: 'pinfold_fetches_total{instance="a", result="failed"}', values: 0+1x1600}
      - {series: 'pinfold_fetches_total{instance="a", result="pinned"}', values: 50x1600}
    alert_rule_test:
      - alertname: PinfoldMemberOffline
        eval_time: 23h
      - alertname: PinfoldMemberOffline
        eval_time: 25h
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, name: attic}
            exp_annotations:
              summary: attic has been offline for a day
              description: 'No action is needed if it will be back. Otherwise: pinfold peers evict attic'
      - alertname: PinfoldOutOfSync
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: A member has had a different list of pins for 1h 0m 0s
              description: 'To see which member: pinfold status'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 26h
        exp_samples:
          - {labels: '{alertname="PinfoldItemsLost"}', value: 1}
          - {labels: '{alertname="PinfoldNoCopyOnline"}', value: 1}
          - {labels: '{alertname="PinfoldMemberOffline"}', value: 1}
          - {labels: '{alertname="PinfoldOutOfSync"}', value: 1}
          - {labels: '{alertname="PinfoldNeedsAttention"}', value: 1}
          - {labels: '{alertname="PinfoldUnknown"}', value: 1}
          - {labels: '{alertname="PinfoldDiskAlmostFull"}', value: 1}
          - {labels: '{alertname="PinfoldFetchesFail"}', value: 1}
          - {labels: '{alertname="PinfoldDown"}', value: 1}
