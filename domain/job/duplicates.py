"""The keys that identify duplicate submissions, so that the same work is paid for once."""

import json
import re
from collections.abc import Mapping
from datetime import timedelta
from fnmatch import fnmatchcase
from hashlib import sha256
from typing import Any, Final, NamedTuple
from uuid import UUID

from domain.job.provider_options import to_provider_options
from domain.job.rows import JobRow
from domain.job.states import JobState
from domain.job.submission import extension
from domain.settings import Routing, Settings

OLD_REUSE_PERIOD: Final = timedelta(hours=48)
"""By default, releases up to 0.2.0 copied no pages that were older than this."""
_DEFAULT_VERSIONS: Final = (None, "latest")
"""They mean the same as omitting the option. The official SDK always sends a version."""
_USUAL_SPELLINGS: Final = {"jpeg": "jpg", "tif": "tiff", "heif": "heic", "htm": "html"}
"""Extensions that name the same type."""
_GLOB_CONDITIONS: Final = ("filename_match_glob", "filename_match_glob_list")
_SIMPLE_GLOB: Final = re.compile(r"[\w .*?-]+")
"""Without brackets, braces, slashes or escapes, on which dialects differ."""


class WorkKeys(NamedTuple):
    """The keys under which a request meets other jobs. All come from the name under which its file is uploaded.

    Attributes:
        own: equal for duplicates. None with `disable_cache`.
        retired: with `disable_cache`, the key of the results that the request retires.
        shared: for a private request, the key of its user's jobs from a token that is not private.
    """

    own: str | None = None
    retired: str | None = None
    shared: str | None = None


def suits_routing(job: JobRow, routing: Routing) -> bool:
    """True if a job can answer a repeated request that now has this routing. The provider's result suits any."""
    if routing is Routing.AUTO or job.routing is not Routing.AUTO:
        return True
    return job.state == JobState.COMPLETED and not job.local_pages


def disables_cache(options: Mapping[str, Any]) -> bool:
    """True if the options ask for a new parse. For the provider, "false" is false."""
    return bool(options.get("disable_cache") and to_provider_options(options).get("disable_cache"))


def effective_options(options: Mapping[str, Any]) -> dict[str, Any]:
    """The options without those that only spell out a default."""
    effective = dict(options)
    if effective.get("version") in _DEFAULT_VERSIONS:
        effective.pop("version", None)
    if not disables_cache(options):
        effective.pop("disable_cache", None)
    return effective


def work_options(options: Mapping[str, Any]) -> dict[str, Any]:
    """The options that decide what the provider makes of a page: all but the page selection."""
    return {name: value for name, value in effective_options(options).items() if name != "page_ranges"}


def name_facts(options: Mapping[str, Any], filename: str) -> list[object]:
    """What auto-mode rules can tell from a file's name. Names with equal facts get the same parse.

    The provider does not say how it matches. So a simple glob is tried with and without case, and for any other
    condition only the same name counts.
    """
    processing = options.get("processing_options")
    rules = processing.get("auto_mode_configuration") if isinstance(processing, Mapping) else None
    facts: list[object] = []
    for rule in rules if isinstance(rules, list) else ():
        for name, condition in sorted(rule.items()) if isinstance(rule, Mapping) else ():
            if name in _GLOB_CONDITIONS and condition:
                globs = condition if isinstance(condition, list) else [condition]
                facts += [_glob_fact(str(glob), filename) for glob in globs]
            elif name.startswith("filename") and condition:
                facts.append(filename)
    return facts


def _glob_fact(glob: str, filename: str) -> object:
    if not _SIMPLE_GLOB.fullmatch(glob) or filename.startswith("."):
        return filename
    return [fnmatchcase(filename, glob), fnmatchcase(filename.lower(), glob.lower())]


def work_key(
    content_sha256: str, filename: str, tier: str, options: Mapping[str, Any], *, base_url: str, tenant: str | None
) -> str | None:
    """A hash of the content and `work_options`, as 64 hex digits; None if the submission disables the cache.

    Args:
        filename: the name under which the provider gets the file. Its extension decides the file type.
        base_url: the provider's address, so that a simulator's results are never reused for the real provider.
        tenant: the `owner` of the results, or None if tenants share them.
    """
    if disables_cache(options):
        return None
    file_type = _USUAL_SPELLINGS.get(extension(filename), extension(filename))
    work = (content_sha256, file_type, tier, work_options(options), base_url, tenant)
    return _digest(*work, *name_facts(options, filename))


def old_work_keys(
    settings: Settings, content_sha256: str, filename: str, tier: str, options: Mapping[str, Any], tenant: str
) -> set[str]:
    """The keys that earlier versions may have given this work. They contain the page selection and the routing."""
    scope = None if settings.reuse_across_tenants else tenant
    routings: tuple[dict[str, str], ...] = ({}, {"routing": "auto"}, {"routing": "auto-2"})
    variants = (effective_options(options) | routing for routing in routings)
    return {_digest(content_sha256, extension(filename), tier, keyed, settings.reuse_url, scope) for keyed in variants}


def owner(tenant: str, private_user: UUID | None) -> str:
    """Names those who share results: a tenant, or the private jobs of one of its users."""
    # A tenant's name has no NUL.
    return tenant if private_user is None else f"{tenant}\0{private_user}"


def submission_tag(content_sha256: str, filename: str, tier: str, options: Mapping[str, Any], tenant: str) -> str:
    """32 hex digits, sent to the provider, that tell apart different submissions with the same document id."""
    return _digest(content_sha256, extension(filename), tier, options, tenant, *name_facts(options, filename))[:32]


def _digest(*values: Any) -> str:
    return sha256(json.dumps(values, sort_keys=True, separators=(",", ":")).encode()).hexdigest()


def work_key_for(
    settings: Settings,
    content_sha256: str,
    filename: str,
    tier: str,
    options: Mapping[str, Any],
    tenant: str,
    private_user: UUID | None = None,
) -> str | None:
    """`work_key` under the given settings; None if they turn reuse off.

    Args:
        private_user: the user of a private job. No setting shares its pages with another user, in either direction.
    """
    if settings.reuse_seconds == 0:
        return None
    is_shared = settings.reuse_across_tenants and private_user is None
    scope = None if is_shared else owner(tenant, private_user)
    return work_key(content_sha256, filename, tier, options, base_url=settings.reuse_url, tenant=scope)


def work_keys_for(
    settings: Settings,
    content_sha256: str,
    upload_name: str,
    tier: str,
    options: Mapping[str, Any],
    tenant: str,
    private_user: UUID | None,
) -> WorkKeys:
    """All keys of a request. The arguments are those of `work_key_for`."""
    cached_options = {**options, "disable_cache": False}
    own = work_key_for(settings, content_sha256, upload_name, tier, cached_options, tenant, private_user)
    if disables_cache(options):
        return WorkKeys(retired=own)
    if private_user is None:
        return WorkKeys(own)
    return WorkKeys(own, shared=work_key_for(settings, content_sha256, upload_name, tier, options, tenant))
