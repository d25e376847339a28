"""Turns messages into requests of /v1/publish/ordered, and its responses into cursors. It does no I/O."""

import base64
import functools
import logging
import time
import uuid
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from . import _json
from ._errors import SkeinError, from_status

log = logging.getLogger("skein_mesh")

PATH = "/v1/publish/ordered"
MAX_MESSAGE_BYTES = 8 * 2**20 - 2  # what a router accepts, without the brackets of the array
# A request stays small enough to end within the timeout of an attempt.
MAX_REQUEST_MESSAGES = 1000
MAX_REQUEST_BYTES = 2**20


def _encode(message: Mapping[str, Any]) -> bytes:
    fields = dict(message)
    keys = [key for key in (fields.pop("key", None), fields.get("idempotency_key")) if key not in (None, "")]
    fields["idempotency_key"] = str(keys[0]) if keys else uuid.uuid4().hex  # so that a retry is no duplicate
    if isinstance(fields.get("payload"), bytes | bytearray | memoryview):
        fields["binary"] = base64.b64encode(fields.pop("payload")).decode()
    return _json.dumps(fields)


@functools.lru_cache  # Each text is logged once a minute, and not for each publish.
def _warn(text: str, _minute: float) -> None:
    log.warning("publish: %s", text)


class Batch:
    def __init__(self, messages: Iterable[Mapping[str, Any]]) -> None:
        self._texts = [_encode(message) for message in messages]
        self._cursors = [""] * len(self._texts)
        self._refused: dict[int, SkeinError] = {}

    def requests(self) -> Iterator[tuple[list[int], bytes]]:
        """Yield the indexes and the body of each request."""
        indexes: list[int] = []
        size = 0
        for index, text in enumerate(self._texts):
            if len(text) > MAX_MESSAGE_BYTES:
                problem = f"the message has {len(text)} bytes, and the limit is 8 MiB; publish a link to the data"
                self._refused[index] = SkeinError(problem, "INVALID_ARGUMENT")
                continue

            full = len(indexes) == MAX_REQUEST_MESSAGES or size + len(text) > MAX_REQUEST_BYTES
            if full and indexes:
                yield indexes, self._body(indexes)
                indexes, size = [], 0
            indexes.append(index)
            size += len(text)

        if indexes:
            yield indexes, self._body(indexes)

    def _body(self, indexes: list[int]) -> bytes:
        return b"[" + b",".join(self._texts[index] for index in indexes) + b"]"

    def record(self, indexes: list[int], response: dict[str, Any]) -> None:
        if len(response.get("cursors", ())) != len(indexes):
            raise SkeinError(f"the response is not from Skein's HTTP API; check the URL: {response!r:.200}")
        if "warning" in response:
            _warn(response["warning"], time.monotonic() // 60)

        for index, cursor in zip(indexes, response["cursors"], strict=True):
            self._cursors[index] = cursor
        for refusal in response["refused"]:
            self._refused[indexes[refusal["index"]]] = from_status(refusal["error"])

    def cursors(self) -> list[str]:
        """Return the cursor of each message, or raise an error if any was refused."""
        if not self._refused:
            return self._cursors

        index = min(self._refused)
        first = self._refused[index]
        summary = f"{len(self._refused)} of {len(self._texts)} messages were refused; message {index}: {first}"
        error = SkeinError(summary if len(self._texts) > 1 else str(first), first.code)
        error.refused = self._refused
        raise error
