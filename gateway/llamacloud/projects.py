"""``GET /api/v1/projects``, which clients call to test their credentials."""

import falcon.asgi

from gateway.http.auth import bearer_of
from gateway.http.responses import Id, ResponseModel
from gateway.llamacloud.views import tenant_project_id
from gateway.openapi.description import json_response
from gateway.resource import Resource, operation, requires
from models.admin.tokens import TokenScope


class ProjectResponse(ResponseModel):
    """A tenant, as a LlamaCloud project. Parsegate has no organizations, so the two ids are the same."""

    id: Id
    name: str
    organization_id: Id
    is_default: bool


class Projects(Resource):
    """``GET /api/v1/projects``."""

    @requires(TokenScope.READ)
    @operation("listProjects", {200: json_response(list[ProjectResponse])})
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List projects.

        Returns one project, which stands for the token's tenant. Filters are ignored.
        """
        tenant = bearer_of(req).tenant
        project_id = tenant_project_id(tenant)
        project = ProjectResponse(id=project_id, name=tenant, organization_id=project_id, is_default=True)
        resp.media = [project.to_json()]
