PRAGMA journal_mode = WAL;

CREATE TABLE IF NOT EXISTS users (name TEXT PRIMARY KEY, role TEXT NOT NULL);
INSERT OR IGNORE INTO users VALUES ('Ada', 'customer'), ('Bob', 'customer'), ('Grace', 'agent'), ('Ken', 'agent');

CREATE TABLE IF NOT EXISTS sessions (id TEXT PRIMARY KEY, user TEXT NOT NULL REFERENCES users);

-- The sender chooses the key of a ticket or a message, so that a repeated request adds nothing.
CREATE TABLE IF NOT EXISTS tickets (
    id INTEGER PRIMARY KEY,
    customer TEXT NOT NULL REFERENCES users,
    subject TEXT NOT NULL,
    key TEXT NOT NULL,
    UNIQUE (customer, key)
);

CREATE TABLE IF NOT EXISTS messages (
    id INTEGER PRIMARY KEY,
    ticket INTEGER NOT NULL REFERENCES tickets,
    author TEXT REFERENCES users, -- null in a notice
    text TEXT NOT NULL,
    time TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%SZ')),
    key TEXT NOT NULL,
    UNIQUE (ticket, key)
);

-- Agents read all tickets, and customers their own.
CREATE VIEW IF NOT EXISTS readers AS
SELECT tickets.id AS ticket, users.name AS user FROM tickets JOIN users ON role = 'agent' OR name = customer;

CREATE TABLE IF NOT EXISTS outbox (
    id INTEGER PRIMARY KEY,
    path TEXT NOT NULL,
    body TEXT NOT NULL,
    error TEXT -- why Skein rejected the call; set it to null to try again
);
