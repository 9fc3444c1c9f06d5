"""The fields of a submit message: those of any submission, and those that name a version of a file."""

from typing import Annotated, Any, Final, Self
from uuid import UUID

from pydantic import AfterValidator, Field, ModelWrapValidatorHandler, model_validator
from pydantic_core import PydanticCustomError

from domain.ids import CallerId
from domain.job.submission import Submission
from domain.job.versions import MAX_NAME_CHARS, MAX_VERSION, version_id

VERSION_FIELDS: Final = ("version_of", "version", "delete")


def _check_name(name: UUID | str) -> UUID | str:
    if len(str(name)) > MAX_NAME_CHARS:
        rule = "must have at most {limit} characters, so that the id NAME@VERSION fits"
        raise PydanticCustomError("name_too_long", rule, {"limit": MAX_NAME_CHARS})
    return name


class SubmitMessage(Submission):
    """A request to parse a document, to save a version of a file, or to delete a file's versions.

    Args:
        version_of: your name for a file that is overwritten or deleted, of 1 to 111 characters. It replaces
            `document_id`, which becomes `NAME@VERSION`. A name belongs to the `user_id` of its first message.
        version: from 1 to 2^53 - 1, such as a counter or a time in milliseconds. A higher version cancels the lower
            ones that are not yet sent, and deletes all lower ones once it is parsed.
        delete: delete every version up to this one. The message must have no `source`.
    """

    version_of: Annotated[CallerId, AfterValidator(_check_name)] | None = None
    version: int | None = Field(default=None, ge=1, le=MAX_VERSION, strict=True)
    delete: bool = Field(default=False, strict=True)

    @model_validator(mode="wrap")
    @classmethod
    def _name_the_version(cls, fields: Any, validate: ModelWrapValidatorHandler[Self]) -> Self:
        """Give a version its `document_id`. That counts as unset, so that a dump can be validated again."""
        if not isinstance(fields, dict) or not _is_about_version(fields):
            return validate(fields)
        _check_version_fields(fields)
        message = validate({**fields, "document_id": "not yet known"})
        assert message.version_of is not None
        assert message.version is not None
        named = message.model_copy(update={"document_id": version_id(message.version_of, message.version)})
        named.model_fields_set.remove("document_id")
        return named


def _is_about_version(fields: dict[str, Any]) -> bool:
    """`"delete": false` says nothing: Go and Java write it for a field that is not set."""
    return "version_of" in fields or "version" in fields or fields.get("delete") is True


def _check_version_fields(fields: dict[str, Any]) -> None:
    if fields.get("version_of") is None or fields.get("version") is None:
        problem = "needs both version_of and version to save or delete a version; the parser's is options.version"
    elif "document_id" in fields:
        problem = "must not have a document_id beside version_of; the id is NAME@VERSION"
    elif fields.get("delete") is True and "source" in fields:
        problem = "has both delete and a source; leave out one of them"
    else:
        return
    raise PydanticCustomError("version_fields", "{problem}", {"problem": problem})
