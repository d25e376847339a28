"""The handler of app.mjs, for Gunicorn, uWSGI and Uvicorn."""

import base64
import contextlib
import json
import socket
import threading
from collections.abc import Callable
from typing import Any


def close(connection: socket.socket) -> None:
    with contextlib.suppress(OSError):  # it is closed already
        connection.shutdown(socket.SHUT_RDWR)


def application(environ: dict[str, Any], respond: Callable[..., object]) -> list[bytes]:
    body = environ["wsgi.input"].read().decode()
    headers = [f"{name}: {value}" for name, value in environ.items() if name.startswith(("HTTP_", "CONTENT_"))]
    path = environ.get("RAW_URI", environ["PATH_INFO"])
    with open("requests", "ab", buffering=0) as log:
        log.write(json.dumps({"path": path, "headers": headers, "body": body}).encode() + b"\n")

    call = json.loads(body)
    script = call.get("payload") or call.get("params") or {}
    if script.get("hang"):
        threading.Event().wait()
    if script.get("peer"):
        respond("200 OK", [])
        return [json.dumps({"reply": {"status": "ok", "response": {"peer": environ["REMOTE_PORT"]}}}).encode()]
    if script.get("drop"):
        close(environ["gunicorn.socket"])
    if script.get("close_after"):
        threading.Timer(script["close_after"], close, [environ["gunicorn.socket"]]).start()

    respond(f"{script.get('status', 204)} Scripted", list(script.get("headers", {}).items()))
    return [base64.b64decode(part) for part in script.get("parts", [])]
