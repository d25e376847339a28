"""Sessions in a cookie. Visitors choose a user without a password: use your own login instead."""

import secrets

from flask import Blueprint, Response, abort, jsonify, request

from . import outbox
from .db import Json, transaction

COOKIE = "inbox_session"
routes = Blueprint("login", __name__, url_prefix="/api")


@routes.get("/session")
def current_user() -> Json:
    with transaction() as db:
        query = "SELECT name, role FROM users JOIN sessions ON user = name WHERE id = ?"
        user: Json | None = db.execute(query, (request.cookies.get(COOKIE),)).fetchone()
    return user or abort(401, "Log in first.")


@routes.put("/session/<name>")
def log_in(name: str) -> Response:
    session = secrets.token_urlsafe()
    with transaction() as db:
        query = "INSERT INTO sessions SELECT ?, name FROM users WHERE name = ?"
        if not db.execute(query, (session, name)).rowcount:
            abort(404, "There is no such user.")
    response = jsonify({})
    response.set_cookie(COOKIE, session, httponly=True, samesite="Lax", secure=request.is_secure)
    return response


@routes.delete("/session")
def log_out() -> Json:
    user = current_user()
    with transaction() as db:
        db.execute("DELETE FROM sessions WHERE id = ?", (request.cookies[COOKIE],))
        # Open sockets outlive their session. Those of other sessions reconnect and resume.
        outbox.call(db, "/v1/disconnect", user=user["name"])
    return {}
