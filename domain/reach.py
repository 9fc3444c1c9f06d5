"""Whose data a caller may see. Every query that a route makes for a caller is limited by a `Reach`."""

from dataclasses import dataclass, replace
from typing import Final
from uuid import UUID

from domain.ids import DEFAULT_TENANT, NO_USER


@dataclass(frozen=True)
class Reach:
    """All data, one tenant's, or that of one user in a tenant.

    Attributes:
        tenant: None for every tenant.
        user_id: the user's internal id; None for every user, and for data that has none.
        is_private: whether the caller must not even learn that another user has the same file. Savings are then hidden,
            because they depend on that.
    """

    tenant: str | None = None
    user_id: UUID | None = None
    is_private: bool = False

    @classmethod
    def of_owner(cls, tenant: str, user_id: UUID) -> Reach:
        """The narrowest reach that covers a document. Texts that are stored with its jobs are written for it."""
        return cls(tenant, None if user_id == NO_USER else user_id)

    @property
    def sees_global_money(self) -> bool:
        """Whether the caller may see what the whole installation has spent, has left and has waiting.

        A customer or a user could work out the others' spending from that. The default tenant is the operator's own.
        """
        return self.user_id is None and self.tenant in (None, DEFAULT_TENANT)

    def covers(self, tenant: str | None, user_id: UUID | None) -> bool:
        """Whether data of this tenant and user may be seen."""
        return self.tenant in (None, tenant) and self.user_id in (None, user_id)

    def narrowed_to(self, tenant: str | None) -> Reach:
        """Limit a reach over every tenant to one. Any other reach stays as it is."""
        return replace(self, tenant=self.tenant or tenant)

    def with_colleagues(self) -> Reach:
        """Widen a user's reach to the tenant, whose tags and choices bind the user. A private reach stays as it is."""
        return self if self.is_private else replace(self, user_id=None)


EVERYTHING: Final = Reach()
