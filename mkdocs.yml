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
not_in_nav: decisions/0*.md
plugins: []
markdown_extensions: [tables, fenced_code, toc]
nav:
  - Home: index.md
  - Get started:
      - tutorial.md
      - go-live.md
  - Parse documents:
      - parse.md
      - submit.md
      - ids.md
      - python.md
      - sdk.md
      - apps.md
      - file-types.md
      - results.md
      - callbacks.md
      - deletion.md
      - pipeline-003.md
  - Control spending:
      - budgets.md
      - money.md
      - page-ranges.md
      - routing.md
      - compare.md
      - rate-limits.md
      - modes.md
      - local-parser.md
      - tenants.md
  - Deploy:
      - deployment.md
      - proxies.md
      - storage.md
      - rabbitmq.md
      - scale.md
      - security.md
  - Operate:
      - runbook.md
      - monitoring.md
      - dashboard.md
      - dead-letters.md
      - backup.md
      - upgrade.md
      - secrets.md
  - Reference:
      - settings.md
      - commands.md
      - Command options: reference/options.md
      - limits.md
      - Routes: reference/routes.md
      - Request fields: reference/orders.md
      - OCR API: reference/ocr.md
      - Events: reference/events.md
      - Errors: reference/errors.md
      - Job states: reference/states.md
      - Metrics: reference/metrics.md
      - '"003" payloads': reference/003.md
      - compatibility.md
      - public-interface.md
      - simulator.md
  - Design:
      - architecture.md
      - failure-modes.md
      - benchmarks.md
      - decisions/README.md
  - Phase 3 papers:
      - Implementation notes: phase3/TODOTVDb001_phase3_notes.md
      - Technical decisions: phase3/TODOTVDb001_phase3_decisions.md
      - Handoff: phase3/TODOTVDb001_phase3_handoff.md
      - Testing summary: phase3/TODOTVDb001_phase3_testing_summary.md
