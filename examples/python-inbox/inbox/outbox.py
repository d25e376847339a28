"""Stores calls of Skein in the transaction that causes them. As a program, it sends them in order."""

import json
import logging
import time
from sqlite3 import Connection
from uuid import uuid4

from skein_mesh import Client, SkeinError

from .db import Json, transaction

log = logging.getLogger("outbox")


def call(db: Connection, path: str, **body: object) -> None:
    db.execute("INSERT INTO outbox (path, body) VALUES (?, ?)", (path, json.dumps(body)))


def publish(db: Connection, topic: str, event: str, payload: Json) -> None:
    call(db, "/v1/publish", topic=topic, event=event, payload=payload, idempotency_key=str(uuid4()))


def send(skein: Client, row: Json) -> str | None:
    """Return the error of a call that can never succeed. Other errors are exceptions."""
    body = json.loads(row["body"])
    try:
        if row["path"] == "/v1/publish":
            skein.publish(**body)
        else:
            skein.call(row["path"], body)
    except SkeinError as error:
        if error.code != "INVALID_ARGUMENT":
            raise
        return f"{error.code}: {error}"
    return None


def send_next(skein: Client) -> bool:
    """Send the oldest call, and report whether there was one."""
    with transaction() as db:
        row = db.execute("SELECT * FROM outbox WHERE error IS NULL ORDER BY id LIMIT 1").fetchone()
        if row is None:
            return False
        if error := send(skein, row):
            log.error("call %d was rejected: %s", row["id"], error)
            db.execute("UPDATE outbox SET error = ? WHERE id = ?", (error, row["id"]))
        else:
            db.execute("DELETE FROM outbox WHERE id = ?", (row["id"],))
        return True


def work(skein: Client) -> None:
    while True:
        try:
            if not send_next(skein):
                time.sleep(0.05)
        except SkeinError as error:
            log.warning("the oldest call has failed, and stays in the outbox: %s", error)
            time.sleep(0.5)


if __name__ == "__main__":
    logging.basicConfig()
    work(Client.from_env())
