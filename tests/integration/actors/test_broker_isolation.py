"""Submitters and event listeners cannot disrupt RabbitMQ for other clients."""

from dataclasses import replace
from datetime import timedelta
from uuid import uuid4

import pika

from actors.broker import RabbitBroker
from actors.middleware.failures import MAX_SUBMISSION_DELIVERIES, FailureHandler
from actors.registry import declare_actors
from actors.scheduler.loop import sweep
from domain.wire.messages import EVENTS_EXCHANGE, Message
from models.outbox.deliveries import GIVE_UP_AFTER
from models.tables import Delivery
from tests.support.brokers import dead_letter, never, rabbit, working
from tests.support.dead_letters import dead_letter_queues
from tests.support.waiting import until
from tests.support.world import World


def test_worker_dead_letters_a_submission_before_rabbitmq_would(fresh_amqp_url: str) -> None:
    """Any submitter can permanently stall RabbitMQ 3.10's own dead-lettering."""
    broker = RabbitBroker(confirm_delivery=True, middleware=[FailureHandler(lambda: None)])
    broker.connect_to(fresh_amqp_url)
    declare_actors(broker, never)
    with dead_letter_queues(fresh_amqp_url) as dead_queues:
        broker.send(Message("submit_document", {"document_id": str(uuid4()), "source": "file:///a.txt"}, "m", 1))
        for _ in range(MAX_SUBMISSION_DELIVERIES):
            dead_queues.channel.basic_reject(
                until(lambda: dead_queues.channel.basic_get("submit")[0]).delivery_tag, requeue=True
            )
        with working(broker):
            assert dead_letter(dead_queues.channel, "submit")[1].startswith("NeverFinished: ")
    broker.close()


def test_a_listener_that_refuses_events_floods_no_other_and_is_given_up(world: World, fresh_amqp_url: str) -> None:
    broker = rabbit(fresh_amqp_url, never)
    world.services = replace(world.services, emit=broker.emit_event)
    with pika.BlockingConnection(pika.URLParameters(fresh_amqp_url)) as connection:
        channel = connection.channel()
        for queue, arguments in {"good": {}, "full": {"x-max-length": 0, "x-overflow": "reject-publish"}}.items():
            channel.queue_declare(queue, arguments=arguments)
            channel.queue_bind(queue, EVENTS_EXCHANGE, "document.parsed")
        world.run_until(world.submit_sample())
        until(lambda: channel.basic_get("good", auto_ack=True)[0])
        assert channel.queue_declare("good", passive=True).method.message_count == 0
        assert (Delivery.get().tries, Delivery.get().given_up_at) == (1, None)
        world.ahead += GIVE_UP_AFTER + timedelta(seconds=1)
        sweep(world.services)
        world.drain()
        assert Delivery.get().given_up_at is not None
    broker.close()
