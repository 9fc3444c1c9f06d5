"""Hands RabbitMQ's queues over from one data set to the other. Their names are public, so both use the same ones."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any, Final

import pika
import structlog
from pika.adapters.utils.connection_workflow import AMQPConnectorException
from pika.exceptions import AMQPError, ChannelClosedByBroker

from domain.config.servers import BLOCKED_TIMEOUT_S, classify_broker_error
from domain.errors import RequestConflict, RequestRejected
from domain.settings import Settings
from domain.wire.messages import QUEUES, validate_message
from domain.wire.submit_message import SubmitMessage
from models.admin.amqp_url import read_amqp_url
from models.admin.pika_patch import ignore_undecodable_headers
from models.admin.runtime_settings import instance_id
from models.db.database import server_now
from models.jobs.corrections import Corrects
from models.lifecycle import Environment
from models.versions.files import SUBMITTER
from models.versions.messages import accept_deletion, accept_message

_QUEUE: Final = "submit"
_NOT_FOUND: Final = 404

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


def has_workers(settings: Settings) -> bool:
    """Whether any process consumes one of the queues. Raises `StoreUnavailable`."""
    with _connection(settings) as connection:
        for queue in QUEUES:
            with _unless_missing():
                if connection.channel().queue_declare(queue, passive=True).method.consumer_count:
                    return True
    return False


def record_waiting_submissions(settings: Settings) -> None:
    """Turn the submissions that wait in the queue into jobs of the open database, so that no trial takes them.

    Other messages stay in the queue. They name a job that the trial does not have, or are dead-lettered as invalid.
    """
    with _connection(settings) as connection, _unless_missing():
        channel = connection.channel()
        # Publishers may go on, so take only what is there now.
        for _ in range(channel.queue_declare(_QUEUE, passive=True).method.message_count):
            method, _properties, body = channel.basic_get(_QUEUE)
            if method is None:
                return
            if _record(settings, body, method.exchange):
                channel.basic_ack(method.delivery_tag)


def _record(settings: Settings, body: bytes, exchange: str) -> bool:
    """Create the job for a `submit` message, and return whether the message is no longer needed."""
    try:
        message = validate_message(body, _QUEUE, exchange)
    except RequestRejected:
        return False
    if message.actor_name != "submit_document":
        return False
    submission = SubmitMessage.model_validate(message.kwargs).received_with(settings)
    now = server_now()
    try:
        if submission.delete:
            accept_deletion(submission, now)
        else:
            environment = Environment(now, instance_id(now), exchange=True)
            accept_message(submission, environment, initiator=SUBMITTER, due_at=now, corrects=Corrects.ALWAYS)
    except (RequestConflict, RequestRejected) as error:
        log.warning("waiting submission rejected", document_id=str(submission.document_id), error=str(error))
        return False
    return True


@contextmanager
def _unless_missing() -> Iterator[None]:
    try:
        yield
    except ChannelClosedByBroker as error:
        if error.reply_code != _NOT_FOUND:
            raise


@contextmanager
def _connection(settings: Settings) -> Iterator[Any]:
    ignore_undecodable_headers()
    url = settings.amqp_url_with_vhost()
    parameters = read_amqp_url(url, name="parsegate switch", blocked_timeout_s=BLOCKED_TIMEOUT_S)
    try:
        connection = pika.BlockingConnection(parameters)
        try:
            yield connection
        finally:
            with suppress(AMQPError):
                connection.close()
    except (AMQPError, AMQPConnectorException, OSError) as error:
        raise classify_broker_error(error) from error
