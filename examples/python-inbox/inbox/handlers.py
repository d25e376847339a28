"""The routes that Skein calls."""

import hmac
import os
import time
from base64 import b64decode, b64encode

from flask import Blueprint, abort, request

from . import tickets
from .db import Json, transaction
from .login import current_user

SECRET = b64decode(os.environ["SKEIN_HANDLER_SECRET"].removeprefix("whsec_"))
routes = Blueprint("skein", __name__, url_prefix="/skein")


@routes.before_request
def verify_signature() -> None:
    """Check a signature of Standard Webhooks, as the package standardwebhooks does."""
    sent = request.headers.get("webhook-timestamp", 0, type=int)
    content = f"{request.headers.get('webhook-id')}.{sent}.".encode() + request.get_data()
    expected = b"v1," + b64encode(hmac.digest(SECRET, content, "sha256"))
    signatures = request.headers.get("webhook-signature", "").encode().split()
    if not any(hmac.compare_digest(expected, s) for s in signatures) or abs(time.time() - sent) > 300:
        abort(400, "The signature is invalid.")  # 401 would look like a rejected user


@routes.post("/connect")
def connect() -> Json:
    user = current_user()  # reads the cookie, or responds with 401
    return {"user": user["name"], "assigns": {"role": user["role"]}}


@routes.post("/join")
def join() -> Json:
    call = request.get_json()
    caller = call["caller"]
    if caller["topic"] == "team":
        return join_team(caller, call.get("params"))
    with transaction() as db:
        allowed = tickets.may_read(db, caller["user"], caller["topic"].removeprefix("ticket:"))
    return {} if allowed else {"rejection": {"reason": "not your ticket"}}


def join_team(caller: Json, params: object) -> Json:
    """All users see the list, but only agents are in it."""
    if caller["assigns"]["role"] != "agent":
        return {}
    status = params.get("status") if isinstance(params, dict) else None
    return {"presence": {"key": caller["user"], "meta": {"status": status}}}


@routes.post("/leave")
def leave() -> Json:
    return {}


@routes.post("/events")
def events() -> Json:
    with transaction() as db:
        for event in request.get_json()["events"]:
            if event["type"] == "user.offline":
                tickets.add_notice(db, event["user"], f"{event['user']} went offline", key=event["id"])
    return {}
