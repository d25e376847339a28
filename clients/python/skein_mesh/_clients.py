"""The two clients. They contain only the I/O, and differ only in how they wait."""

import asyncio
import encodings.idna  # noqa: F401
import os
import ssl
import threading
import time
from collections.abc import AsyncGenerator, Generator, Iterable, Mapping, Sequence
from contextlib import aclosing, closing
from typing import TYPE_CHECKING, Any

# The first call would import httpcore and idna. A process that forks meanwhile would copy the import's held lock.
import httpcore  # noqa: F401
import httpx

from ._base import BaseClient, encode_call
from ._batch import PATH, Batch
from ._errors import FAILURES, decode, stream_ended
from ._pool import Pool
from ._routers import Attempts
from ._subscription import Message, Reset, Subscription

if TYPE_CHECKING:
    from typing_extensions import Self

Payload = Mapping[str, Any] | bytes | None
_Pool = Pool[httpx.HTTPTransport, threading.Semaphore]
_AsyncPool = Pool[httpx.AsyncHTTPTransport, asyncio.Semaphore]


def _process() -> tuple[int, type]:
    """A process needs new connections and locks once gevent has patched it."""
    return os.getpid(), ssl.SSLContext


class Client(BaseClient):
    """Calls the routers of a fleet. Threads can share it, and it keeps working after a fork."""

    def publish(self, topic: str, event: str, payload: Payload = None, key: object = None, **fields: Any) -> str:
        """Publish a message, and return its cursor, which is empty in a topic without a history.

        A topic with a history publishes each `key` once. `fields` are those of /v1/publish, such as `exclude_user`.
        """
        return self.publish_many([{"topic": topic, "event": event, "payload": payload, "key": key, **fields}])[0]

    def publish_many(self, messages: Iterable[Mapping[str, Any]]) -> list[str]:
        """Publish messages with the arguments of `publish`, in the order of each topic, and return their cursors.

        If some are refused, it publishes the others, and then raises a SkeinError that lists them in `refused`.
        """
        batch = Batch(messages)
        for indexes, body in batch.requests():
            batch.record(indexes, self._call(PATH, body))
        return batch.cursors()

    def call(self, path: str, body: Mapping[str, Any] | None = None) -> dict[str, Any]:
        """Call another route, such as /v1/disconnect or /v1/history, and return its JSON."""
        return self._call(*encode_call(path, body))

    def subscribe(self, patterns: str | Sequence[str]) -> Generator[Message | Reset, None, None]:
        """Yield the messages of topics, or of prefixes such as "room:*", and Reset at the start and after each loss."""
        return self._listen(Subscription(patterns))

    def follow(self, topic: str, since: str = "") -> Generator[Message | Reset, None, None]:
        """Yield the messages of a topic with a history after the cursor `since`, even across crashes of routers.

        It yields Reset at the start if `since` is empty, and whenever the history cannot fill a gap.
        """
        return self._listen(Subscription(topic, since or ""))

    def close(self) -> None:
        """Close the connections of this process. Later calls fail, and subscriptions end."""
        self._closed = True
        if pool := self._pools.pop(_process(), None):
            for transport in pool.transports:
                transport.close()

    def __enter__(self) -> "Self":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _call(self, path: str, body: bytes | None) -> dict[str, Any]:
        attempts = Attempts(self._routers, self._patience)
        pool = self._pool()
        places = pool.first_attempts
        while True:
            try:
                with places, pool.borrow() as transport:
                    request = self._prepare(path, body, attempts.begin(self._attempt_seconds))
                    with closing(transport.handle_request(request)) as response:
                        result = decode(response.status_code, response.read())
                    attempts.succeeded()
                    return result
            except FAILURES as error:
                places = pool.retries
                time.sleep(attempts.failed(error))

    def _listen(self, subscription: Subscription) -> Generator[Message | Reset, None, None]:
        attempts = Attempts(self._routers)
        while not self._closed:
            try:
                request = self._prepare("/v1/subscribe", subscription.begin(), attempts.begin(self._silence_seconds))
                with closing(self._pool().subscriptions.handle_request(request)) as response:
                    if response.status_code != 200:
                        decode(response.status_code, response.read())
                    for data in response.iter_bytes():
                        yield from subscription.feed(data)
                raise stream_ended()
            except FAILURES as error:
                if not self._closed:
                    time.sleep(attempts.failed(error))

    def _prepare(self, path: str, body: bytes | None, timeout: dict[str, float]) -> httpx.Request:
        return self._request(self._routers.known() or self._routers.resolve(), path, body, timeout)

    def _pool(self) -> _Pool:
        owner = _process()
        pool: _Pool | None = self._pools.get(owner)
        if not pool:
            pool = Pool(lambda: httpx.HTTPTransport(**self._transport_options()), threading.Semaphore)
            self._pools = {owner: pool}
        return pool


class AsyncClient(BaseClient):
    """The same as Client, for asyncio. You can create it before the event loop, and use it in several loops."""

    async def publish(self, topic: str, event: str, payload: Payload = None, key: object = None, **fields: Any) -> str:
        """See Client.publish."""
        message = {"topic": topic, "event": event, "payload": payload, "key": key, **fields}
        return (await self.publish_many([message]))[0]

    async def publish_many(self, messages: Iterable[Mapping[str, Any]]) -> list[str]:
        """See Client.publish_many."""
        batch = Batch(messages)
        for indexes, body in batch.requests():
            batch.record(indexes, await self._call(PATH, body))
        return batch.cursors()

    async def call(self, path: str, body: Mapping[str, Any] | None = None) -> dict[str, Any]:
        """See Client.call."""
        return await self._call(*encode_call(path, body))

    def subscribe(self, patterns: str | Sequence[str]) -> AsyncGenerator[Message | Reset, None]:
        """See Client.subscribe."""
        return self._listen(Subscription(patterns))

    def follow(self, topic: str, since: str = "") -> AsyncGenerator[Message | Reset, None]:
        """See Client.follow."""
        return self._listen(Subscription(topic, since or ""))

    async def aclose(self) -> None:
        """Close the connections of this event loop. Later calls fail, and subscriptions end."""
        self._closed = True
        if pool := self._pools.pop((os.getpid(), asyncio.get_running_loop()), None):
            for transport in pool.transports:
                await transport.aclose()

    async def __aenter__(self) -> "Self":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def _call(self, path: str, body: bytes | None) -> dict[str, Any]:
        attempts = Attempts(self._routers, self._patience)
        pool = self._pool()
        places = pool.first_attempts
        while True:
            try:
                async with places:
                    request = await self._prepare(path, body, attempts.begin(self._attempt_seconds))
                    with pool.borrow() as transport:
                        async with aclosing(await transport.handle_async_request(request)) as response:
                            result = decode(response.status_code, await response.aread())
                    attempts.succeeded()
                    return result
            except FAILURES as error:
                places = pool.retries
                await asyncio.sleep(attempts.failed(error))

    async def _listen(self, subscription: Subscription) -> AsyncGenerator[Message | Reset, None]:
        attempts = Attempts(self._routers)
        while not self._closed:
            try:
                timeout = attempts.begin(self._silence_seconds)
                request = await self._prepare("/v1/subscribe", subscription.begin(), timeout)
                async with aclosing(await self._pool().subscriptions.handle_async_request(request)) as response:
                    if response.status_code != 200:
                        decode(response.status_code, await response.aread())
                    async for data in response.aiter_bytes():
                        for item in subscription.feed(data):
                            yield item
                raise stream_ended()
            except FAILURES as error:
                if not self._closed:
                    await asyncio.sleep(attempts.failed(error))

    async def _prepare(self, path: str, body: bytes | None, timeout: dict[str, float]) -> httpx.Request:
        target = self._routers.known()
        if not target:
            target = await asyncio.to_thread(self._routers.resolve)
        return self._request(target, path, body, timeout)

    def _pool(self) -> _AsyncPool:
        owner = (os.getpid(), asyncio.get_running_loop())
        pool: _AsyncPool | None = self._pools.get(owner)
        if not pool:
            pool = Pool(lambda: httpx.AsyncHTTPTransport(**self._transport_options()), asyncio.Semaphore)
            in_use = {key: other for key, other in self._pools.items() if not key[1].is_closed()}
            self._pools = {**in_use, owner: pool}
        return pool
