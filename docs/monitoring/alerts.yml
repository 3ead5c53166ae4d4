# Alert rules for Prometheus. Each rule is about one peer, and the first ones are about its whole
# cluster. It is enough to scrape one or two members.
groups:
  - name: pinfold
    rules:
      - alert: PinfoldItemsLost
        expr: pinfold_cluster_items{state="lost"} > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: 'Items that are lost: {{ $value }}'
          description: 'To see which: pinfold status --filter lost. If you have the files, add them again.'
      - alert: PinfoldNoCopyOnline
        expr: pinfold_cluster_items{state="no_copy_online"} > 0
        for: 1d
        labels: {severity: critical}
        annotations:
          summary: 'Items that have no copy online: {{ $value }}'
          description: 'To see which: pinfold status --filter no-copy-online. Start pinfold on the members that have the data.'
      - alert: PinfoldNeedsAttention
        expr: pinfold_verdict{verdict="attention"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'pinfold on {{ $labels.instance }} has a problem that somebody must solve'
          description: 'To see what to do: pinfold health'
      - alert: PinfoldUnknown
        expr: pinfold_verdict{verdict="unknown"} == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'pinfold on {{ $labels.instance }} cannot tell whether everything is all right'
          description: 'To see why: pinfold health'
      - alert: PinfoldMemberOffline
        expr: pinfold_member_online == 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.name }} has been offline for a day'
          description: 'No action is needed if it will be back. Otherwise: pinfold peers evict {{ $labels.name }}'
      - alert: PinfoldOutOfSync
        expr: pinfold_sync_lag_seconds > 600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'A member has had a different list of pins for {{ humanizeDuration $value }}'
          description: 'To see which member: pinfold status'
      - alert: PinfoldDiskAlmostFull
        expr: pinfold_used_bytes > 0.95 * pinfold_lent_bytes
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'pinfold on {{ $labels.instance }} uses almost all of the disk space that it may use'
          description: 'To lend more: pinfold config set give SIZE'
      - alert: PinfoldFetchesFail # although no item lacks a provider
        expr: >-
          increase(pinfold_fetches_total{result="failed"}[1h]) > 10
          unless on (instance) increase(pinfold_fetches_total{result="pinned"}[1h]) > 0
          unless on (instance) pinfold_cluster_items{state=~"lost|not_found|partly_found|no_copy_online"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'pinfold on {{ $labels.instance }} cannot fetch anything'
          description: 'To see the errors: pinfold queue'
      - alert: PinfoldDown
        expr: up{job="pinfold"} == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'pinfold on {{ $labels.instance }} does not answer'
          description: 'To see why, run this on that computer: pinfold health'
