package outbox

// Schema is the SQL that creates the table. It can run several times.
//
//nolint:dupword // the column uuid has the type uuid
const Schema = `-- The table of "skein outbox", for PostgreSQL 14 or later.
CREATE TABLE IF NOT EXISTS skein_outbox (
  -- Your application inserts these columns.
  topic                 text NOT NULL,
  event                 text NOT NULL,
  payload               json,
  binary_payload        bytea,
  idempotency_key       text,
  latest_key            text,
  exclude_user          text,
  exclude_connection_id text,
  skip_history          boolean NOT NULL DEFAULT false,

  -- The database and skein outbox fill these columns.
  id         bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  uuid       uuid NOT NULL DEFAULT gen_random_uuid(),
  created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
  attempts   integer NOT NULL DEFAULT 0,
  retry_at   timestamptz,
  failed_at  timestamptz,
  error      text,
  topic_hash bigint GENERATED ALWAYS AS (hashtextextended(topic, 0)) STORED,
  size       bigint GENERATED ALWAYS AS (
    octet_length(topic || event || coalesce(payload::text, '') || coalesce(idempotency_key, '') || coalesce(latest_key, '')
      || coalesce(exclude_user, '') || coalesce(exclude_connection_id, '')) + coalesce(octet_length(binary_payload), 0)
  ) STORED
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000);

CREATE INDEX IF NOT EXISTS skein_outbox_waiting ON skein_outbox (topic_hash, id) WHERE failed_at IS NULL;
CREATE INDEX IF NOT EXISTS skein_outbox_retries ON skein_outbox (retry_at) WHERE retry_at IS NOT NULL;

CREATE OR REPLACE FUNCTION skein_outbox_notify() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  NOTIFY skein_outbox;
  RETURN NULL;
END
$$;

CREATE OR REPLACE TRIGGER skein_outbox_notify AFTER INSERT ON skein_outbox
  FOR EACH STATEMENT EXECUTE FUNCTION skein_outbox_notify();
`
