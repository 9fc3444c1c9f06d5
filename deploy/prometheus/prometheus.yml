# For separate processes, under their service names in docker-compose.yml. For `parsegate up`, use embedded.yml.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

# Alerts are not delivered until you configure an Alertmanager. See docs/operate.md for an example.
# alerting: { alertmanagers: [{ static_configs: [{ targets: ["alertmanager:9093"] }] }] }

scrape_configs:
  - job_name: parsegate-gateway
    static_configs: [{ targets: ["gateway:8080"] }]
  - job_name: parsegate-worker
    static_configs: [{ targets: ["worker:9191"] }]
  - job_name: parsegate-clock
    static_configs: [{ targets: ["clock:9192"] }]
  - job_name: rabbitmq
    metrics_path: /metrics/detailed
    params: { family: [queue_coarse_metrics] }
    static_configs: [{ targets: ["rabbitmq:15692"] }]
