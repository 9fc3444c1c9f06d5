# What somebody should be woken for, and what can wait until the morning. Each says what to do.
# Every gateway tells the same of the whole installation: hence max, where one might expect a sum.
groups:
  - name: parsegate
    rules:
      - alert: ParsegateNothingMoves
        expr: max(parsegate_overdue_seconds) > 120
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Documents wait, and nobody looks at them"
          description: "What is due first has waited for {{ $value }} s: no clock runs, or no worker. See 'parsegate doctor'."
      - alert: ParsegatePartAway
        expr: max by (job) (up{job=~"parsegate-(worker|clock)"}) == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "No {{ $labels.job }} answers"
          description: "Without workers nothing is parsed, without a clock nothing is tried again. 'parsegate doctor' says what they need."
      - alert: ParsegateOrdersWait
        # The clock moves what is due on with each nudge, taken or not: workers that hang show here alone.
        expr: >-
          sum by (queue) (rabbitmq_detailed_queue_messages{queue=~"submit|budget-check|parse|result-ingest|notify"}) > 0
          unless sum by (queue) (label_replace(increase(dramatiq_messages_total[5m]), "queue", "$1", "queue_name", "(.+)")) > 0
        for: 15m
        labels: { severity: page }
        annotations:
          summary: "Messages wait in the queue '{{ $labels.queue }}', and none was taken for 15 minutes"
          description: "There are {{ $value }}. Do workers run, and does their log say why they don't take them?"
      - alert: ParsegateGatewayAway
        expr: max(up{job="parsegate-gateway"}) == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "No gateway answers"
          description: "The provider tries to tell of a result for three seconds; after that it is polled for."
      - alert: ParsegateDatabaseAway
        expr: min(parsegate_database_up) == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The gateway can't use the database"
          description: "Nothing is taken in, and nothing is lost: messages wait in their queues. Is PostgreSQL running?"
      - alert: ParsegateProviderDown
        expr: min by (endpoint) (parsegate_endpoint_up) < 1
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "The provider's endpoint {{ $labels.endpoint }} is not used"
          description: "'parsegate mode show' says why. In mode hybrid documents are parsed here meanwhile, unless the API key is refused."
      - alert: ParsegateBudgetNearlyUsed
        expr: max by (budget) ((parsegate_budget_spent_credits + parsegate_budget_reserved_credits) / parsegate_budget_limit_credits) > 0.9
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.budget }} is nearly used up"
          description: "What does not fit waits for the next window. 'parsegate budget set' raises it at once."
      - alert: ParsegateOddBills
        expr: sum(max by (kind) (parsegate_unexplained_drifts)) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} bills are not what was priced"
          description: "'parsegate drifts list' shows them, and the dashboard explains them."
      - alert: ParsegateTooFast
        expr: sum(max by (endpoint) (parsegate_provider_calls{outcome="busy"})) > 5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The provider answers 429"
          description: "Somebody else uses the same account, or its limit is lower: 'parsegate limits show'."
      - alert: ParsegateForgedWebhooks
        expr: sum(max by (reason) (increase(parsegate_rejected_webhooks_total{reason=~"signature_.+"}[10m]))) > 20
        labels: { severity: ticket }
        annotations:
          summary: "Webhooks come that are not signed as they should be"
          description: "'parsegate webhooks rejected --json' has their headers: x-forwarded-for says from where. After a change of the secret key: is it the same everywhere?"
      - alert: ParsegateDeadLetters
        expr: sum by (queue) (rabbitmq_detailed_queue_messages{queue=~".+[.]XQ"}) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} dead letters in {{ $labels.queue }}"
          description: "'parsegate dead-letters list' says why, and what a replay costs."
