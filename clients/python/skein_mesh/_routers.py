"""Chooses the router of each attempt, and decides when to try again."""

import functools
import ipaddress
import logging
import math
import random
import socket
import time
from collections.abc import Sequence
from typing import NamedTuple

import httpx

from ._errors import SkeinError

log = logging.getLogger("skein_mesh")

CONNECT_SECONDS = 2
RETRY_CONNECT_SECONDS = 5  # so that the handshake with a slow router or proxy can succeed
LOOKUP_SECONDS = 10  # for which an address is used before its name is resolved again
LAST_ATTEMPT_SECONDS = 1
STEADY_SECONDS = 1  # after which an attempt ends the backoff of earlier ones


def parse_urls(urls: str | Sequence[str]) -> list[httpx.URL]:
    texts = urls.replace(",", " ").split() if isinstance(urls, str) else urls
    try:
        parsed = [httpx.URL(text) for text in texts]
    except httpx.InvalidURL:
        parsed = []

    if not parsed or not all(url.scheme in ("http", "https") and url.host for url in parsed):
        raise ValueError(f"the URLs of the routers are {urls!r}; give their HTTP API, as in https://router:5002")
    return parsed


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


class Target(NamedTuple):
    """One address of a URL."""

    turn: int
    url: httpx.URL
    address: str
    expires: float

    def locate(self, path: str) -> httpx.URL:
        return _locate(self.url, self.address, path)


@functools.lru_cache  # Parsing a URL would be a large part of a publish's CPU time.
def _locate(url: httpx.URL, address: str, path: str) -> httpx.URL:
    return url.copy_with(host=address, raw_path=url.raw_path.rstrip(b"/") + path.encode())


class Routers:
    """All calls use one router until it fails. It has no lock, because a fork could copy one that is held."""

    def __init__(self, urls: list[httpx.URL]) -> None:
        self.urls = urls
        self.turn = random.randrange(1 << 16)  # spreads clients over routers, and grows with each failover
        self.succeeded = 0.0  # when the latest call did
        self.failure = ""  # why a router has last failed
        self._target: Target | None = None

    def known(self) -> Target | None:
        """Return the current router, unless it needs a DNS lookup."""
        target = self._target
        return target if target and target.turn == self.turn and time.monotonic() < target.expires else None

    def resolve(self) -> Target:
        """Look the current router up. A name can have many, and httpx would always connect to a frozen first one."""
        turn, last = self.turn, self._target
        lap, index = divmod(turn, len(self.urls))
        url = self.urls[index]
        try:
            found = socket.getaddrinfo(url.host, None, type=socket.SOCK_STREAM)
            addresses = sorted({str(entry[4][0]) for entry in found})
        except OSError as error:
            if not last or last.turn != turn:
                raise OSError(f"cannot resolve {url.host}: {error}") from error
            addresses = [last.address]  # A router that works stays in use while DNS is down.

        target = Target(turn, url, addresses[lap % len(addresses)], time.monotonic() + LOOKUP_SECONDS)
        self._target = target
        return target


class Overdue(SkeinError):
    """A call has used up its patience while it waited for others."""


class Attempts:
    """The retries of one call or subscription."""

    def __init__(self, routers: Routers, patience: float = math.inf) -> None:
        self._routers = routers
        self._patience = patience
        self._deadline = time.monotonic() + patience
        self._failures = 0
        self._turn = routers.turn
        self._began = 0.0

    def begin(self, seconds: float) -> dict[str, float]:
        """Return the timeouts of the next attempt, which may be silent for this long."""
        self._turn = self._routers.turn
        self._began = time.monotonic()
        if not self._failures:  # The wait behind calls that have succeeded does not count.
            self._deadline = max(self._deadline, self._routers.succeeded + self._patience)
            if self._began > self._deadline + LAST_ATTEMPT_SECONDS:
                raise Overdue(self._routers.failure or "no response")

        # The last attempt needs time to fail with its cause.
        seconds = min(seconds, max(self._deadline - self._began, LAST_ATTEMPT_SECONDS))
        connect = RETRY_CONNECT_SECONDS if self._failures else CONNECT_SECONDS
        return {"connect": min(seconds, connect), "read": seconds, "write": seconds}

    def succeeded(self) -> None:
        self._routers.succeeded = time.monotonic()

    def failed(self, cause: Exception) -> float:
        """Return the pause before the next attempt, or raise a SkeinError if there is none."""
        if isinstance(cause, Overdue):
            raise SkeinError(f"the call has waited too long behind others: {cause}", "UNAVAILABLE", True) from None

        if isinstance(cause, SkeinError):
            error = cause
        else:
            url = self._routers.urls[self._turn % len(self._routers.urls)]
            error = SkeinError(f"{url.netloc.decode()}: {type(cause).__name__}: {cause}", "UNAVAILABLE", temporary=True)

        router_failed = error.temporary and error.code != "ABORTED"  # That code only reports lost messages.
        if router_failed and self._routers.turn == self._turn:  # Another call may have switched.
            self._routers.turn = self._turn + 1
            self._routers.failure = str(error)
        if not error.temporary:
            raise error

        now = time.monotonic()
        self._failures = 1 if now - self._began > STEADY_SECONDS else self._failures + 1
        pause = math.ldexp(0.025, min(self._failures, 6)) * random.uniform(0.5, 1)
        if now + pause > self._deadline:
            raise error
        log.warning("trying again after %s: %s", error.code, error)
        return pause
