"""The error of all calls, and how responses become one."""

from collections.abc import Mapping
from typing import Any

import httpx

from . import _json


class SkeinError(Exception):
    """A call has failed.

    `code` is the name of a gRPC status, such as "PERMISSION_DENIED". If `temporary` is true, the same call can succeed
    later. After a publish, `refused` has the error of each rejected message, by its index.
    """

    def __init__(self, message: str, code: str = "UNKNOWN", temporary: bool = False) -> None:
        super().__init__(message)
        self.code = code
        self.temporary = temporary
        self.refused: dict[int, SkeinError] = {}


# What can end an attempt. Some errors of TLS and DNS pass through httpx unchanged.
FAILURES = (SkeinError, httpx.TransportError, OSError)


def stream_ended() -> SkeinError:
    return SkeinError("the router ended the subscription", "UNAVAILABLE", temporary=True)


def from_status(error: Mapping[str, Any]) -> SkeinError:
    """Convert the object `error` of the HTTP API."""
    status = error["code"]
    temporary = status in (408, 409, 429, 499) or (status >= 500 and status != 501)
    return SkeinError(error["message"], error["status"], temporary)


def decode(status: int, text: bytes) -> dict[str, Any]:
    """Return the JSON of a response or of a line in a stream, or raise its error."""
    try:
        body = _json.loads(text)
    except ValueError:
        body = None

    if isinstance(body, dict):
        succeeded = status == 200 and "error" not in body
        if succeeded or "refused" in body:
            return body
        error = body.get("error")
        if isinstance(error, dict) and error.keys() >= {"code", "status", "message"}:
            raise from_status(error)

    message = f"HTTP status {status} from a proxy, or from a port that is not Skein's HTTP API: {text[:200]!r}"
    raise from_status({"code": status, "status": "UNAVAILABLE" if status >= 500 else "UNKNOWN", "message": message})
