"""Rewords a job's texts about a file that was not uploaded. The stored ones are written for the commands."""

from typing import Final

from domain.job.non_documents import NON_DOCUMENT_WARNING
from parsegate_local.file_types.non_documents import has_json_name

_COMMAND_ADVICE: Final = " To send it to LlamaParse, "
"""Starts the last sentence of such a text."""


def describe_withheld(text: str, filename: str) -> str:
    """Return a warning or message with only this file's reason, and without the advice that the job's page gives."""
    if text != NON_DOCUMENT_WARNING:
        return text.partition(_COMMAND_ADVICE)[0]
    # A key has a warning of its own.
    what = "JSON" if has_json_name(filename) else "plain text under a name that is not a document's"
    return f"The file is parsed locally and is not uploaded, because it is {what}."
