# Parsegate with RabbitMQ and PostgreSQL, one container per service.
#
#   install -m 600 .env.example .env   # then fill it in; secrets have no defaults
#   chmod -R a+rX rabbitmq.conf definitions.json deploy
#   docker compose up --detach --wait
#   docker compose exec gateway parsegate token create --name uploads --scope submit
#
# With the simulator instead of the real provider, once the last lines of .env are uncommented:
#
#   docker compose --profile simulator up --detach --wait
#
# With Prometheus and Grafana (port 3000, user admin, password GRAFANA_ADMIN_PASSWORD):
#
#   docker compose --profile monitoring up --detach --wait
#
# Requires Docker Compose 2.23.1 or newer. docs/deploy.md describes the RabbitMQ users.

name: parsegate

x-settings: &settings
  PARSEGATE_DATABASE_URL: postgresql://parsegate:${POSTGRES_PASSWORD:?use only letters and digits in .env, where a dollar sign starts a variable}@postgres:5432/parsegate
  PARSEGATE_SECRET_KEY: ${PARSEGATE_SECRET_KEY:?see .env.example}
  PARSEGATE_DAILY_BUDGET_USD: ${PARSEGATE_DAILY_BUDGET_USD:?see .env.example}
  PARSEGATE_DATA_DIR: /data
  # .env contains every password. Clear them here so that each service gets only its own.
  RABBITMQ_ADMIN_PASSWORD: ""
  RABBITMQ_GATEWAY_PASSWORD: ""
  RABBITMQ_WORKER_PASSWORD: ""
  RABBITMQ_CLOCK_PASSWORD: ""
  RABBITMQ_UPLOADS_PASSWORD: ""
  RABBITMQ_EVENTS_PASSWORD: ""
  GRAFANA_ADMIN_PASSWORD: ""

x-logging: &logging # by default, Docker keeps a container's whole log
  driver: json-file
  options:
    max-size: 20m
    max-file: "5"

x-parsegate: &parsegate
  build: . # one image tag per service, because parallel builds of a shared tag can fail
  restart: unless-stopped
  logging: *logging
  env_file: .env # any setting from docs/settings.md; x-settings takes precedence
  environment: *settings
  init: true # reaps the programs that a stopped parser leaves behind, such as Tesseract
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
    simulator: # only with its profile, so that nothing starts if the simulator's check fails
      condition: service_started
      required: false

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
      TMPDIR: /data # for documents uploaded for a quote, because /tmp is in memory
      PARSEGATE_AMQP_URL: amqp://gateway:${RABBITMQ_GATEWAY_PASSWORD:?use only letters and digits in .env, where a dollar sign starts a variable}@rabbitmq:5672/parsegate
    ports:
      - "127.0.0.1:${PARSEGATE_PORT:-8080}:8080" # add a TLS proxy before exposing this port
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
      PARSEGATE_AMQP_URL: amqp://worker:${RABBITMQ_WORKER_PASSWORD:?use only letters and digits in .env, where a dollar sign starts a variable}@rabbitmq:5672/parsegate
    stop_grace_period: 20s # shutdown takes up to 10 s; unfinished messages return to their queues
    healthcheck:
      test: ["CMD", "python", "-c", "import urllib.request as r; r.build_opener(r.ProxyHandler({})).open('http://127.0.0.1:9191/metrics', timeout=3)"]
      interval: 10s
      timeout: 5s
      start_period: 120s # once the API key is removed, a worker first waits 45 s for others
      retries: 3

  clock:
    <<: *parsegate
    command: ["clock", "--metrics-host", "0.0.0.0", "--metrics-port", "9192"]
    environment:
      <<: *settings
      PARSEGATE_AMQP_URL: amqp://clock:${RABBITMQ_CLOCK_PASSWORD:?use only letters and digits in .env, where a dollar sign starts a variable}@rabbitmq:5672/parsegate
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
    env_file: [] # the simulator needs no secrets
    environment: {}
    volumes: []
    depends_on:
      check-that-LLAMA_CLOUD_BASE_URL-names-the-simulator:
        condition: service_completed_successfully
    healthcheck:
      test: ["CMD", "python", "-c", "import urllib.request as r; r.build_opener(r.ProxyHandler({})).open('http://127.0.0.1:9009/_sim/stats', timeout=3)"]
      interval: 10s
      timeout: 5s
      start_period: 10s
      retries: 3

  # With the profile alone, documents would go to the provider. Of a failed service, `up` prints only the name.
  check-that-LLAMA_CLOUD_BASE_URL-names-the-simulator:
    image: postgres:15 # for its shell; an image that is built here would need a lowercase service name
    profiles: ["simulator"]
    logging: *logging
    env_file: .env # as for the worker, which does not see the variables of your shell
    network_mode: none
    user: nobody
    tmpfs: [/var/lib/postgresql/data] # instead of the image's volume
    entrypoint:
      - sh
      - -c
      - |
        case "$${LLAMA_CLOUD_BASE_URL:-$$LLAMAPARSE_BASE_URL}" in
          http://simulator:9009 | http://simulator:9009/) exit 0 ;;
        esac
        echo "Documents would not go to the simulator. Uncomment the last lines of .env, which set" \
          "LLAMA_CLOUD_BASE_URL=http://simulator:9009. To use the provider, leave out --profile simulator." >&2
        exit 1

  rabbitmq:
    image: rabbitmq:4.2-management # before you change this, see "Upgrade RabbitMQ" in docs/upgrade.md
    hostname: rabbitmq # RabbitMQ stores its data under the host name
    ulimits: { nofile: 65536 } # Erlang sizes a table by this limit, and some hosts default to a billion
    restart: unless-stopped
    logging: *logging
    ports:
      - "127.0.0.1:15672:15672" # management UI
      # - "127.0.0.1:5672:5672" # for publishers or event consumers outside these containers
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
      # Run as rabbitmq: root could create the Erlang cookie first, and the server could not read it.
      test: ["CMD", "gosu", "rabbitmq", "rabbitmq-diagnostics", "--quiet", "check_port_connectivity"]
      interval: 10s
      timeout: 15s
      start_period: 60s
      retries: 5

  postgres:
    image: postgres:15
    restart: unless-stopped
    logging: *logging
    environment:
      POSTGRES_USER: parsegate
      POSTGRES_DB: parsegate
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?use only letters and digits in .env, where a dollar sign starts a variable}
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
    logging: *logging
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
    # Untested: the dashboard's queries are tested against Prometheus, but Grafana itself is not started.
    image: grafana/grafana:12.4
    profiles: ["monitoring"]
    restart: unless-stopped
    logging: *logging
    ports:
      - "127.0.0.1:3000:3000"
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_ADMIN_PASSWORD:?use only letters and digits in .env, where a dollar sign starts a variable}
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

networks:
  default:
    ipam:
      config:
        # Fixed, so that PARSEGATE_TRUSTED_PROXIES can name the address from which the host connects.
        - subnet: 10.231.77.0/24
          gateway: 10.231.77.1

volumes:
  documents:
  rabbitmq:
  postgres:
  prometheus:
  grafana:

configs:
  rabbitmq-passwords: # loaded after definitions.json, whose users have no passwords
    content: |
      {"users": [
        {"name": "admin", "tags": ["administrator"], "password": "${RABBITMQ_ADMIN_PASSWORD:?use only letters and digits in .env, where a dollar sign starts a variable}"},
        {"name": "gateway", "tags": ["gateway"], "password": "${RABBITMQ_GATEWAY_PASSWORD:?use only letters and digits in .env, where a dollar sign starts a variable}"},
        {"name": "worker", "tags": ["worker"], "password": "${RABBITMQ_WORKER_PASSWORD:?use only letters and digits in .env, where a dollar sign starts a variable}"},
        {"name": "clock", "tags": ["scheduler"], "password": "${RABBITMQ_CLOCK_PASSWORD:?use only letters and digits in .env, where a dollar sign starts a variable}"},
        {"name": "uploads", "tags": ["publisher"], "password": "${RABBITMQ_UPLOADS_PASSWORD:?use only letters and digits in .env, where a dollar sign starts a variable}"},
        {"name": "events", "tags": ["consumer"], "password": "${RABBITMQ_EVENTS_PASSWORD:?use only letters and digits in .env, where a dollar sign starts a variable}"}
      ]}
  rabbitmq-definitions: # see docs/deploy.md
    content: |
      definitions.import_backend = local_filesystem
      definitions.local.path = /etc/rabbitmq/definitions
      definitions.skip_if_unchanged = true
