"""``GET /v1/storage``: each tenant's stored bytes and quota."""

import falcon.asgi

from gateway.http.auth import bearer_of
from gateway.http.responses import (
    ResponseModel,
)
from gateway.http.threads import run_in
from gateway.openapi.description import json_response
from gateway.resource import Resource, operation, requires
from models.admin.tokens import Bearer, TokenScope
from models.storage.usage import used_bytes, used_bytes_by_tenant, used_bytes_of_user


class TenantStorage(ResponseModel):
    """The size of a tenant's originals, uploaded files and results. The other two fields are null without a quota."""

    tenant: str
    used_bytes: int
    quota_bytes: int | None
    remaining_bytes: int | None


class StorageResponse(ResponseModel):
    """Storage by tenant, largest first."""

    items: list[TenantStorage]


class StorageResource(Resource):
    """``GET /v1/storage``."""

    @requires(TokenScope.READ)
    @operation("getStorage", {200: json_response(StorageResponse)})
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Get storage usage and quotas.

        A tenant's token sees only that tenant. A user's token sees only that user's bytes, and not what remains.
        """
        resp.media = await run_in(self._pool, self._report, bearer_of(req))

    def _report(self, bearer: Bearer) -> StorageResponse:
        reach = bearer.reach
        if reach.user_id is not None:
            used = used_bytes_of_user(bearer.tenant, reach.user_id)
            quota = self._settings.storage_quotas.of(bearer.tenant)
            own = TenantStorage(tenant=bearer.tenant, used_bytes=used, quota_bytes=quota, remaining_bytes=None)
            return StorageResponse(items=[own])
        if reach.tenant is None:
            usage = dict.fromkeys([bearer.tenant, *self._settings.storage_quotas.by_tenant], 0) | used_bytes_by_tenant()
        else:
            usage = {bearer.tenant: used_bytes(bearer.tenant)}
        tenants = sorted(usage, key=lambda tenant: (-usage[tenant], tenant))
        return StorageResponse(items=[self._item(tenant, usage[tenant]) for tenant in tenants])

    def _item(self, tenant: str, used: int) -> TenantStorage:
        quota = self._settings.storage_quotas.of(tenant)
        remaining = None if quota is None else max(quota - used, 0)
        return TenantStorage(
            tenant=tenant,
            used_bytes=used,
            quota_bytes=quota,
            remaining_bytes=remaining,
        )
