site_name: Parsegate
docs_dir: docs
site_dir: site
theme:
  name: readthedocs
  highlightjs: false
strict: true
validation:
  links:
    not_found: warn
    anchors: warn
    absolute_links: warn
    unrecognized_links: warn
not_in_nav: contributors/decisions/0*.md
plugins: []
markdown_extensions: [tables, fenced_code, toc]
nav:
  - Home: index.md
  - Guides:
      - guides/tutorial.md
      - guides/parse-files.md
      - guides/submit.md
      - guides/apps.md
      - guides/spending.md
      - guides/routing.md
      - guides/without-a-key.md
      - guides/go-live.md
  - "Reference: documents and money":
      - submissions.md
      - results.md
      - callbacks.md
      - file-types.md
      - deletion.md
      - billing.md
      - routing.md
      - page-ranges.md
      - tenants.md
      - trials.md
  - "Reference: interfaces":
      - commands.md
      - parse.md
      - Command options: reference/options.md
      - python.md
      - compatibility.md
      - OCR API: reference/ocr.md
      - dashboard.md
      - Routes: reference/routes.md
      - Request fields: reference/orders.md
      - Events: reference/events.md
      - Errors: reference/errors.md
      - Job states: reference/states.md
      - pipeline-003.md
      - '"003" payloads': reference/003.md
      - public-interface.md
  - "Reference: operation":
      - settings.md
      - limits.md
      - rate-limits.md
      - deployment.md
      - proxies.md
      - storage.md
      - rabbitmq.md
      - scale.md
      - security.md
      - runbook.md
      - monitoring.md
      - Metrics: reference/metrics.md
      - dead-letters.md
      - backup.md
      - upgrade.md
      - secrets.md
  - For contributors:
      - contributors/architecture.md
      - contributors/failure-modes.md
      - contributors/benchmarks.md
      - contributors/decisions/README.md
  - Phase 3 papers:
      - Implementation notes: phase3/TODOTVDb001_phase3_notes.md
      - Technical decisions: phase3/TODOTVDb001_phase3_decisions.md
      - Handoff: phase3/TODOTVDb001_phase3_handoff.md
      - Testing summary: phase3/TODOTVDb001_phase3_testing_summary.md
