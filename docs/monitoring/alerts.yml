# Alert rules for Prometheus. They follow the verdict, so they obey the delays and mutes of
# pinfold. Scrape each member whose own computer you want to watch.
groups:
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
