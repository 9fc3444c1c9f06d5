"""Generates the reference for clients of the legacy "003" pipeline."""

import json
from hashlib import sha256
from typing import Any, Final
from uuid import UUID

from domain.job.states import STATUS_003, JobState
from domain.job.submission import parsed_path, raw_path
from domain.wire.signatures import signature_003
from domain.wire.webhook_003 import parse_003
from tests.support.docs.reference_tables import NOTE, table

USER, DOCUMENT, JOB = (UUID(int=number, version=4) for number in (1, 2, 3))
SECRET: Final = "the-003-secret"
MARKDOWN: Final = "# Policy\n"
EVENT: Final[dict[str, Any]] = {
    "job_id": str(JOB),
    "document_id": str(DOCUMENT),
    "parse_job_id": "pjb-1",
    "status": "parsed",
    "artifacts": [
        {
            "type": "markdown",
            "content": MARKDOWN,
            "sha256": sha256(MARKDOWN.encode()).hexdigest(),
            "bytes": len(MARKDOWN.encode()),
        }
    ],
}
SHORTER: Final[tuple[dict[str, Any], ...]] = (
    {"status": "completed", "result": {"md": "# Policy\n", "txt": "Policy\n"}},
    {"status": "completed", "result": [{"page": 1, "md": "# Policy\n"}]},
    {"status": "failed", "error": "scan too dark"},
    {"status": "failed", "meta": {"error": "scan too dark"}},
    {"status": "processing"},
)


def page_003() -> str:
    """Render `docs/reference/003.md`."""
    body = json.dumps(EVENT, indent=2)
    forms = [EVENT, *(EVENT | one for one in SHORTER)]
    assert [parse_003(json.dumps(form).encode()).status for form in forms]
    names = [
        (f"`{name}`", ", ".join(f"`{state}`" for state in JobState if STATUS_003[state] == name))
        for name in dict.fromkeys(STATUS_003.values())
    ]
    paths = [
        ("`" + path.replace(str(USER), "{user_id}").replace(str(DOCUMENT), "{document_id}") + "`", what)
        for path, what in (
            (raw_path(USER, DOCUMENT, "policy.pdf"), "The document, with its original extension"),
            (parsed_path(USER, DOCUMENT), "The result, once `status_003` is `parsed`"),
        )
    ]
    others = ",\n".join(f"  {json.dumps(one)}" for one in SHORTER)
    return f"""{NOTE}# The "003" pipeline

"003" is the upload pipeline that preceded Parsegate. Its webhooks, state names, paths and [settings](../settings.md)
still work. If you run no service that was written for it, ignore everything marked "003".

## Webhooks

`POST /api/v1/webhooks/llamaparse` and `POST /webhook/llamaparse/{{job_id}}` accept an event, so let the sender
reach them. The
`X-Webhook-Signature` header is the lower-case hex HMAC-SHA256 of the raw body, keyed with `LLAMAPARSE_WEBHOOK_SECRET`.

```json
{body}
```

For this body as compact JSON (no whitespace between tokens) and the secret `{SECRET}`, the signature is
`{signature_003(SECRET, json.dumps(EVENT, separators=(",", ":")).encode())}`. An artifact's `sha256` and `bytes` must
match its UTF-8 content. These forms are also accepted, together with the ids:

```json
[
{others}
]
```

The response is 200 with `success`, `message`, `job_id`, `document_id` and `processed_at`. A missing or wrong signature
gets 401, and an invalid event gets 422; `parsegate webhooks rejected` shows why. A result or failure is accepted only
if the body contains the `job_id` and the `parse_job_id` that the job is waiting for. Any other event only makes
Parsegate fetch the job's status from the provider. Such a result has only Markdown and text, and does not
[continue](../submitting.md#continuation) past its page limit.

## States

{table(("`status_003`", "States"), *names)}
## Paths

Paths are relative to `PARSEGATE_RESULTS_URL`, or to `store` in the data directory. An id that is not a UUID is
replaced by a derived one.

{table(("Path", "Content"), *paths)}"""
