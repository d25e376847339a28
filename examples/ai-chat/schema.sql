CREATE TABLE IF NOT EXISTS answers (
  id          text PRIMARY KEY DEFAULT gen_random_uuid(),
  number      bigint GENERATED ALWAYS AS IDENTITY, -- orders the answers of a chat
  owner       text NOT NULL,
  chat        text NOT NULL,
  question_id text NOT NULL,
  question    json NOT NULL,
  message     json, -- NULL until the answer has ended
  length      integer NOT NULL DEFAULT 0, -- the number of its chunks
  attempt     integer NOT NULL DEFAULT 0, -- only the latest attempt may write
  lease       timestamptz NOT NULL DEFAULT '-infinity', -- after it, another attempt begins; infinity while it waits
  UNIQUE (owner, chat, question_id)
);

CREATE INDEX IF NOT EXISTS running_answers ON answers (number) WHERE message IS NULL;

CREATE TABLE IF NOT EXISTS batches (
  answer text REFERENCES answers ON DELETE CASCADE,
  start  integer,
  chunks json NOT NULL, -- not jsonb, which rejects NUL and halves of surrogate pairs
  PRIMARY KEY (answer, start)
);

CREATE TABLE IF NOT EXISTS photos (
  owner text,
  id    text, -- the hash of its bytes
  type  text NOT NULL,
  bytes bytea NOT NULL,
  PRIMARY KEY (owner, id)
);

CREATE TABLE IF NOT EXISTS ended_logins (id text PRIMARY KEY);
