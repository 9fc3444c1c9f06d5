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
not_in_nav: |
  contributors/decisions/0*.md
  phase3/
plugins: []
markdown_extensions: [tables, fenced_code, toc]
nav:
  - Home: index.md
  - Start here:
      - guides/tutorial.md
      - guides/pipeline.md
      - guides/submit.md
      - guides/spending.md
      - guides/private-documents.md
      - guides/go-live.md
  - More guides:
      - guides/parse-files.md
      - guides/index-a-folder.md
      - guides/apps.md
      - guides/customers.md
      - guides/routing.md
      - guides/without-a-key.md
  - Topics:
      - submitting.md
      - results.md
      - versions.md
      - deletion.md
      - parse-command.md
      - encoded-text.md
      - routing.md
      - spending.md
      - tenants.md
      - callbacks.md
      - trials.md
      - glossary.md
  - Interfaces:
      - commands.md
      - dashboard.md
      - python.md
      - compatibility.md
      - reference/ocr.md
      - reference/003.md
  - Operation:
      - deploy.md
      - operate.md
      - recover.md
      - upgrade.md
      - upgrade-from-older.md
      - move-to-postgresql.md
      - security.md
  - Look-up:
      - settings.md
      - limits.md
      - reference/file-types.md
      - reference/repeated-runs.md
      - reference/local-files.md
      - reference/routes.md
      - reference/request-fields.md
      - reference/states.md
      - reference/events.md
      - reference/errors.md
      - reference/metrics.md
      - public-interface.md
  - For contributors:
      - contributors/architecture.md
      - contributors/terms.md
      - contributors/failure-modes.md
      - contributors/benchmarks.md
      - contributors/local-quality.md
      - contributors/decisions/README.md
