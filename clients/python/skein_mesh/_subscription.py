"""The state of a subscription across its streams. It does no I/O."""

import base64
import json
import logging
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

from ._errors import decode

log = logging.getLogger("skein_mesh")


@dataclass(frozen=True)
class Message:
    """An event in a topic. `payload` is decoded JSON, or bytes. `cursor` is empty unless a history has the message.

    `traceparent` and `tracestate` are its W3C trace context. They are empty unless Skein records its trace.
    """

    topic: str
    event: str
    payload: Any
    cursor: str = ""
    traceparent: str = field(default="", compare=False)
    tracestate: str = field(default="", compare=False)


@dataclass(frozen=True)
class Reset:
    """Earlier messages are missing and all later ones follow, so load your state now.

    `topic` is empty if this applies to all topics of the subscription. From `follow`, `cursor` is the new position.
    """

    topic: str = ""
    cursor: str = ""


class Subscription:
    def __init__(self, patterns: str | Sequence[str], since: str | None = None) -> None:
        self._patterns = [patterns] if isinstance(patterns, str) else list(patterns)
        self._since = since  # None unless it follows one topic by its cursor
        self._token = ""
        self._partial = bytearray()  # the beginning of the next line

    def begin(self) -> bytes:
        """Return the request for the next stream."""
        self._partial.clear()
        position = {} if self._since is None else {"since": self._since}
        topics = [{"pattern": pattern, **position} for pattern in self._patterns]
        return json.dumps({"topics": topics, "resume_token": self._token}).encode()

    def feed(self, data: bytes) -> Iterator[Message | Reset]:
        """Take the next bytes of the stream. The iter_lines of httpx would also split at U+2028 within a payload."""
        self._partial += data
        if b"\n" not in data:
            return

        *lines, self._partial = self._partial.split(b"\n")
        for line in lines:
            result = decode(200, bytes(line))["result"]
            self._token = result.get("resume_token", "")
            item = self._handle(result)
            if item:
                yield item

    def _handle(self, result: dict[str, Any]) -> Message | Reset | None:
        match result:
            case {"message": message}:
                cursor = message.get("cursor", "")
                if cursor and self._since is not None:
                    self._since = cursor
                payload = base64.b64decode(message["binary"]) if "binary" in message else message.get("payload")
                trace = message.get("traceparent", ""), message.get("tracestate", "")
                return Message(message["topic"], message["event"], payload, cursor, *trace)

            case {"subscribed": subscribed}:
                if "warning" in subscribed:
                    log.warning("subscription: %s", subscribed["warning"])
                awaits_position = self._since is not None
                return None if awaits_position or subscribed.get("continued") else Reset()

            case {"resumed": resumed}:
                complete = self._since and resumed.get("recovered")
                self._since = resumed["cursor"]
                return None if complete else Reset(resumed["topic"], resumed["cursor"])

            case {"erased": erased}:
                return Reset(erased["topic"])
        return None
