CREATE TABLE IF NOT EXISTS messages (
  id       integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  author   text NOT NULL,
  key      text, -- of the push that sent it
  question text, -- that the assistant answers
  text     text, -- NULL while the assistant writes it
  UNIQUE (author, key)
);

CREATE INDEX IF NOT EXISTS unanswered ON messages (id) WHERE text IS NULL;
