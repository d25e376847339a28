-- The output of skein outbox schema in 0.4.0. Never edit this file.
-- The table of "skein outbox", for PostgreSQL 14 or later.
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

ALTER TABLE skein_outbox
  -- Your application can also insert these columns.
  ADD IF NOT EXISTS traceparent          text,
  ADD IF NOT EXISTS tracestate           text,
  ADD IF NOT EXISTS action               text NOT NULL DEFAULT 'publish',
  ADD IF NOT EXISTS target_user          text,
  ADD IF NOT EXISTS target_connection_id text,
  ADD IF NOT EXISTS all_users            boolean NOT NULL DEFAULT false,
  ADD IF NOT EXISTS reason               text,

  -- Readers find new rows by their transaction.
  ADD IF NOT EXISTS xact_id xid8;

CREATE OR REPLACE FUNCTION skein_outbox_admit() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
  problem text;
BEGIN
  -- PostgreSQL prepares each expression again in each transaction, so a usual row skips most of them.
  IF NEW.action = 'publish' AND json_typeof(NEW.payload) = 'object' AND octet_length(NEW.payload::text) <= 15000000
    AND octet_length(NEW.event) BETWEEN 1 AND 255 AND NOT starts_with(NEW.event, 'phx_')
    AND num_nonnulls(NEW.binary_payload, NEW.idempotency_key, NEW.latest_key, NEW.exclude_user, NEW.exclude_connection_id, NEW.target_user, NEW.target_connection_id) = 0 THEN
    NULL;
  ELSIF NEW.action = 'publish' THEN
    problem := CASE
      WHEN json_typeof(NEW.payload) = 'string' THEN 'payload must be a JSON object, got a string; the driver has probably encoded it twice'
      WHEN json_typeof(NEW.payload) NOT IN ('object', 'null') THEN 'payload must be a JSON object, got the type ' || json_typeof(NEW.payload)
      WHEN json_typeof(NEW.payload) = 'object' AND NEW.binary_payload IS NOT NULL THEN 'payload and binary_payload are both set; set only one'
      WHEN greatest(octet_length(NEW.payload::text), octet_length(NEW.binary_payload)) > 15000000 THEN 'a payload can have 15000000 bytes; publish a link to the data instead'
      WHEN octet_length(NEW.event) NOT BETWEEN 1 AND 255 OR starts_with(NEW.event, 'phx_') THEN 'event must be 1 to 255 bytes, and must not begin with phx_'
      WHEN NEW.binary_payload IS NOT NULL AND octet_length(NEW.topic) > 255 THEN 'topic must be at most 255 bytes with a binary payload'
      WHEN octet_length(NEW.idempotency_key) > 255 THEN 'idempotency_key must be at most 255 bytes'
      WHEN octet_length(NEW.latest_key) > 255 THEN 'latest_key must be at most 255 bytes'
      WHEN octet_length(NEW.exclude_user) > 1024 THEN 'exclude_user must be at most 1024 bytes'
      WHEN NEW.exclude_connection_id <> '' AND NEW.exclude_connection_id !~ '^[^/]+/[0-9a-z]+/[0-9]+$' THEN 'exclude_connection_id is not the id of a connection'
      WHEN num_nonnulls(NEW.target_user, NEW.target_connection_id) > 0 THEN 'a message has no target; set action to close_channels or disconnect'
    END;
  ELSE
    problem := CASE
      WHEN NEW.action NOT IN ('close_channels', 'disconnect') THEN 'action must be publish, close_channels or disconnect'
      WHEN num_nonnulls(NEW.target_user, NEW.target_connection_id, nullif(NEW.all_users, false)) <> 1 THEN 'set one of target_user, target_connection_id and all_users'
      WHEN NEW.action = 'close_channels' AND NEW.topic IS NULL THEN 'close_channels needs a topic'
      WHEN NEW.action = 'disconnect' AND NEW.all_users THEN 'all_users works only with close_channels'
      WHEN octet_length(NEW.target_user) NOT BETWEEN 1 AND 1024 THEN 'target_user must be 1 to 1024 bytes'
      WHEN NEW.target_connection_id !~ '^[^/]+/[0-9a-z]+/[0-9]+$' THEN 'target_connection_id is not the id of a connection'
      WHEN octet_length(NEW.reason) > 123 THEN 'reason must be at most 123 bytes'
      WHEN num_nonnulls(NEW.payload, NEW.binary_payload) > 0 THEN 'only the action publish has a payload'
    END;
    IF NEW.action = 'disconnect' AND NEW.topic IS NULL THEN
      NEW.topic := 'disconnect:' || left(coalesce(NEW.target_user, NEW.target_connection_id, ''), 200);
    END IF;
    NEW.event := '';
    NEW.retry_at := 'infinity'; -- Readers that do not know actions leave this topic alone.
  END IF;
  IF problem IS NOT NULL OR octet_length(NEW.topic) NOT BETWEEN 1 AND 1024 OR NEW.topic = 'phoenix' THEN
    IF NEW.failed_at IS NOT NULL THEN
      RETURN NEW; -- A restore or a replication copies a row that was set aside.
    END IF;
    RAISE check_violation USING MESSAGE = 'skein_outbox: ' || coalesce(problem, 'topic must be 1 to 1024 bytes, and must not be phoenix');
  END IF;
  NEW.xact_id := pg_current_xact_id();
  NEW.size := octet_length(concat(NEW.topic, NEW.event, NEW.payload, NEW.idempotency_key, NEW.latest_key, NEW.exclude_user, NEW.exclude_connection_id))
    + coalesce(octet_length(NEW.binary_payload), 0);

  -- Transactions that notify commit one after the other, and cannot be prepared. So only one
  -- notifies at a time, and none waits for its turn. Readers find the other rows by polling.
  IF current_setting('max_prepared_transactions') = '0' AND pg_try_advisory_xact_lock(1936420708, TG_RELID::int) THEN
    NOTIFY skein_outbox;
  END IF;
  RETURN NEW;
END
$$;

CREATE OR REPLACE TRIGGER skein_outbox_insert BEFORE INSERT ON skein_outbox
  FOR EACH ROW EXECUTE FUNCTION skein_outbox_admit();
CREATE OR REPLACE TRIGGER skein_outbox_correct BEFORE UPDATE OF failed_at, topic ON skein_outbox
  FOR EACH ROW WHEN (NEW.failed_at IS NULL AND (OLD.failed_at IS NOT NULL OR OLD.topic <> NEW.topic)) EXECUTE FUNCTION skein_outbox_admit();

-- The trigger computes the size faster than a generated column does. The defaults apply while it is disabled.
ALTER TABLE skein_outbox ALTER size DROP EXPRESSION IF EXISTS;
ALTER TABLE skein_outbox ALTER size SET DEFAULT 0, ALTER xact_id SET DEFAULT pg_current_xact_id(),
  ENABLE ALWAYS TRIGGER skein_outbox_insert, ENABLE ALWAYS TRIGGER skein_outbox_correct;

-- Format 1 notified in every transaction.
DROP TRIGGER IF EXISTS skein_outbox_notify ON skein_outbox;

CREATE INDEX IF NOT EXISTS skein_outbox_commits ON skein_outbox (xact_id);
