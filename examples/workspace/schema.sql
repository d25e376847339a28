CREATE TABLE IF NOT EXISTS messages (
  id     integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  author text NOT NULL,
  key    text NOT NULL, -- of the push that sent it
  text   text NOT NULL,
  UNIQUE (author, key)
);
