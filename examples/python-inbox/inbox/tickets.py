"""Tickets and their messages. Each change is published if its transaction commits."""

from sqlite3 import Connection

from . import outbox
from .db import Json


def may_read(db: Connection, user: str, ticket: str) -> bool:
    query = "SELECT 1 FROM readers WHERE user = ? AND ticket = ?"
    return db.execute(query, (user, ticket)).fetchone() is not None


def readable(db: Connection, user: str) -> list[Json]:
    query = "SELECT id, customer, subject FROM tickets JOIN readers ON ticket = id WHERE user = ?"
    return db.execute(query, (user,)).fetchall()


def messages(db: Connection, ticket: int) -> list[Json]:
    return db.execute("SELECT id, author, text, time FROM messages WHERE ticket = ?", (ticket,)).fetchall()


def create(db: Connection, customer: str, subject: str, key: str) -> Json:
    ticket: Json = db.execute(
        """INSERT INTO tickets (customer, subject, key) VALUES (?, ?, ?)
           ON CONFLICT DO UPDATE SET key = key RETURNING id, customer, subject""",
        (customer, subject, key),
    ).fetchone()
    for reader in db.execute("SELECT user FROM readers WHERE ticket = ?", (ticket["id"],)):
        outbox.publish(db, f"inbox:{reader['user']}", "ticket", ticket)
    return ticket


def add_message(db: Connection, ticket: int, author: str | None, text: str, key: str) -> None:
    message = db.execute(
        """INSERT INTO messages (ticket, author, text, key) VALUES (?, ?, ?, ?)
           ON CONFLICT DO NOTHING RETURNING id, author, text, time""",
        (ticket, author, text, key),
    ).fetchone()
    if message:
        outbox.publish(db, f"ticket:{ticket}", "message", message)


def add_notice(db: Connection, user: str, text: str, key: str) -> None:
    """Add a notice to the tickets that a user has opened or replied to."""
    query = "SELECT id FROM tickets WHERE customer = ? UNION SELECT ticket FROM messages WHERE author = ?"
    for ticket in db.execute(query, (user, user)).fetchall():
        add_message(db, ticket["id"], None, text, key)
