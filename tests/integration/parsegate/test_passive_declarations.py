"""From RabbitMQ 4.2.6, a passive declaration can be refused with 403. Only 404 means that a queue is missing."""

import pytest
from pika.adapters.blocking_connection import BlockingChannel

from domain.errors import BadSetting, StoreRefused
from domain.settings import read_settings
from models.admin.dead_letters import open_dead_letters
from models.trial.queues import has_workers, record_waiting_submissions
from parsegate.doctor.broker_checks import check_broker, check_workers


@pytest.fixture
def refusing_url(fresh_amqp_url, monkeypatch):
    """The tests' brokers are older, so a passive declaration becomes one that every version refuses with 403."""
    declare = BlockingChannel.queue_declare

    def refuse_passive(channel, queue, passive=False, **arguments):
        return declare(channel, "amq.reserved" if passive else queue, **arguments)

    monkeypatch.setattr(BlockingChannel, "queue_declare", refuse_passive)
    return fresh_amqp_url


@pytest.mark.parametrize("check", [check_broker, check_workers])
def test_doctor_fails_on_a_refusal(check, refusing_url):
    with pytest.raises(BadSetting, match="ACCESS_REFUSED"):
        check(refusing_url)


def test_doctor_accepts_missing_queues(fresh_amqp_url):
    assert "result-ingest" in check_broker(fresh_amqp_url)
    assert "parsegate worker" in check_workers(fresh_amqp_url)


@pytest.mark.parametrize("step", [has_workers, record_waiting_submissions])
def test_a_switch_of_data_does_not_take_a_refusal_for_an_empty_queue(step, refusing_url):
    with pytest.raises(StoreRefused):
        step(read_settings({"PARSEGATE_AMQP_URL": refusing_url}))


def test_dead_letters_report_a_refusal(refusing_url):
    with pytest.raises(StoreRefused), open_dead_letters(refusing_url) as letters:
        letters.count("submit")
