# Alert rules for Prometheus. Scrape each member whose own computer you want to watch, and give
# each cluster a job of its own.
groups:
  # These rules follow the verdict, so they obey the delays and mutes of pinfold.
  - name: pinfold
    rules:
      - alert: PinfoldDanger
        expr: pinfold_verdict{verdict="danger"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Some items are lost, or have had no copy online for a day'
          description: 'To see what to do: pinfold health'
      - alert: PinfoldNeedsAttention
        expr: pinfold_verdict{verdict="attention"} == 1
        for: 1m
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
      - alert: PinfoldDown
        expr: up{job="pinfold"} == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'pinfold on {{ $labels.instance }} does not answer'
          description: 'To see why, run this on that computer: pinfold health'

  # These rules follow the facts, so only their own "for" delays them. They suit hosts that never sleep.
  # Several members see the same fact about the cluster, and "max by" makes one alert of it.
  - name: pinfold-servers
    rules:
      - alert: PinfoldIPFSDown
        expr: pinfold_ipfs_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The IPFS node of {{ $labels.instance }} does not answer'
          description: 'To see why, run this on that computer: pinfold health'
      - alert: PinfoldNoCopyOnline
        expr: max by (job) (pinfold_cluster_items{state="no_copy_online"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'Items without a copy online: {{ $value }}'
          description: 'To see which members have them: pinfold status'
      # The members of a busy cluster differ at most moments. The lag grows only while they do not come closer.
      - alert: PinfoldOutOfSync
        expr: pinfold_sync_lag_seconds > 60
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} and a member that is online keep having different items'
          description: 'To see which member, run this on that computer: pinfold health'
      - alert: PinfoldMemberNearlyFull
        expr: max by (job, peer, name) (pinfold_member_used_bytes / (pinfold_member_lent_bytes > 0)) > 0.9
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.name }} uses {{ $value | humanizePercentage }} of the disk space that it lends'
          description: 'Add a member, or lend more on that computer: pinfold config set give SIZE'
