"""The outcome of one check of `parsegate doctor`."""

from collections.abc import Callable
from dataclasses import dataclass, field

from domain.errors import BadSetting, CredentialRefused, ParsegateError, WrongSchema
from parsegate_client.certificates import certificate_advice


@dataclass(frozen=True)
class Finding:
    """The outcome of one check. `fix` is the suggested action, if there is one. A warning is `ok` too."""

    name: str
    ok: bool
    message: str
    fix: str = ""
    is_warning: bool = field(default=False, kw_only=True)


def run_check(name: str, check: Callable[[], str], fix: str) -> Finding:
    """Run a check that returns its message, or raises an error to fail."""
    try:
        return Finding(name, True, check())
    except CredentialRefused as error:
        return Finding(name, False, str(error), "set LLAMA_CLOUD_API_KEY to a valid key")
    except (BadSetting, WrongSchema) as error:  # Their messages say what to do.
        return Finding(name, False, str(error))
    except ParsegateError as error:
        if (advice := certificate_advice(str(error))) is not None:
            return Finding(name, False, str(error).removesuffix(f"; {advice}"), advice)
        return Finding(name, False, str(error), fix)
