"""The variables of from_env. They follow the same rules as FromEnv of the Go client."""

import os
import re
from pathlib import Path
from typing import Any

from . import _secrets
from ._tls import Certificates


def settings(overrides: dict[str, Any]) -> dict[str, Any]:
    """Return the arguments of a client."""
    ca = overrides.get("ca") or _tls()
    return {
        "urls": overrides.get("urls") or os.getenv("SKEIN_URLS") or _urls_of_routers("https" if ca else "http"),
        "api_key": _api_key(),
        "ca": ca,
        "server_name": os.getenv("SKEIN_TLS_SERVER_NAME") or None,
        "insecure": _insecure(),
        "failure_timeout": _failure_timeout(),
        **overrides,
    }


def _urls_of_routers(scheme: str) -> list[str]:
    urls = []
    for address in (os.getenv("SKEIN_ROUTER") or "127.0.0.1:5000").replace(",", " ").split():
        usual = re.fullmatch(r"(?:dns:///)?([^/]+):5000", address)
        if not usual:
            raise ValueError(f"SKEIN_ROUTER has {address}, whose HTTP port is unknown; set SKEIN_URLS to the HTTP API")
        urls.append(f"{scheme}://{usual[1]}:5002")
    return urls


def _api_key() -> str | None:
    key, path = os.getenv("SKEIN_API_KEY"), os.getenv("SKEIN_API_KEY_FILE")
    if not path:
        return key
    if key:
        raise ValueError("SKEIN_API_KEY and SKEIN_API_KEY_FILE are both set; remove one of them")

    try:
        lines = _secrets.read(Path(path).read_bytes())
    except OSError as error:  # Its text has the path, which may be a pasted secret.
        raise ValueError(f"SKEIN_API_KEY_FILE: {error.strerror}; set it to the path of a readable file") from None
    if not lines:
        raise ValueError(f"SKEIN_API_KEY_FILE: {path} is empty; write the API key into it")
    return lines[-1]  # During a rotation, the file has several keys.


def _tls() -> Certificates | None:
    ca, certificate, key = (os.getenv(f"SKEIN_TLS_{name}") for name in ("CA", "CERT", "KEY"))
    if not ca:
        for name in ("SKEIN_TLS_SERVER_NAME", "SKEIN_TLS_CERT", "SKEIN_TLS_KEY"):
            if os.getenv(name):
                raise ValueError(f"{name} is set without SKEIN_TLS_CA; set that to the fleet's ca.crt")
        return None
    if bool(certificate) != bool(key):
        raise ValueError("only one of SKEIN_TLS_CERT and SKEIN_TLS_KEY is set; set both, or neither")

    try:
        authority = Certificates(ca)
    except OSError as error:
        raise ValueError(f"SKEIN_TLS_CA: {error.strerror}; set it to the path of the fleet's ca.crt") from None
    try:
        return Certificates(ca, certificate, key) if certificate else authority
    except OSError as error:
        raise ValueError(f"SKEIN_TLS_CERT and SKEIN_TLS_KEY are not a certificate and its key: {error}") from None


def _insecure() -> bool:
    text = (os.getenv("SKEIN_INSECURE") or "false").lower()
    if text not in ("1", "t", "true", "0", "f", "false"):
        raise ValueError(f'SKEIN_INSECURE is "{text}"; set it to true or false')
    return text in ("1", "t", "true")


def _failure_timeout() -> float:
    text = os.getenv("SKEIN_FAILURE_TIMEOUT") or "3s"
    duration = re.fullmatch(r"(\d+(?:\.\d+)?)(m?s)", text)
    seconds = float(duration[1]) / (1 if duration[2] == "s" else 1000) if duration else 0
    if not 3 <= seconds <= 20:
        raise ValueError(f'SKEIN_FAILURE_TIMEOUT is "{text}"; set it to failure_timeout of the fleet, from 3s to 20s')
    return seconds
