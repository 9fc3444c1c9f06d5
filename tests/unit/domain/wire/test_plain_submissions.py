"""A submission without Dramatiq's envelope."""

import json

import pytest

from domain.wire.messages import QUEUES, SUBMIT_EXCHANGE, MessageRefused, validate_message

FIELDS = {"document_id": "policy-1", "source": "https://example.org/a.pdf"}


def body(**changes):
    fields = {name: value for name, value in (FIELDS | changes).items() if value is not None}
    return json.dumps(fields).encode()


@pytest.mark.parametrize("exchange", [SUBMIT_EXCHANGE, ""])
def test_plain_submission_goes_to_the_submit_actor_with_its_parse_options(exchange):
    fields = {"tier": "agentic", "options": {"page_ranges": {"max_pages": 2}}}
    message = validate_message(body(**fields), "submit", exchange)
    assert message.actor_name == "submit_document"
    assert message.kwargs == FIELDS | fields
    assert validate_message(message.encode(), "submit") == message


def test_message_id_is_the_same_on_redelivery_and_differs_between_submissions():
    first = validate_message(body(), "submit")
    assert validate_message(body(), "submit").message_id == first.message_id
    assert validate_message(body(document_id="policy-2"), "submit").message_id != first.message_id


@pytest.mark.parametrize("queue", [queue for queue in QUEUES if queue != "submit"])
def test_other_queues_refuse_a_body_without_an_envelope(queue):
    for refused in (body(), b"{}", b'{"job_id": "11111111-2222-4333-8444-555555555555"}'):
        with pytest.raises(MessageRefused):
            validate_message(refused, queue)


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"document_id": None}, "document_id"),
        ({"source": None}, "source"),
        ({"mode": "real"}, "mode"),
        ({"max_pages": 2}, "max_pages"),
        ({"job_id": "11111111-2222-4333-8444-555555555555"}, "job_id"),
        ({"actor_name": "start_parse"}, "actor_name"),
        ({"kwargs": {"tier": "agentic"}}, "actor_name"),
    ],
)
def test_invalid_plain_submission_is_refused_by_the_name_of_its_field(changes, field):
    with pytest.raises(MessageRefused, match=f"^{field}"):
        validate_message(body(**changes), "submit", SUBMIT_EXCHANGE)


@pytest.mark.parametrize("empty", [None, []])
def test_envelope_may_have_null_or_an_empty_list_for_what_is_empty(empty):
    envelope = {"queue_name": "submit", "actor_name": "submit_document", "args": empty, "options": empty}
    sent = envelope | {"message_id": None, "message_timestamp": None, "kwargs": FIELDS | {"tags": None}}
    assert validate_message(json.dumps(sent).encode(), "submit").kwargs == FIELDS


def test_empty_list_becomes_an_object_only_where_an_option_is_one():
    options = {"page_ranges": [], "output_options": {"markdown": {"tables": []}, "images_to_save": []}}
    read = {"page_ranges": {}, "output_options": {"markdown": {"tables": {}}, "images_to_save": []}}
    assert validate_message(body(options=options), "submit").kwargs["options"] == read


@pytest.mark.parametrize("field", FIELDS)
def test_required_field_may_not_be_null(field):
    with pytest.raises(MessageRefused, match=f"^{field}.* required"):
        validate_message(json.dumps(FIELDS | {field: None}).encode(), "submit")
