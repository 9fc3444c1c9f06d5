# For `parsegate up`, whose one process is the gateway, the worker and the scheduler. See docs/operate.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

# Alerts are not delivered until you configure an Alertmanager. See docs/operate.md for an example.
# alerting: { alertmanagers: [{ static_configs: [{ targets: ["127.0.0.1:9093"] }] }] }

scrape_configs:
  # Keep this job's name, because ParsegateGatewayAway matches it.
  - job_name: parsegate-gateway
    static_configs: [{ targets: ["127.0.0.1:8080"] }]
