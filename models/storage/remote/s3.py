"""S3 and compatible stores. Each operation is one request about one key or prefix, and none creates a bucket.

Requests are made with botocore rather than s3fs, which adds listings and bucket requests to most operations.
"""

import hashlib
import io
import os
import re
from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import datetime
from typing import IO, Any, Final

import botocore.config
import botocore.session
import fsspec.config
from botocore.exceptions import BotoCoreError, ClientError, NoCredentialsError

from domain.errors import FileArchived
from models.storage.remote.backend import Download

SOCKET_TIMEOUT_S: Final = 25
"""For one silent connection to a store that answers others. Two attempts must fit in `placement.LEASE`."""
MAX_IDLE_CONNECTIONS: Final = 32
_HASH_CHUNK_BYTES: Final = 256 * 1024
_BUCKET: Final = re.compile(r"[A-Za-z0-9._-]{1,255}|arn:.+")
_DIRECTORY_BUCKET_SUFFIX: Final = "--x-s3"
_S3FS_TRANSPORT_OPTIONS: Final = {"connector_args", "http_session_cls", "warm_up_loader_caches"}


class NoSuchBucket(Exception):
    """The bucket does not exist, which must not be mistaken for a missing file."""


class S3Backend:
    """The objects below `prefix`. Raises `ValueError` for an invalid bucket name or client configuration."""

    def __init__(self, bucket: str, prefix: str) -> None:
        if not _BUCKET.fullmatch(bucket):
            raise ValueError("Invalid bucket name. Use the form s3://bucket/prefix.")
        self._bucket, self._prefix = bucket, f"{prefix}/" if prefix else ""
        # The options of s3fs in fsspec's configuration (FSSPEC_S3_*) apply too.
        self._options = {**fsspec.config.conf.get("s3a", {}), **fsspec.config.conf.get("s3", {})}
        self._first_seen: dict[str, datetime] = {}
        try:
            self._client = _connect(self._options)
        except (BotoCoreError, TypeError) as error:  # TypeError: an option that botocore does not know
            raise ValueError(str(error)) from None

    def probe(self) -> None:
        # A key that may not list the bucket is denied access to missing objects.
        with suppress(FileNotFoundError, PermissionError):
            self._call("get_object", Key=f"{self._prefix}probe")["Body"].close()

    def get(self, path: str, start: int = 0, version: str | None = None) -> Download:
        key = self._prefix + path
        conditions = {"IfMatch": version} if version else {}
        if start:
            conditions["Range"] = f"bytes={start}" if start < 0 else f"bytes={start}-"
        try:
            response = self._call("get_object", Key=key, **conditions)
        except PermissionError:
            if key in (
                item["Key"] for item in self._call("list_objects_v2", Prefix=key, MaxKeys=1).get("Contents", ())
            ):
                raise
            raise FileNotFoundError(path) from None
        except ClientError as error:
            if error.response["Error"].get("Code") == "InvalidObjectState":
                raise FileArchived(
                    f"The object {key} is in an archive storage class, such as Glacier. "
                    "Restore it with 'aws s3api restore-object', and try again when that has finished."
                ) from None
            if start < 0 and error.response["ResponseMetadata"].get("HTTPStatusCode") == 416:
                return Download(io.BytesIO(), 0)
            raise
        if "ContentRange" in response:
            size = int(response["ContentRange"].rpartition("/")[2])
        elif start <= 0:
            # The whole object. This is also how Amazon answers a request for the end of an empty one.
            size = response["ContentLength"]
        else:
            response["Body"].close()
            raise OSError("the store ignored the requested range")
        return Download(response["Body"], size, response.get("ETag"))

    def put(self, path: str, content: IO[bytes]) -> None:
        # One request takes up to 5 GB, streams from the file, and leaves no parts behind if it is interrupted.
        checksum = {"ContentMD5": _content_md5(content)} if self._needs_md5() else {}
        self._call("put_object", Key=self._prefix + path, Body=content, **checksum)

    def _needs_md5(self) -> bool:
        """Whether to send Content-MD5 with an upload.

        Object Lock requires a checksum, and Content-MD5 is the one that compatible stores accept too.

        Directory buckets support neither, and some stores reject it beside another checksum.
        """
        return not (
            self._bucket.endswith(_DIRECTORY_BUCKET_SUFFIX)
            or self._client.meta.config.request_checksum_calculation == "when_supported"
            or "ChecksumAlgorithm" in self._common_parameters("put_object")
        )

    def delete(self, path: str) -> None:
        self._call("delete_object", Key=self._prefix + path)

    def list_files(self, folder: str, prefix: str) -> Iterator[tuple[str, datetime | None]]:
        for item in self._list("list_objects_v2", "Contents", f"{folder}/{prefix}"):
            yield item["Key"].removeprefix(self._prefix), item["LastModified"]

    def abort_uploads(self, folder: str, before: datetime, now: datetime) -> int:
        """Abort the multipart uploads that began before a time, and count them.

        Only release 0.1 made any, so the permission to list them is optional.
        """
        aborted = 0
        with suppress(PermissionError, FileNotFoundError):
            for upload in list(self._list("list_multipart_uploads", "Uploads", f"{folder}/")):
                # SeaweedFS does not say when an upload began.
                if (upload.get("Initiated") or self._first_seen.setdefault(upload["UploadId"], now)) < before:
                    self._call("abort_multipart_upload", Key=upload["Key"], UploadId=upload["UploadId"])
                    aborted += 1
        return aborted

    def _list(self, operation: str, field: str, prefix: str) -> Iterator[dict[str, Any]]:
        with self._standard_errors():
            paginator = self._client.get_paginator(operation)
            for page in paginator.paginate(**self._common_parameters(operation), Prefix=self._prefix + prefix):
                yield from page.get(field, ())

    def _call(self, operation: str, **parameters: Any) -> Any:
        with self._standard_errors():
            return getattr(self._client, operation)(**self._common_parameters(operation) | parameters)

    def _common_parameters(self, operation: str) -> dict[str, Any]:
        """The bucket, and the configured parameters that the operation takes, such as a customer's encryption key."""
        meta, configured = self._client.meta, dict(self._options.get("s3_additional_kwargs", {}))
        if _is_true(self._options.get("requester_pays")):
            configured["RequestPayer"] = "requester"
        accepted = meta.service_model.operation_model(meta.method_to_api_mapping[operation]).input_shape.members
        return {name: value for name, value in configured.items() if name in accepted} | {"Bucket": self._bucket}

    @contextmanager
    def _standard_errors(self) -> Iterator[None]:
        try:
            yield
        except NoCredentialsError:
            # A client looks for credentials only once, and their source may have been unavailable.
            self._client = _connect(self._options)
            raise
        except ClientError as error:
            match error.response["Error"].get("Code"):
                case "NoSuchKey" | "NoSuchUpload":
                    raise FileNotFoundError(str(error)) from None
                case "AccessDenied":
                    raise PermissionError(str(error)) from None
                case "NoSuchBucket":
                    raise NoSuchBucket(f"The bucket {self._bucket} does not exist.") from None
            raise


def _content_md5(content: IO[bytes]) -> str:
    """Hash the rest of a file, and leave its position unchanged."""
    position = content.tell()
    digest = hashlib.md5(usedforsecurity=False)
    while chunk := content.read(_HASH_CHUNK_BYTES):
        digest.update(chunk)
    content.seek(position)
    return b64encode(digest.digest()).decode()


def _is_true(option: object) -> bool:
    return str(option).lower() in {"true", "1"}


def _connect(options: dict[str, Any]) -> Any:
    config = {
        "connect_timeout": SOCKET_TIMEOUT_S,  # urllib3 also applies it to sending
        "read_timeout": SOCKET_TIMEOUT_S,
        "retries": {"mode": "standard", "total_max_attempts": 2},
        "max_pool_connections": MAX_IDLE_CONNECTIONS,
        # Several compatible stores reject botocore's default, a checksum that follows the body.
        "request_checksum_calculation": os.environ.get("AWS_REQUEST_CHECKSUM_CALCULATION", "when_required"),
        **({"signature_version": botocore.UNSIGNED} if _is_true(options.get("anon")) else {}),
        **{
            name: value
            for name, value in options.get("config_kwargs", {}).items()
            if name not in _S3FS_TRANSPORT_OPTIONS
        },
    }
    arguments = {
        "endpoint_url": options.get("endpoint_url"),
        "use_ssl": _is_true(options.get("use_ssl", True)),
        "aws_access_key_id": options.get("key") or options.get("username"),
        "aws_secret_access_key": options.get("secret") or options.get("password"),
        "aws_session_token": options.get("token"),
        **options.get("client_kwargs", {}),
    }
    session = botocore.session.Session(profile=options.get("profile"))
    return session.create_client("s3", config=botocore.config.Config(**config), **arguments)
