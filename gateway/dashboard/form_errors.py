"""Collects the errors of a form's fields, so that a page can show all of them, each beside its field."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Final

from domain.errors import RequestRejected
from gateway.http.problems import Problem, capitalize_detail

REVERSED_PERIOD: Final = "From is after To. Swap the dates."


class InvalidFields(RequestRejected):
    """A form has wrong fields. `by_field` has the message for each, in the order in which they were checked."""

    def __init__(self, by_field: Mapping[str, str]) -> None:
        super().__init__(" ".join(by_field.values()))
        self.by_field = by_field


class FieldChecks:
    """Checks a form's fields one after another. Call `finish` before using their values."""

    def __init__(self) -> None:
        self._errors: dict[str, str] = {}

    @contextmanager
    def field(self, name: str) -> Iterator[None]:
        """Record a rejection in the block as this field's error, and go on after the block."""
        try:
            yield
        except RequestRejected as error:
            self._errors.setdefault(name, capitalize_detail(str(error)))
        except Problem as problem:
            self._errors.setdefault(name, capitalize_detail(problem.detail))

    def passed(self, *names: str) -> bool:
        """True if none of these fields has an error, so that a check which needs their values can run."""
        return self._errors.keys().isdisjoint(names)

    def finish(self) -> None:
        """Raise `InvalidFields` if any field has an error."""
        if self._errors:
            raise InvalidFields(self._errors)


@contextmanager
def only_field(name: str) -> Iterator[None]:
    """Raise a rejection in the block as the error of this field."""
    checks = FieldChecks()
    with checks.field(name):
        yield
    checks.finish()
