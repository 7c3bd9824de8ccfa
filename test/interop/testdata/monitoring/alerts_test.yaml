# For promtool test rules; TestAlertRules runs it. Each case names all that fires.
rule_files: [../../../../deploy/monitoring/alerts.yaml]
tests:
  - name: a sound CA with a short CRL, refusals and a passing queue
    interval: 1m
    input_series:
      - {series: 'up{job="chancery", instance="a"}', values: 1x60}
      - {series: 'chancery_ledger_closed{job="chancery", instance="a"}', values: 0x60}
      - {series: 'chancery_end_timestamp_seconds{job="chancery", instance="a", kind="issuer", name="issuing"}', values: 9000000x60}
      - {series: 'chancery_end_timestamp_seconds{job="chancery", instance="a", kind="crl", name="issuing"}', values: 7200x60}
      - {series: 'chancery_http_requests_total{job="chancery", instance="a", service="acme", code="4xx"}', values: 0+50x60}
      - {series: 'chancery_http_requests_total{job="chancery", instance="a", service="acme", code="5xx"}', values: 0+1x60}
      - {series: 'chancery_http_requests_total{job="chancery", instance="a", service="probe", code="5xx"}', values: 0+9x60}
      - {series: 'chancery_hsm_queue_waiting{job="chancery", instance="a", class="ocsp"}', values: 5x14 0 5x14}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []
  - name: the server stops
    interval: 1m
    input_series:
      - {series: 'up{job="chancery", instance="a"}', values: 1 0x10}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="ChanceryDown", severity="critical"}', value: 1}]
  - name: it is not scraped
    interval: 1m
    input_series: []
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="ChanceryDown", severity="critical"}', value: 1}]
  - name: the ledger closes
    interval: 1m
    input_series:
      - {series: 'up{job="chancery", instance="a"}', values: 1x60}
      - {series: 'chancery_ledger_closed{job="chancery", instance="a"}', values: 1x10}
      - {series: 'chancery_health_findings{job="chancery", instance="a", area="server", check="ledger-closed", severity="broken"}', values: 1x10}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 0m
        exp_samples: [{labels: '{alertname="ChanceryLedgerClosed", severity="critical"}', value: 1}]
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="ChanceryLedgerClosed", severity="critical"}', value: 1}]
  - name: the issuing key is disabled for five minutes
    interval: 1m
    input_series:
      - {series: 'up{job="chancery", instance="a"}', values: 1x60}
      - {series: 'chancery_health_findings{job="chancery", instance="a", area="certificates", check="issuer-stopped", severity="broken"}', values: 1x5 stale}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{alertname="ChanceryJobBroken", severity="critical"}', value: 1}]
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples: []
  - name: a CRL is not renewed
    interval: 1m
    input_series:
      - {series: 'up{job="chancery", instance="a"}', values: 1x60}
      - {series: 'chancery_health_findings{job="chancery", instance="a", area="revocation", check="crl-old", severity="warning"}', values: 1x60}
      - {series: 'chancery_end_timestamp_seconds{job="chancery", instance="a", kind="crl", name="issuing"}', values: 23400x60}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ChanceryJobAtRisk", severity="warning"}', value: 1}]
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="ChanceryJobAtRisk", severity="warning"}', value: 1}, {labels: '{alertname="ChanceryCRLEnds", severity="critical"}', value: 1}]
  - name: a root ends in 14 days and 10 minutes
    interval: 1m
    input_series:
      - {series: 'up{job="chancery", instance="a"}', values: 1x60}
      - {series: 'chancery_end_timestamp_seconds{job="chancery", instance="a", kind="root", name="root"}', values: 1210200x60}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples: [{labels: '{alertname="ChanceryIssuerEnds", severity="critical"}', value: 1}]
  - name: a tenth of the requests fail
    interval: 1m
    input_series:
      - {series: 'up{job="chancery", instance="a"}', values: 1x60}
      - {series: 'chancery_http_requests_total{job="chancery", instance="a", service="api", code="2xx"}', values: 0+9x60}
      - {series: 'chancery_http_requests_total{job="chancery", instance="a", service="api", code="5xx"}', values: 0+1x60}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ChanceryRequestsFail", severity="warning"}', value: 1}]
  - name: the queue never empties
    interval: 1m
    input_series:
      - {series: 'up{job="chancery", instance="a"}', values: 1x60}
      - {series: 'chancery_hsm_queue_waiting{job="chancery", instance="a", class="ocsp"}', values: 0 3x60}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{labels: '{alertname="ChanceryHSMQueue", severity="warning"}', value: 1}]
