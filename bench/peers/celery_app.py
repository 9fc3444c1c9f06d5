"""The steps as Celery's tasks: acknowledged late, in quorum queues, with publisher confirms.

celery --app bench.peers.celery_app worker --concurrency 4
"""

from typing import Any, Final

from celery import Celery, Task

from bench.peers import steps

app: Final = Celery("peer", broker=steps.AMQP_URL)
app.conf.update(
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    task_ignore_result=True,
    task_default_queue="peer-celery",
    task_default_queue_type="quorum",
    worker_detect_quorum_queues=True,
    broker_transport_options={"confirm_publish": True},
    worker_prefetch_multiplier=4,
)


@app.task
def submit(document_id: str, source: str) -> None:
    """An order."""
    steps.take(document_id, source)
    reserve.delay(document_id)


@app.task
def reserve(document_id: str) -> None:
    """Its price."""
    if steps.reserve(document_id):
        parse.delay(document_id)


@app.task
def parse(document_id: str) -> None:
    """The paid call."""
    steps.parse(document_id)
    collect.delay(document_id)


@app.task(bind=True, max_retries=None)
def collect(self: "Task[Any, Any]", document_id: str) -> None:  # noqa: UP037
    """The result. Celery evaluates annotations, and its `Task` is generic only in the type stubs."""
    if not steps.collect(document_id):
        raise self.retry(countdown=0.1)
