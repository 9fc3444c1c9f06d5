# Severity "page" needs attention now; "ticket" can wait for working hours. See docs/operate.md for each alert.
# Every gateway reports the same installation-wide values, so the rules use max instead of sum.
groups:
  - name: parsegate
    rules:
      - alert: ParsegateNothingMoves
        expr: max(parsegate_overdue_seconds) > 120
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Jobs are overdue"
          description: "The oldest work is {{ $value | humanizeDuration }} overdue. Run 'parsegate doctor' to check the scheduler and the workers."
      - alert: ParsegatePartAway
        expr: max by (job) (up{job=~"parsegate-(worker|clock)"}) == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "No {{ $labels.job }} is responding"
          description: "Parsing needs a worker, and retries need the scheduler. Read the process's log, run 'parsegate doctor' and restart it."
      - alert: ParsegateOrdersWait
        # The scheduler postpones a job each time it enqueues it, consumed or not, so only this alert detects hung workers.
        expr: >-
          sum by (queue) (rabbitmq_detailed_queue_messages{queue=~"submit|budget-check|parse|result-ingest|notify"}) > 0
          unless sum by (queue) (label_replace(increase(dramatiq_messages_total[5m]), "queue", "$1", "queue_name", "(.+)")) > 0
        for: 15m
        labels: { severity: page }
        annotations:
          summary: "No message was consumed from queue '{{ $labels.queue }}' for 15 minutes"
          description: "Messages waiting: {{ $value }}. Read the workers' logs, and restart any that hang."
      - alert: ParsegateGatewayAway
        expr: max(up{job="parsegate-gateway"}) == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "No gateway is responding"
          description: "Read the gateway's log and restart it. The provider retries a webhook for three seconds; missed results are polled."
      - alert: ParsegateDatabaseAway
        expr: min(parsegate_database_up) == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The database is unreachable or read-only"
          description: "HTTP submissions fail, and messages wait. Run 'parsegate doctor' on a gateway's host, and check PostgreSQL and the network."
      - alert: ParsegateWorkerCutOff
        # If no gateway can use the database or the store either, the worker is not the cause.
        expr: >-
          max by (instance) (parsegate_worker_blocked_threads) > 0
          unless on () max(parsegate_database_up) == 0
          unless on () max(parsegate_store_writable) == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Worker {{ $labels.instance }} cannot use the database or the file store"
          description: "It keeps its messages for up to 25 minutes. Stopping it hands them over to the other workers. Run 'parsegate doctor' on its host for the cause."
      - alert: ParsegateProviderDown
        expr: min by (endpoint) (parsegate_endpoint_up) < 1
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "Calls to the provider's {{ $labels.endpoint }} endpoint are stopped"
          description: "Run 'parsegate mode show' for the cause. In hybrid mode, documents are parsed locally meanwhile, unless the API key was rejected."
      - alert: ParsegateOutOfCredits
        expr: max(parsegate_provider_out_of_credits) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The provider account has no credits"
          description: "Buy credits or raise the credit limit in LlamaCloud. Waiting jobs then resume by themselves."
      - alert: ParsegateStoreNotWritable
        # Each gateway tests its own disk.
        expr: min by (instance) (parsegate_store_writable) == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Gateway {{ $labels.instance }} cannot store uploads"
          description: "Uploads are refused, and the disk may be full. Run 'parsegate doctor' on that host for the cause."
      - alert: ParsegateReceiverDisabled
        expr: max(parsegate_disabled_receivers) > 0
        labels: { severity: ticket }
        annotations:
          summary: "Disabled callback receivers: {{ $value }}"
          description: "They get no events. Run 'parsegate webhooks endpoints', fix each receiver and enable it."
      - alert: ParsegateBudgetNearlyUsed
        expr: max by (budget) ((parsegate_budget_spent_credits + parsegate_budget_reserved_credits) / parsegate_budget_limit_credits) > 0.9
        labels: { severity: ticket }
        annotations:
          summary: "Budget {{ $labels.budget }} is over 90% used"
          description: "By default, jobs that exceed the remaining budget wait until it resets. Raise the limit with 'parsegate budget set'."
      - alert: ParsegateOddBills
        expr: sum(max by (kind) (parsegate_unexplained_drifts)) > 0
        labels: { severity: ticket }
        annotations:
          summary: "Unexplained billing discrepancies: {{ $value }}"
          description: "Review them with 'parsegate drifts list', and record an explanation in the dashboard."
      - alert: ParsegateTooFast
        expr: sum(max by (endpoint) (parsegate_provider_calls{outcome="busy"})) > 5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The provider is rate limiting calls (HTTP 429)"
          description: "Another client may share the account, or its limit may be lower than configured. Run 'parsegate limits show'."
      - alert: ParsegateForgedWebhooks
        expr: sum(max by (reason) (increase(parsegate_rejected_webhooks_total{reason=~"signature_.+"}[10m]))) > 20
        labels: { severity: ticket }
        annotations:
          summary: "Webhooks are arriving with missing or invalid signatures"
          description: "Run 'parsegate webhooks rejected --json'; the x-forwarded-for header shows the sender. After a key rotation, check that every process has the new key."
      - alert: ParsegateDeadLetters
        expr: sum by (queue) (rabbitmq_detailed_queue_messages{queue=~".+[.]XQ"}) > 0
        labels: { severity: ticket }
        annotations:
          summary: "Dead letters in {{ $labels.queue }}: {{ $value }}"
          description: "Run 'parsegate dead-letters list' for the reasons and the cost of a replay."
