"""The rule that an input which stays local never goes on with a job that was meant for the provider.

Its retry would buy pages, or mix local ones into paid work. Nothing here does I/O.
"""

from parsegate.cli.parse.decisions.actions import Action, Decision, Reason
from parsegate.cli.parse.decisions.facts import Facts, Run, is_for_provider, is_unprotected
from parsegate.cli.parse.record.manifest import Entry


def without_upload(decision: Decision, entry: Entry, run: Run, facts: Facts, *, can_submit: bool) -> Decision:
    """Replace a retry that breaks the rule with a free parse, the result that the document has, or a refusal.

    Args:
        can_submit: false if a submission would only bring back the same job.
    """
    if decision.action is not Action.RETRY or not _could_upload(decision, entry, run, facts):
        return decision
    if can_submit and decision.result is None:
        return Decision(Action.SUBMIT, Reason.RETRY_NOT_FREE)
    result = facts.result
    if result is None:
        return Decision(Action.REFUSE, Reason.RETRY_NOT_FREE)
    if not result.is_outdated:
        return Decision(Action.COLLECT, Reason.HAS_JOB, result)
    if facts.is_written and result.job_id == entry.job_id:
        return Decision(Action.KEEP, Reason.RENEWAL_COULD_UPLOAD)
    return Decision(Action.COLLECT, Reason.RENEWAL_COULD_UPLOAD, result)


def _could_upload(retry: Decision, entry: Entry, run: Run, facts: Facts) -> bool:
    assert retry.job is not None
    if is_unprotected(retry.job, run) and not retry.job.stays_local:
        return True
    return is_for_provider(retry.job, entry, run) and not _is_free_renewal(retry, facts)


def _is_free_renewal(retry: Decision, facts: Facts) -> bool:
    """Whether the retry parses only pages that routing still keeps. Those of a fallback would go to the provider."""
    if retry.reason is not Reason.OUTDATED or retry.job is None or retry.result is None:
        return False
    has_same_tier = retry.job.tier == retry.result.tier
    return facts.is_renewal_free and has_same_tier and not retry.result.has_fallback_pages
