"""The web app: the page, and the routes that the page calls."""

import os
from urllib.parse import urlsplit

from flask import Flask, Response, abort, render_template, request, send_from_directory
from werkzeug.exceptions import HTTPException

from . import handlers, login, tickets
from .db import Json, transaction
from .login import current_user, writer

app = Flask(__name__)
app.config["MAX_CONTENT_LENGTH"] = 1 << 20
app.register_blueprint(login.routes)
app.register_blueprint(handlers.routes)


@app.get("/")
def page() -> str:
    # The browser sends the cookie only if the socket has the host name of the page.
    socket = os.environ.get("INBOX_SOCKET", f"ws://{urlsplit(request.url).hostname}:4000/socket")
    with transaction() as db:
        return render_template("page.html", socket=socket, users=db.execute("SELECT * FROM users"))


@app.get("/npm/<path:name>")
def package(name: str) -> Response:
    return send_from_directory("../node_modules", name, mimetype="text/javascript")


@app.get("/api/tickets")
def list_tickets() -> list[Json]:
    with transaction() as db:
        return tickets.readable(db, current_user()["name"])


@app.post("/api/tickets")
def create_ticket() -> Json:
    with transaction() as db:
        return tickets.create(db, writer(), field("text", 100), field("key", 64))


@app.get("/api/tickets/<int:ticket>/messages")
def list_messages(ticket: int) -> list[Json]:
    require_reader(ticket, current_user()["name"])
    with transaction() as db:
        return tickets.messages(db, ticket)


@app.post("/api/tickets/<int:ticket>/messages")
def reply(ticket: int) -> Json:
    author = require_reader(ticket, writer())
    with transaction() as db:
        tickets.add_message(db, ticket, author, field("text", 2000), field("key", 64))
    return {}


@app.errorhandler(HTTPException)
def explain(error: HTTPException) -> tuple[Json, int]:
    return {"error": error.description}, error.code or 500


def require_reader(ticket: int, user: str) -> str:
    with transaction() as db:
        return user if tickets.may_read(db, user, str(ticket)) else abort(403, "This is not your ticket.")


def field(name: str, limit: int) -> str:
    """Return a text of the body. Pages of other origins cannot send JSON, so no CSRF token is needed."""
    body = request.get_json()
    value = body.get(name) if isinstance(body, dict) else None
    if not isinstance(value, str) or not value.strip() or len(value) > limit:
        abort(400, f"The {name} needs 1 to {limit} characters.")
    return value.encode(errors="replace").decode()  # SQLite rejects half of an emoji
