"""Stores objects in an S3 bucket.

Uses only GET, PUT, HEAD, LIST and DELETE, and no object versions, so that any S3-compatible store works. boto3 finds
the credentials as usual: environment, profile or instance role.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

import boto3
from boto3.session import Session
from botocore.config import Config
from botocore.exceptions import (
    BotoCoreError,
    ClientError,
    ConnectTimeoutError,
    HTTPClientError,
    IncompleteReadError,
    NoCredentialsError,
    PartialCredentialsError,
    ReadTimeoutError,
    ResponseStreamingError,
)

from .object_store import CONCURRENCY, ObjectNotFound, ObjectStoreError, StoreAddress, StoredObject

T = TypeVar("T")

#: boto3 retries until it has the response headers. A body that breaks off must be retried here.
ATTEMPTS = 3
BODY_ATTEMPTS = 4
PAUSE = 0.2
CONNECT_SECONDS = 10
READ_SECONDS = 30
INTERRUPTED_ERRORS = (IncompleteReadError, ResponseStreamingError, ReadTimeoutError, HTTPClientError)
NOT_FOUND_CODES = {"NoSuchKey", "404", "NotFound"}
UNREACHABLE_ADVICE = "check the endpoint, the name of the bucket and the network"
#: Advice by S3 error code.
ADVICE = {
    "NoSuchBucket": "create the bucket, or correct its name",
    "AccessDenied": "the credentials need GetObject, PutObject, DeleteObject and ListBucket on this bucket and prefix",
    "403": "the credentials are invalid, or lack GetObject, PutObject, DeleteObject or ListBucket here",
    "InvalidAccessKeyId": "AWS_ACCESS_KEY_ID is unknown to the store",
    "SignatureDoesNotMatch": "AWS_SECRET_ACCESS_KEY is wrong, or a proxy changes requests",
    "ExpiredToken": "the credentials have expired; renew them",
    "RequestTimeTooSkewed": "the clock of this machine is wrong; synchronise it with NTP",
    "AuthorizationHeaderMalformed": "add the region of the bucket: ?region=...",
    "PermanentRedirect": "add the region of the bucket (?region=...), or try ?path-style=no",
    "301": "add the region of the bucket: ?region=...",
    "IllegalLocationConstraintException": "add the region of the bucket: ?region=...",
    "SlowDown": "the store limits requests; try again later",
    "503": "the store is overloaded or down; try again later",
    "QuotaExceeded": "the quota is used up; increase it, or keep fewer snapshots",
}


class S3Store:
    """Thread-safe. Pass a `timeout` in seconds if clients wait for the results.

    A request is then tried only twice. If the bucket has answered nothing for that long, all requests fail at once for
    a while, so that those in a queue do not each wait in turn.
    """

    def __init__(self, location: StoreAddress, timeout: float | None = None) -> None:
        self.address = location.address
        #: Names per LIST response.
        self.page = 1000
        self._bucket = location.bucket
        self._prefix = location.prefix
        self._timeout = timeout
        self._answered_at = 0.0
        self._paused_until = 0.0
        config = Config(
            request_checksum_calculation="when_required",
            response_checksum_validation="when_required",
            retries={"mode": "standard", "total_max_attempts": ATTEMPTS if timeout is None else 2},
            connect_timeout=timeout or CONNECT_SECONDS,
            read_timeout=timeout or READ_SECONDS,
            max_pool_connections=2 * CONCURRENCY,
            s3={"addressing_style": "path" if location.path_style else "auto"},
        )
        try:
            session: Session = boto3.session.Session()
            self._client: Any = session.client(
                "s3", endpoint_url=location.endpoint, region_name=location.region, config=config
            )
        except (BotoCoreError, ValueError) as problem:
            raise ObjectStoreError(location.address, str(problem)) from problem

    def get(self, name: str) -> bytes:
        return self._request(lambda: self._read(name), name)

    def read(self, name: str, start: int, length: int) -> bytes:
        return self._request(lambda: self._read(name, Range=f"bytes={start}-{start + length - 1}"), name)

    def _read(self, name: str, **options: str) -> bytes:
        """Read an object, retrying if the response breaks off."""
        for attempt in range(1, BODY_ATTEMPTS + 1):
            try:
                response = self._client.get_object(Bucket=self._bucket, Key=self._key(name), **options)
                content: bytes = response["Body"].read()
                return content
            except ClientError as problem:
                if problem.response.get("Error", {}).get("Code") != "InvalidRange":
                    raise
                return b""
            except INTERRUPTED_ERRORS as problem:
                is_overdue = self._timeout is not None and isinstance(problem, ReadTimeoutError)
                if attempt == BODY_ATTEMPTS or is_overdue or isinstance(problem, ConnectTimeoutError):
                    raise
                time.sleep(PAUSE * attempt)
        raise AssertionError("the last attempt returns or raises")

    def put(self, name: str, content: bytes) -> None:
        self._request(lambda: self._client.put_object(Bucket=self._bucket, Key=self._key(name), Body=content), name)

    def stat(self, name: str) -> StoredObject | None:
        try:
            found = self._request(lambda: self._client.head_object(Bucket=self._bucket, Key=self._key(name)), name)
        except ObjectNotFound:
            return None
        return StoredObject(name, found["ContentLength"], found["LastModified"].timestamp())

    def names(self, prefix: str) -> Iterator[StoredObject]:
        options: dict[str, Any] = {"Bucket": self._bucket, "Prefix": self._key(prefix), "MaxKeys": self.page}
        page: dict[str, Any] = {"IsTruncated": True}
        while page["IsTruncated"]:
            page = self._request(lambda: self._client.list_objects_v2(**options), prefix)
            options["ContinuationToken"] = page.get("NextContinuationToken")
            for each in page.get("Contents", ()):
                name = each["Key"][len(self._key("")) :]
                yield StoredObject(name, each["Size"], each["LastModified"].timestamp())

    def delete(self, name: str) -> None:
        self._request(lambda: self._client.delete_object(Bucket=self._bucket, Key=self._key(name)), name)

    def _key(self, name: str) -> str:
        return f"{self._prefix}/{name}" if self._prefix else name

    def _request(self, send: Callable[[], T], name: str) -> T:
        """Send a request. Raises ObjectNotFound, or ObjectStoreError with advice."""
        started = time.monotonic()
        if started < self._paused_until:
            raise ObjectStoreError(self.address, "does not answer", UNREACHABLE_ADVICE)
        try:
            result = send()
        except ClientError as problem:
            self._answered_at = time.monotonic()
            code = str(problem.response.get("Error", {}).get("Code", ""))
            if code in NOT_FOUND_CODES:
                raise ObjectNotFound(name) from None
            message = problem.response.get("Error", {}).get("Message") or code
            raise ObjectStoreError(self.address, f"{code}: {message}", ADVICE.get(code, "")) from problem
        except (NoCredentialsError, PartialCredentialsError) as problem:
            advice = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or give the machine a role"
            raise ObjectStoreError(self.address, "there are no credentials", advice) from problem
        except BotoCoreError as problem:
            now = time.monotonic()
            if self._timeout is not None and now - max(started, self._answered_at) >= self._timeout:
                self._paused_until = now + self._timeout / 2
            raise ObjectStoreError(self.address, str(problem), UNREACHABLE_ADVICE) from problem
        self._answered_at = time.monotonic()
        return result
