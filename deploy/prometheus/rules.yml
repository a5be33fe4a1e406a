# Alerting rules for Tern. Scrape /metrics of every node, with one job for each cluster whose name
# begins with "tern". A figure that all nodes share is reduced by job, so that it fires once.
groups:
  - name: tern
    rules:
      - alert: TernNodeDown
        expr: up{job=~"tern.*"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus does not reach {{ $labels.instance }}."
      - alert: TernNoMajority
        expr: tern_quorum == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no majority."
      - alert: TernMemberDown
        expr: max by (job) (tern_cluster_members{status=~"down|cleaned"}) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Members that are down: {{ $value }}."
      - alert: TernDiskFull
        expr: max by (job, name) (tern_disk_full) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.name }} is full."
      - alert: TernDiskFillsUp
        expr: predict_linear(tern_disk_free_bytes[6h], 86400) < 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day."
      - alert: TernClockWrong
        expr: max by (job) (abs(tern_clock_offset_seconds)) > 2
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clocks of two members are {{ $value }} s apart."
      - alert: TernCertificateEnds
        expr: max by (job) (tern_alerts{kind="certificate"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A member's TLS certificate is near its end."
      - alert: TernMemberLags
        expr: max by (job, member) (tern_log_lag_entries) > 1000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.member }} lacks {{ $value }} log entries."
      - alert: TernGatewaysSilent
        expr: min by (job) (tern_gateways{state="offline"}) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Gateways that no node hears: {{ $value }}."
      - alert: TernDropsData
        # A reason has no series before its first drop.
        expr: |
          sum by (job, reason) (tern_dropped_total unless tern_dropped_total offset 10m
            or increase(tern_dropped_total[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "Frames or messages are dropped: {{ $labels.reason }}."
      - alert: TernIntegrationBehind
        expr: max by (job, integration) (tern_integration_lag_seconds) > 300
        labels:
          severity: warning
        annotations:
          summary: "Events have waited for integration {{ $labels.integration }} for {{ $value }} s."
      - alert: TernEventsSetAside
        expr: max by (job, integration) (tern_integration_set_aside_events) > 0
        labels:
          severity: warning
        annotations:
          summary: "Events that integration {{ $labels.integration }} has set aside: {{ $value }}."
      - alert: TernEventsAwaitCodec
        expr: max by (job) (min_over_time(tern_events_awaiting_codec[5m])) > 1000
        labels:
          severity: warning
        annotations:
          summary: "Payload codecs do not keep up. Events that wait: {{ $value }}."
      - alert: TernAnswersLate
        expr: |
          histogram_quantile(0.99,
            sum by (job, le) (rate(tern_uplink_answer_seconds_bucket[10m]))) > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "More than 1 % of the answers take longer than 0.8 s."
      - alert: TernOverloaded
        expr: tern_load_ratio > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is busy more than 80 % of the time."
      - alert: TernHistoryLacksCopies
        expr: max by (job) (tern_alerts{kind="history_copies"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The history has too few copies."
      - alert: TernHistoryDiskFull
        expr: tern_history_disk_full == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has no room for its history."
      - alert: TernAuditBehind
        expr: max by (job) (tern_alerts{kind="audit_behind"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The audit log does not reach its target or the history."
      - alert: TernQuotaReached
        expr: max by (job) (tern_alerts{kind="quota_reached"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Tenants that have used up a quota: {{ $value }}."
      - alert: TernNotificationsFail
        expr: |
          sum by (job, channel)
            (increase(tern_alert_notifications_total{result="failed"}[15m])) > 2
        labels:
          severity: warning
        annotations:
          summary: "Tern cannot send its own alerts by {{ $labels.channel }}."
      - alert: TernAlertsLeftOut
        expr: max by (job) (tern_alerts_left_out) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Problems without an alert, because too many are open: {{ $value }}."
