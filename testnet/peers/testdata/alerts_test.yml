# Tests of docs/monitoring/alerts.yml. TestAlertRules runs them with promtool.
rule_files: [../../../docs/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a peer without problems, with a member that restarts, and items without a provider
    interval: 1m
    input_series:
      - {series: 'up{job="pinfold", instance="a"}', values: 1x1600}
      - {series: 'pinfold_cluster_items{instance="a", state="safe"}', values: 1200x1600}
      - {series: 'pinfold_cluster_items{instance="a", state="no_copy_online"}', values: 3x3 0x1600}
      - {series: 'pinfold_cluster_items{instance="a", state="not_found"}', values: 20x1600}
      - {series: 'pinfold_verdict{instance="a", verdict="noted"}', values: 1x1600}
      - {series: 'pinfold_ipfs_up{instance="a"}', values: 1x10 0 1x1600}
      - {series: 'pinfold_sync_lag_seconds{instance="a"}', values: 0+60x9 5x1600}
      - {series: 'pinfold_member_used_bytes{instance="a", peer="1", name="has room"}', values: 89x1600}
      - {series: 'pinfold_member_lent_bytes{instance="a", peer="1", name="has room"}', values: 100x1600}
      - {series: 'pinfold_member_used_bytes{instance="a", peer="2", name="lends nothing"}', values: 5x1600}
      - {series: 'pinfold_member_lent_bytes{instance="a", peer="2", name="lends nothing"}', values: 0x1600}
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
  - name: facts raise alerts while the verdict is still busy, and the alerts end with them
    interval: 1m
    input_series:
      - {series: 'pinfold_verdict{job="pinfold", instance="a", verdict="busy"}', values: 1x30}
      - {series: 'pinfold_ipfs_up{job="pinfold", instance="a"}', values: 0x20 1x10}
      - {series: 'pinfold_ipfs_up{job="pinfold", instance="b"}', values: 1x30}
      - {series: 'pinfold_sync_lag_seconds{job="pinfold", instance="a"}', values: 0+60x20 0x10}
      - {series: 'pinfold_cluster_items{job="pinfold", instance="a", state="no_copy_online"}', values: 3x20 0x10}
      - {series: 'pinfold_cluster_items{job="pinfold", instance="b", state="no_copy_online"}', values: 3x20 0x10}
      - {series: 'pinfold_member_used_bytes{job="pinfold", instance="a", peer="1", name="h1"}', values: 95x20 50x10}
      - {series: 'pinfold_member_lent_bytes{job="pinfold", instance="a", peer="1", name="h1"}', values: 100x30}
      - {series: 'pinfold_member_used_bytes{job="pinfold", instance="b", peer="1", name="h1"}', values: 95x20 50x10}
      - {series: 'pinfold_member_lent_bytes{job="pinfold", instance="b", peer="1", name="h1"}', values: 100x30}
    alert_rule_test:
      - alertname: PinfoldIPFSDown
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: pinfold, instance: a}
            exp_annotations:
              summary: 'The IPFS node of a does not answer'
              description: 'To see why, run this on that computer: pinfold health'
      - alertname: PinfoldNoCopyOnline
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: pinfold}
            exp_annotations:
              summary: 'Items without a copy online: 3'
              description: 'To see which members have them: pinfold status'
      - alertname: PinfoldOutOfSync
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: pinfold, instance: a}
            exp_annotations:
              summary: 'a and a member that is online keep having different items'
              description: 'To see which member, run this on that computer: pinfold health'
      - alertname: PinfoldMemberNearlyFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: pinfold, peer: '1', name: h1}
            exp_annotations:
              summary: 'h1 uses 95% of the disk space that it lends'
              description: 'Add a member, or lend more on that computer: pinfold config set give SIZE'
    promql_expr_test:
      - {expr: ALERTS, eval_time: 21m, exp_samples: []}
