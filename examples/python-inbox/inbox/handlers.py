"""The routes that Skein calls."""

import os

from flask import Blueprint, abort, request
from skein_mesh import SkeinError, verify

from . import tickets
from .db import Json, transaction
from .login import current_user

SECRET = os.environ["SKEIN_HANDLER_SECRET"]
routes = Blueprint("skein", __name__, url_prefix="/skein")


@routes.before_request
def verify_signature() -> None:
    try:
        verify(SECRET, request.headers, request.get_data())
    except SkeinError:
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
