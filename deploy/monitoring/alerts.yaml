# Alert rules for Prometheus; see docs/operating/monitoring.md#prometheus-and-grafana. They expect the scrape job to be named chancery.
# The server judges its own health, so the rules named after jobs cover every check, also those of later versions.
groups:
  - name: chancery
    rules:
      - alert: ChanceryDown
        expr: up{job="chancery"} == 0 or absent(up{job="chancery"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Chancery does not answer
          description: Its metrics cannot be read, so no other alert of these fires. Run systemctl status chancery.
      - alert: ChanceryLedgerClosed
        expr: chancery_ledger_closed == 1
        labels: {severity: critical}
        annotations:
          summary: The audit log was changed outside the server, and nothing is signed
          description: Run chancery audit verify before you restart.
      - alert: ChanceryJobBroken
        expr: chancery_health_findings{severity="broken", check!="ledger-closed"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Broken: {{ $labels.area }} ({{ $labels.check }})"
          description: Run chancery status for the cause and the remedy.
      - alert: ChanceryJobAtRisk
        expr: chancery_health_findings{severity="warning"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "At risk: {{ $labels.area }} ({{ $labels.check }})"
          description: Run chancery status for the cause and the remedy.
      - alert: ChanceryIssuerEnds
        expr: chancery_end_timestamp_seconds{kind=~"issuer|root"} - time() < 14 * 86400
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.name }} ends within 14 days, and all its certificates with it"
          description: Run chancery status for the remedy.
      - alert: ChanceryCRLEnds
        expr: >-
          chancery_end_timestamp_seconds{kind="crl"} - time() < 6 * 3600
          and on (job, instance) chancery_health_findings{check="crl-old"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A CRL of {{ $labels.name }} ends within 6 hours and is not being renewed"
          description: Clients will reject the certificates of that issuer. Run chancery status for the remedy.
      - alert: ChanceryRequestsFail
        expr: >-
          sum without (code) (rate(chancery_http_requests_total{service!="probe", code="5xx"}[5m]))
          / sum without (code) (rate(chancery_http_requests_total{service!="probe"}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 5% of the requests to {{ $labels.service }} fail"
          description: The server's log has the cause of each.
      - alert: ChanceryHSMQueue
        expr: min_over_time(chancery_hsm_queue_waiting[10m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Requests of the class {{ $labels.class }} keep waiting for the HSMs"
          description: Add an HSM, or raise the sessions of those in hsm.members.
