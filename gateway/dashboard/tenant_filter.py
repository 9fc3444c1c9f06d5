"""The field with which a viewer of all tenants limits a page to one tenant."""

from domain.errors import RequestRejected
from domain.reach import Reach
from gateway.dashboard.money import Viewer
from models.admin.unknown_names import tenant_note


def parse_reach(tenant: str, viewer: Viewer) -> Reach:
    """Return the viewer's reach within the tenant, which may be empty. This queries the database.

    Raises:
        RequestRejected: no tenant has this name, so an empty page would look like an answer.
    """
    reach = viewer.reach.narrowed_to(tenant or None)
    if viewer.sees_all_tenants and (note := tenant_note(reach.tenant)) is not None:
        raise RequestRejected(note)
    return reach
