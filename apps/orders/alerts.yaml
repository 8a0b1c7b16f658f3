# Alert rules for Prometheus, in addition to those of examples/deploy. Every member reports all cases.
groups:
  - name: orders
    rules:
      - alert: OrderReviewWaits
        expr: max by (kind, order) (orders_oldest_case_seconds{kind="review"}) > 4 * 3600
        labels: { severity: warning }
        annotations:
          summary: "The doubtful order {{ $labels.order }} has waited over 4 hours, and is rejected after REVIEW_HOURS. Answer it at /reviews."
      - alert: OrderCaseWaits
        expr: max by (kind, order) (orders_oldest_case_seconds{kind!="review"}) > 2 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The case {{ $labels.kind }} of the order {{ $labels.order }} has waited over 2 days. Answer it at /reviews."
      - alert: PurchasesNotStored
        expr: sum(increase(orders_purchases_not_stored_total[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "The order service was too busy to store some purchases. Check that the shop has repeated them."
      # A purchase has at most one gap for a condition, apart from the cause `guest`. The 0.5 allows for rounding.
      - alert: FraudProtectionCannotWork
        expr: |
          (
            sum by (condition) (increase(orders_condition_gaps_total{cause!="guest"}[1d]))
              > scalar(sum(increase(orders_purchases_read_total[1d]))) - 0.5
            or sum by (condition) (increase(orders_condition_gaps_total{cause="guest"}[1d]))
              > scalar(sum(increase(orders_purchases_read_total[1d]))) - 0.5
            or sum(increase(orders_purchases_without_signals_total[1d]))
              > scalar(sum(increase(orders_purchases_read_total[1d]))) - 0.5
          )
          and on () sum(increase(orders_purchases_read_total[1d])) >= 100
        labels: { severity: warning }
        annotations:
          summary: "All purchases of the last day lacked {{ if $labels.condition }}what the condition {{ $labels.condition }} of REVIEW_IF needs{{ else }}signals, so no block of a card or an address works{{ end }}. The order service's log says what to send."
      - alert: OrdersNotPublished
        expr: sum(increase(orders_publish_failures_total[3m])) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The order service cannot publish to NATS, so the shop gets no decisions from there. Its log has the cause."
