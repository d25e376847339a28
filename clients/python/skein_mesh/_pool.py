"""The connections of one process or event loop."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Generic, TypeVar

MAX_OPEN_CALLS = 100

Transport = TypeVar("Transport")
Semaphore = TypeVar("Semaphore")


class Pool(Generic[Transport, Semaphore]):
    """Each open call has a transport to itself, because httpx visits all connections of one for each request."""

    def __init__(self, create: Callable[[], Transport], semaphore: Callable[[int], Semaphore]) -> None:
        # With one queue, a retry would wait behind all later calls, or failing calls would hold up healthy ones.
        self.first_attempts = semaphore(MAX_OPEN_CALLS)
        self.retries = semaphore(MAX_OPEN_CALLS)

        self.subscriptions = create()
        self.transports = [self.subscriptions]
        self._create = create
        self._idle: list[Transport] = []

    @contextmanager
    def borrow(self) -> Iterator[Transport]:
        """The caller holds a place of one of the semaphores."""
        try:
            transport = self._idle.pop()
        except IndexError:
            transport = self._create()
            self.transports.append(transport)

        try:
            yield transport
        finally:
            self._idle.append(transport)
