"""What the synchronous and the asyncio client share."""

import os
import ssl
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any
from urllib.parse import urlencode

import httpx

from . import _environment, _json, _secrets
from ._routers import Routers, Target, is_loopback, parse_urls
from ._tls import Certificates

if TYPE_CHECKING:
    from typing_extensions import Self

ATTEMPT_SECONDS = 5
PATIENCE_SECONDS = 30  # outlasts the takeover of a failed router's topics
SILENCE_SECONDS = 15  # three heartbeats of a subscription


class BaseClient:
    def __init__(
        self,
        urls: str | Sequence[str],
        api_key: str | bytes | None = None,
        *,
        ca: str | os.PathLike[str] | ssl.SSLContext | Certificates | None = None,
        server_name: str | None = None,
        insecure: bool = False,
        patience: float | None = None,
        failure_timeout: float = 3,
    ) -> None:
        """Create a client for the HTTP API at some URLs. It connects with the first call.

        `ca` is the file with the CA of the fleet, and `server_name` is the name in the routers' certificates if it is
        not their host. Without HTTPS, `api_key` goes only to this machine, unless `insecure` is true. A call is retried
        for `patience` seconds, by default 30. If the fleet has raised `failure_timeout`, pass it in seconds.
        """
        if not 3 <= failure_timeout <= 20:
            raise ValueError(f"failure_timeout is {failure_timeout}; set it to that of the fleet, from 3 to 20 seconds")
        extra = failure_timeout - 3
        self._patience = PATIENCE_SECONDS + extra if patience is None else patience
        self._attempt_seconds = ATTEMPT_SECONDS + extra
        self._silence_seconds = SILENCE_SECONDS + extra

        self._routers = Routers(parse_urls(urls))
        for url in self._routers.urls:
            if url.scheme == "http" and ca:
                raise ValueError(f"a CA is set, but the URL of {url.host} begins with http://; use https://")
            exposes_key = api_key and url.scheme == "http" and not insecure and not is_loopback(url.host)
            if exposes_key:
                raise ValueError(
                    f"API key without TLS to the remote host {url.host}; use https:// and ca (SKEIN_TLS_CA), "
                    "or insecure=True (SKEIN_INSECURE=true) if you trust the network"
                )

        self._headers = {"content-type": "application/json"}
        if api_key:
            self._headers["authorization"] = _bearer(api_key)
        self._server_name = server_name
        self._tls = ca if isinstance(ca, ssl.SSLContext | Certificates) else Certificates(ca)
        self._pools: dict[Any, Any] = {}  # Connections belong to one process, and to one event loop.
        self._closed = False

    @classmethod
    def from_env(cls, **options: Any) -> "Self":
        """Create a client from the variables SKEIN_*. Options of the constructor take precedence over them."""
        return cls(**_environment.settings(options))

    def _transport_options(self) -> dict[str, Any]:
        return {
            "verify": self._tls.context() if isinstance(self._tls, Certificates) else self._tls,
            "limits": httpx.Limits(max_connections=None, max_keepalive_connections=1),
        }

    def _request(self, target: Target, path: str, body: bytes | None, timeout: dict[str, float]) -> httpx.Request:
        if self._closed:
            raise RuntimeError("the Skein client is closed")

        return httpx.Request(
            "GET" if body is None else "POST",
            target.locate(path),
            headers={"host": target.url.netloc.decode(), **self._headers},
            content=body,
            extensions={"timeout": timeout, "sni_hostname": self._server_name or target.url.host},
        )


def _bearer(api_key: str | bytes) -> str:
    """Its error never quotes the key, as that of httpx would."""
    keys = _secrets.read(api_key)
    if not (keys and keys[-1].isascii() and keys[-1].isprintable()):
        raise ValueError("the API key must be one line of ASCII")
    return f"Bearer {keys[-1]}"


def encode_call(path: str, body: Mapping[str, Any] | None) -> tuple[str, bytes | None]:
    """Return the path and the body for a route that can be retried safely."""
    if not path.startswith("/v1/"):
        raise ValueError(f"the path is {path!r}; give a route such as /v1/disconnect")
    if path.startswith("/v1/publish"):
        raise ValueError(f"a retry of {path} could cause duplicates; use publish or publish_many")
    if path in ("/v1/subscribe", "/v1/presence/watch"):
        raise ValueError(f"the response of {path} never ends; use subscribe, or poll /v1/presence/list")

    if path == "/v1/history":
        return f"{path}?{urlencode({name: value for name, value in (body or {}).items() if value is not None})}", None
    return path, _json.dumps(body or {})
