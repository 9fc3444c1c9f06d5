# Parsegate with RabbitMQ and PostgreSQL, each part a container of its own.
#
#   cp .env.example .env          # and fill it in; nothing secret has a default
#   docker compose up --detach --wait
#   docker compose exec gateway parsegate token create --name uploads --scope submit
#
# With the bundled stand-in for the provider instead of the real one (.env.example says what to set):
#
#   docker compose --profile simulator up --detach --wait
#
# With Prometheus and Grafana, which has a dashboard for it on port 3000 (user admin, GRAFANA_ADMIN_PASSWORD):
#
#   docker compose --profile monitoring up --detach --wait
#
# It needs Docker Compose 2.23.1 or newer. docs/rabbitmq.md says who each user of RabbitMQ is.

name: parsegate

x-settings: &settings
  PARSEGATE_DATABASE_URL: postgresql://parsegate:${POSTGRES_PASSWORD:?see .env.example}@postgres:5432/parsegate
  PARSEGATE_SECRET_KEY: ${PARSEGATE_SECRET_KEY:?see .env.example}
  PARSEGATE_DAILY_BUDGET_USD: ${PARSEGATE_DAILY_BUDGET_USD:?see .env.example}
  PARSEGATE_DATA_DIR: /data
  # .env has everybody's password; each part knows its own alone.
  RABBITMQ_ADMIN_PASSWORD: ""
  RABBITMQ_GATEWAY_PASSWORD: ""
  RABBITMQ_WORKER_PASSWORD: ""
  RABBITMQ_CLOCK_PASSWORD: ""
  RABBITMQ_UPLOADS_PASSWORD: ""
  RABBITMQ_EVENTS_PASSWORD: ""
  GRAFANA_ADMIN_PASSWORD: ""

x-parsegate: &parsegate
  build: . # each service has a tag of its own: built at the same time, one tag for all can be refused
  restart: unless-stopped
  env_file: .env # every setting of docs/settings.md that stands there; those above win
  environment: *settings
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  volumes:
    - documents:/data
  depends_on:
    postgres:
      condition: service_healthy
    rabbitmq:
      condition: service_healthy
    migrate:
      condition: service_completed_successfully

services:
  migrate:
    <<: *parsegate
    command: ["db", "migrate"]
    restart: "no"
    depends_on:
      postgres:
        condition: service_healthy

  gateway:
    <<: *parsegate
    command: ["gateway", "--host", "0.0.0.0", "--port", "8080"]
    environment:
      <<: *settings
      TMPDIR: /data # documents that are counted for a quote: /tmp is memory
      PARSEGATE_AMQP_URL: amqp://gateway:${RABBITMQ_GATEWAY_PASSWORD:?see .env.example}@rabbitmq:5672/parsegate
    ports:
      - "127.0.0.1:${PARSEGATE_PORT:-8080}:8080" # put a proxy with TLS in front before others come in
    healthcheck:
      test: ["CMD", "python", "-c", "import urllib.request as r; r.build_opener(r.ProxyHandler({})).open('http://127.0.0.1:8080/readyz', timeout=3)"]
      interval: 10s
      timeout: 5s
      start_period: 30s
      retries: 3

  worker:
    <<: *parsegate
    command: ["worker", "--processes", "2", "--threads", "8", "--metrics-host", "0.0.0.0", "--metrics-port", "9191"]
    environment:
      <<: *settings
      PARSEGATE_AMQP_URL: amqp://worker:${RABBITMQ_WORKER_PASSWORD:?see .env.example}@rabbitmq:5672/parsegate
    stop_grace_period: 20s # it needs ten: what has not ended by then goes back to its queue
    healthcheck:
      test: ["CMD", "python", "-c", "import urllib.request as r; r.build_opener(r.ProxyHandler({})).open('http://127.0.0.1:9191/metrics', timeout=3)"]
      interval: 10s
      timeout: 5s
      start_period: 30s
      retries: 3

  clock:
    <<: *parsegate
    command: ["clock", "--metrics-host", "0.0.0.0", "--metrics-port", "9192"]
    environment:
      <<: *settings
      PARSEGATE_AMQP_URL: amqp://clock:${RABBITMQ_CLOCK_PASSWORD:?see .env.example}@rabbitmq:5672/parsegate
    healthcheck:
      test: ["CMD", "python", "-c", "import urllib.request as r; r.build_opener(r.ProxyHandler({})).open('http://127.0.0.1:9192/metrics', timeout=3)"]
      interval: 10s
      timeout: 5s
      start_period: 30s
      retries: 3

  simulator:
    <<: *parsegate
    profiles: ["simulator"]
    command: ["simulator", "--host", "0.0.0.0", "--port", "9009"]
    env_file: [] # no secret of ours
    environment: {}
    volumes: []
    depends_on: {}
    healthcheck:
      test: ["CMD", "python", "-c", "import urllib.request as r; r.build_opener(r.ProxyHandler({})).open('http://127.0.0.1:9009/_sim/stats', timeout=3)"]
      interval: 10s
      timeout: 5s
      start_period: 10s
      retries: 3

  rabbitmq:
    image: rabbitmq:3.13-management
    hostname: rabbitmq # the node's data belongs to this name
    ulimits: { nofile: 65536 } # Erlang makes a table of as many as are allowed, and some hosts allow a billion
    restart: unless-stopped
    ports:
      - "127.0.0.1:15672:15672" # the management pages
      # - "127.0.0.1:5672:5672" # for an upload service, or a listener to events, outside of these containers
    volumes:
      - ./rabbitmq.conf:/etc/rabbitmq/conf.d/20-parsegate.conf:ro
      - ./definitions.json:/etc/rabbitmq/definitions/10-parsegate.json:ro
      - rabbitmq:/var/lib/rabbitmq
    configs:
      - source: rabbitmq-passwords
        target: /etc/rabbitmq/definitions/20-passwords.json
      - source: rabbitmq-definitions
        target: /etc/rabbitmq/conf.d/30-definitions.conf
    healthcheck:
      # Not as root, who could make the Erlang cookie first: the server could not read it then.
      test: ["CMD", "gosu", "rabbitmq", "rabbitmq-diagnostics", "--quiet", "check_port_connectivity"]
      interval: 10s
      timeout: 15s
      start_period: 60s
      retries: 5

  postgres:
    image: postgres:15
    restart: unless-stopped
    environment:
      POSTGRES_USER: parsegate
      POSTGRES_DB: parsegate
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?see .env.example}
    volumes:
      - postgres:/var/lib/postgresql/data
    healthcheck:
      test: ["CMD", "pg_isready", "--username", "parsegate", "--dbname", "parsegate", "--host", "127.0.0.1"]
      interval: 5s
      timeout: 5s
      start_period: 30s
      retries: 5

  prometheus:
    image: prom/prometheus:v2.53.0
    profiles: ["monitoring"]
    restart: unless-stopped
    ports:
      - "127.0.0.1:9090:9090"
    volumes:
      - ./deploy/prometheus/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./deploy/prometheus/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus
    healthcheck:
      test: ["CMD", "wget", "--quiet", "--spider", "http://127.0.0.1:9090/-/healthy"]
      interval: 10s
      timeout: 5s
      start_period: 30s
      retries: 3

  grafana:
    image: grafana/grafana:11.1.0
    profiles: ["monitoring"]
    restart: unless-stopped
    ports:
      - "127.0.0.1:3000:3000"
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_ADMIN_PASSWORD:?see .env.example}
    volumes:
      - ./deploy/grafana/datasource.yml:/etc/grafana/provisioning/datasources/parsegate.yml:ro
      - ./deploy/grafana/dashboards.yml:/etc/grafana/provisioning/dashboards/parsegate.yml:ro
      - ./deploy/grafana/parsegate.json:/var/lib/grafana/dashboards/parsegate.json:ro
      - grafana:/var/lib/grafana
    healthcheck:
      test: ["CMD", "wget", "--quiet", "--spider", "http://127.0.0.1:3000/api/health"]
      interval: 10s
      timeout: 5s
      start_period: 60s
      retries: 3

volumes:
  documents:
  rabbitmq:
  postgres:
  prometheus:
  grafana:

configs:
  rabbitmq-passwords: # loaded after definitions.json, whose users have none
    content: |
      {"users": [
        {"name": "admin", "tags": ["administrator"], "password": "${RABBITMQ_ADMIN_PASSWORD:?see .env.example}"},
        {"name": "gateway", "tags": ["answers-over-http"], "password": "${RABBITMQ_GATEWAY_PASSWORD:?see .env.example}"},
        {"name": "worker", "tags": ["parses-documents"], "password": "${RABBITMQ_WORKER_PASSWORD:?see .env.example}"},
        {"name": "clock", "tags": ["looks-at-what-is-due"], "password": "${RABBITMQ_CLOCK_PASSWORD:?see .env.example}"},
        {"name": "uploads", "tags": ["may-only-order"], "password": "${RABBITMQ_UPLOADS_PASSWORD:?see .env.example}"},
        {"name": "events", "tags": ["reads-results"], "password": "${RABBITMQ_EVENTS_PASSWORD:?see .env.example}"}
      ]}
  rabbitmq-definitions: # docs/rabbitmq.md says why
    content: |
      definitions.import_backend = local_filesystem
      definitions.local.path = /etc/rabbitmq/definitions
      definitions.skip_if_unchanged = true
