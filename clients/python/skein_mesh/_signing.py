"""Tokens for clients, and the signatures of handler calls."""

import base64
import hmac
import json
import re
import time
from collections.abc import Iterable
from typing import Any, Protocol

from ._errors import SkeinError

MIN_KEY_BYTES = 32
MIN_SECRET_BYTES = 24
MAX_CLOCK_DIFFERENCE = 300  # seconds


class Headers(Protocol):
    """The request headers of any web framework."""

    def items(self) -> Iterable[tuple[str, str]]: ...


def sign_token(key: str, sub: str | int, ttl: float = 600, **claims: Any) -> str:
    """Return a JWT for the user `sub` that expires after `ttl` seconds. `key` is a secret in `token_keys`."""
    secret = key.strip().encode()
    if len(secret) < MIN_KEY_BYTES:
        raise ValueError(f"key has fewer than {MIN_KEY_BYTES} bytes; pass the text of the file from `skein keys token`")
    if sub is None or sub == "":
        raise ValueError("sub is empty; pass the id of the user who is logged in")

    parts = [{"alg": "HS256", "typ": "JWT"}, {"sub": str(sub), "exp": int(time.time() + ttl), **claims}]
    signed = b".".join(_base64url(json.dumps(part, separators=(",", ":")).encode()) for part in parts)
    return (signed + b"." + _base64url(hmac.digest(secret, signed, "sha256"))).decode()


def _base64url(data: bytes) -> bytes:
    return base64.urlsafe_b64encode(data).rstrip(b"=")


def verify(secrets: str | Iterable[str], headers: Headers, body: bytes) -> Any:
    """Return the JSON of a handler call, or raise SkeinError unless Skein has signed it with one of the secrets.

    `secrets` is the text of `handler_secret_file`, or a list of its lines. `body` is the raw body of the request.
    """
    keys = _handler_keys(secrets)
    given = {name.lower(): value for name, value in headers.items()}
    sent = given.get("webhook-timestamp", "")
    content = f"{given.get('webhook-id', '')}.{sent}.".encode(errors="replace") + body
    expected = [b"v1," + base64.b64encode(hmac.digest(key, content, "sha256")) for key in keys]
    signatures = given.get("webhook-signature", "").encode(errors="replace").split()

    if not any(hmac.compare_digest(own, signature) for own in expected for signature in signatures):
        raise SkeinError("the request has no valid signature; give Skein the same handler secret", "UNAUTHENTICATED")
    recent = sent.isdecimal() and abs(time.time() - int(sent)) <= MAX_CLOCK_DIFFERENCE
    if not recent:
        raise SkeinError("the signature's time differs by over 5 minutes; check both clocks", "UNAUTHENTICATED")
    return json.loads(body)


def _handler_keys(secrets: str | Iterable[str]) -> list[bytes]:
    text = secrets if isinstance(secrets, str) else "\n".join(secrets)
    words = re.sub(r"#.*|whsec_|,", " ", text).split()
    try:
        keys = [base64.b64decode(word, validate=True) for word in words]
    except ValueError:
        keys = []

    if not keys or min(map(len, keys)) < MIN_SECRET_BYTES:
        raise ValueError(f"each handler secret must be whsec_ and at least {MIN_SECRET_BYTES} bytes in base64")
    return keys
