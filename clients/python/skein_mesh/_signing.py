"""Tokens for clients, and the signatures of handler calls."""

import base64
import datetime
import hmac
import re
import time
from collections.abc import Iterable
from typing import Any, Protocol

from . import _json, _secrets
from ._errors import SkeinError

MIN_KEY_BYTES = 32
MIN_SECRET_BYTES = 24
OPENSSL_LINE_BYTES = 64
MAX_CLOCK_DIFFERENCE = 300  # seconds


class Headers(Protocol):
    """The request headers of any web framework."""

    def items(self) -> Iterable[tuple[str, str]]: ...


def sign_token(key: str | bytes, sub: object, ttl: float = 600, **claims: Any) -> str:
    """Return a JWT for the user `sub` that expires after `ttl` seconds.

    `key` is a secret in `token_secrets`, or the content of such a file, whose last secret then signs.
    """
    secret = _token_secret(key)
    if sub is None or sub == "":
        raise ValueError("sub is empty; pass the id of the user who is logged in")

    for name in "exp", "nbf", "iat":
        if isinstance(moment := claims.get(name), datetime.datetime):
            claims[name] = int(moment.timestamp())

    parts = [{"alg": "HS256", "typ": "JWT"}, {"sub": str(sub), "exp": int(time.time() + ttl), **claims}]
    signed = b".".join(_base64url(_json.dumps(part)) for part in parts)
    return (signed + b"." + _base64url(hmac.digest(secret, signed, "sha256"))).decode()


def _token_secret(key: str | bytes) -> bytes:
    secrets = [line.encode() for line in _secrets.read(key)]
    if secrets and secrets[0].startswith((b"-----BEGIN", b'{"')):
        raise ValueError("key is PEM or JSON; pass a shared secret, or sign with a library such as PyJWT")

    is_wrapped = len(secrets) > 1 and len(secrets[0]) == OPENSSL_LINE_BYTES and len(secrets[-1]) < MIN_KEY_BYTES
    if is_wrapped:  # Edges have such a secret as a JWK.
        return b"\n".join(secrets)

    if not secrets or len(secrets[-1]) < MIN_KEY_BYTES:
        raise ValueError(f"key has fewer than {MIN_KEY_BYTES} bytes; pass the text of the file from `skein keys token`")
    return secrets[-1]


def _base64url(data: bytes) -> bytes:
    return base64.urlsafe_b64encode(data).rstrip(b"=")


def verify(secrets: str | bytes | Iterable[str], headers: Headers, body: bytes) -> Any:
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
    return _json.loads(body)


def _handler_keys(secrets: str | bytes | Iterable[str]) -> list[bytes]:
    content = secrets if isinstance(secrets, str | bytes) else "\n".join(secrets)
    words = re.sub(r"#.*|whsec_|,", " ", "\n".join(_secrets.read(content))).split()
    try:
        keys = [base64.b64decode(word, validate=True) for word in words]
    except ValueError:
        keys = []

    if not keys or min(map(len, keys)) < MIN_SECRET_BYTES:
        raise ValueError(f"each handler secret must be whsec_ and at least {MIN_SECRET_BYTES} bytes in base64")
    return keys
