"""The limit on the files of a marked folder that get no tag, because a paid run has parsed the same bytes."""

from collections.abc import Mapping
from typing import Any, Final

from parsegate.cli.local_memory.places import Places
from parsegate.cli.parse.decisions.actions import Decision
from parsegate.cli.parse.plan.planner import Task
from parsegate.cli.parse.pricing.quote import check_fields, price_plan
from parsegate_client import Client

MARKED_COPY: Final = (
    "It is in a marked folder, so it is not uploaded again, and its paid result does not serve this request. "
    "To end this failure, run 'parsegate local add' with it, which keeps it and its copies local."
)


def refuse_marked_copy(
    places: Places, client: Client, task: Task, decision: Decision, fields: Mapping[str, Any]
) -> str | None:
    """Say why a file must not get a paid job. Below a mark, stored pages and routing must give its whole result."""
    if task.fingerprints.content not in places.only_marked:
        return None
    price = price_plan(client, {task: decision}, fields, check_fields(client, fields), with_routing=True)
    return None if price.is_free else MARKED_COPY
