"""Opens the database. As a program, it creates the tables."""

import os
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

Json = dict[str, Any]


@contextmanager
def transaction() -> Iterator[sqlite3.Connection]:
    """Commit at the end of the block, or roll back after an exception. Rows are dictionaries."""
    with closing(sqlite3.connect(os.environ.get("INBOX_DATABASE", "inbox.db"), timeout=30)) as db, db:
        db.row_factory = lambda cursor, values: dict(sqlite3.Row(cursor, values))
        db.execute("PRAGMA foreign_keys = ON")
        yield db


if __name__ == "__main__":
    with transaction() as db:
        db.executescript(Path(__file__).with_name("schema.sql").read_text())
