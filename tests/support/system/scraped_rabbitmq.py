"""A private RabbitMQ that Prometheus can scrape."""

from tests.support.system.servers import RabbitMQ, free_port


class ScrapedRabbitMQ(RabbitMQ):
    """RabbitMQ with the Prometheus plugin, which the official image enables."""

    def _prepare(self) -> None:
        super()._prepare()
        self.metrics_port = free_port()
        (self.folder / "enabled_plugins").write_text("[rabbitmq_management,rabbitmq_prometheus].\n")
        where = f"prometheus.tcp.ip = 127.0.0.1\nprometheus.tcp.port = {self.metrics_port}\n"
        (self.folder / "conf.d" / "95-metrics.conf").write_text(where)
