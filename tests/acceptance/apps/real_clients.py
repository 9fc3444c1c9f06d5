"""Runs one real client against a gateway, in the environment of the fixture `apps_python`.

    python real_clients.py CLIENT URL TOKEN FILE OPTIONS_JSON OUTPUT

It writes what the client returned, or the error that it raised, to OUTPUT as JSON. Each client is imported on use,
because LiteLLM alone takes seconds.
"""

import base64
import importlib
import importlib.util
import json
import mimetypes
import sys
from pathlib import Path
from types import ModuleType, SimpleNamespace

MODEL = "mistral-ocr-latest"


def inline(path):
    content = base64.b64encode(path.read_bytes()).decode()
    return {"type": "document_url", "document_url": f"data:application/pdf;base64,{content}"}


def mistral_sdk(url, token, path, *, send="inline", model=MODEL, **options):
    from mistralai.client import Mistral  # noqa: PLC0415

    with Mistral(api_key=token, server_url=url) as client:
        if send == "inline":
            return client.ocr.process(model=model, document=inline(path), **options).model_dump(mode="json")
        file = client.files.upload(file={"file_name": path.name, "content": path.read_bytes()}, purpose="ocr", expiry=2)
        found = client.files.retrieve(file_id=file.id)
        assert (found.filename, found.deleted, found.expires_at) == (path.name, False, file.created_at + 2 * 3600)
        if send == "file_id":
            document = {"type": "file", "file_id": file.id}
        else:
            document = {"type": "document_url", "document_url": client.files.get_signed_url(file_id=file.id).url}
        result = client.ocr.process(model=model, document=document, **options)
        assert client.files.delete(file_id=file.id).deleted
        return result.model_dump(mode="json")


def mistral_models(url, token, path):
    from mistralai.client import Mistral  # noqa: PLC0415

    with Mistral(api_key=token, server_url=url) as client:
        return [model.id for model in client.models.list().data]


def litellm(url, token, path, *, model=MODEL, **options):
    from litellm import ocr  # noqa: PLC0415

    result = ocr(model=f"mistral/{model}", document=inline(path), api_base=f"{url}/v1", api_key=token, **options)
    booked_usd = result._hidden_params.get("response_cost")  # where LiteLLM's documentation says to read it
    return {**result.model_dump(mode="json"), "booked_usd": booked_usd}


def open_webui_external(url, token, path, *, user_id=None, headers=None):
    loader = open_webui_module("external_document").ExternalDocumentLoader
    user = None
    if user_id is not None:
        user = SimpleNamespace(id=user_id, name="Zoë Example", email="zoe@example.org", role="user")
    return load(loader(str(path), url, token, mime_type=mimetypes.guess_type(path)[0], user=user, headers=headers))


def open_webui_mistral(url, token, path, **options):
    return load(open_webui_module("mistral").MistralLoader(f"{url}/v1", token, str(path), **options))


def load(loader):
    return [{"text": document.page_content, "metadata": document.metadata} for document in loader.load()]


def open_webui_module(name):
    """Import a loader from the installed package, without the rest of the app, whose dependencies are not there."""
    (folder,) = importlib.util.find_spec("open_webui").submodule_search_locations
    stand_in("open_webui", __path__=[folder])
    stand_in("jwt")
    stand_in("fastapi", Request=object)
    stand_in("open_webui.models.groups", Groups=None)
    stand_in("open_webui.utils.oauth", get_system_oauth_token=None)
    user_headers = {
        f"FORWARD_USER_INFO_HEADER_USER_{field.upper()}": f"X-OpenWebUI-User-{field}"
        for field in ("Id", "Name", "Email", "Role")
    }
    stand_in(
        "open_webui.env",
        GLOBAL_LOG_LEVEL="WARNING",
        ENABLE_FORWARD_USER_INFO_HEADERS=False,
        FORWARD_SESSION_INFO_HEADER_CHAT_ID=None,
        FORWARD_USER_INFO_HEADER_AUTH_TYPE=None,
        FORWARD_USER_INFO_HEADER_JWT=None,
        FORWARD_USER_INFO_HEADER_JWT_EXPIRES_SECONDS=None,
        FORWARD_USER_INFO_HEADER_JWT_SECRET=None,
        **user_headers,
    )
    return importlib.import_module(f"open_webui.retrieval.loaders.{name}")


def stand_in(name, **attributes):
    sys.modules[name] = ModuleType(name)
    vars(sys.modules[name]).update(attributes)


CLIENTS = {
    client.__name__: client
    for client in (mistral_sdk, mistral_models, litellm, open_webui_external, open_webui_mistral)
}

if __name__ == "__main__":
    client, url, token, file, options, output = sys.argv[1:]
    try:
        outcome = {"result": CLIENTS[client](url, token, Path(file), **json.loads(options))}
    except Exception as error:  # noqa: BLE001 - the test decides whether the client should have raised
        outcome = {"error": f"{type(error).__name__}: {error}", "status": getattr(error, "status_code", None)}
    Path(output).write_text(json.dumps(outcome))
