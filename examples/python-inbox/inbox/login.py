"""Sessions in a cookie. Visitors choose a user without a password: use your own login instead."""

import secrets
from sqlite3 import Connection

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


def writer() -> str:
    """Return the user of a change. Tabs share the cookie, so the page must name the user whom it shows."""
    user: str = current_user()["name"]
    if request.args.get("user") != user:
        abort(409, "This page does not belong to the user who is logged in. Reload it.")
    return user


@routes.put("/session/<name>")
def log_in(name: str) -> Response:
    session = secrets.token_urlsafe()
    with transaction() as db:
        query = "INSERT INTO sessions SELECT ?, name FROM users WHERE name = ?"
        if not db.execute(query, (session, name)).rowcount:
            abort(404, "There is no such user.")
        end_session(db)  # the new cookie replaces it
    response = jsonify({})
    response.set_cookie(COOKIE, session, httponly=True, samesite="Lax", secure=request.is_secure)
    return response


@routes.delete("/session")
def log_out() -> Json:
    writer()
    with transaction() as db:
        end_session(db)
    return {}


def end_session(db: Connection) -> None:
    """Open sockets would outlive their session. Those of other sessions reconnect and resume."""
    query = "DELETE FROM sessions WHERE id = ? RETURNING user"
    for session in db.execute(query, (request.cookies.get(COOKIE),)).fetchall():
        outbox.call(db, "/v1/disconnect", user=session["user"])
