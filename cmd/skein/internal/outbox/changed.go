package outbox

// changedSQL installs the trigger function for the table skein_outbox in the search path. It locks no table, and
// writes nothing if the function is current. Readers do not need the function, so a role that may not install it
// gets only a warning.
const changedSQL = `-- The trigger function skein.changed('project:{project_id}', ...) publishes the event "changed".
DO $install$
DECLARE
  source text := $source$` + changedSource + `$source$;
  outbox text;
  home name;
  owner regrole;
  signature text;
  installed pg_catalog.pg_proc;
  role text;
BEGIN
  PERFORM pg_advisory_xact_lock(1936420709, 0); -- Each replica of an application may migrate at its start.
  SELECT format('%I.skein_outbox', nspname), nspname, relowner INTO STRICT outbox, home, owner
  FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace WHERE pg_class.oid = 'skein_outbox'::regclass;
  source := replace(source, 'OUTBOX_TABLE', outbox);
  source := replace(source, 'OUTBOX_NAME', quote_literal(outbox));

  -- The function belongs in the schema of its table, but public is the application's. A new schema would capture
  -- the new tables of a role with the same name.
  IF home = 'public' AND to_regnamespace('skein') IS NULL AND to_regrole('skein') IS NULL
    AND has_database_privilege(current_database(), 'CREATE') AND pg_has_role(owner, 'USAGE') THEN
    EXECUTE format('CREATE SCHEMA skein AUTHORIZATION %s', owner);
  END IF;
  IF home = 'public' AND has_schema_privilege(owner, to_regnamespace('skein'), 'CREATE')
    AND NOT EXISTS (SELECT FROM pg_tables WHERE schemaname = 'skein' AND tablename = 'skein_outbox') THEN
    home := 'skein';
  END IF;
  signature := format('%I.changed()', home);

  SELECT p.* INTO installed FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
  WHERE nspname = home AND proname = 'changed' AND pronargs = 0;
  IF strpos(installed.prosrc, '-- Installed by skein outbox') = 0 THEN
    RAISE WARNING 'the trigger function is not installed, because another function is named %; rename that one',
      signature;
    RETURN;
  END IF;
  IF installed.prosrc IS DISTINCT FROM source THEN
    EXECUTE format('CREATE OR REPLACE FUNCTION %s RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER '
      'SET search_path = pg_catalog, pg_temp SET datestyle = ISO AS %L', signature, source);
    EXECUTE format('ALTER FUNCTION %s OWNER TO %s', signature, owner);
  END IF;

  -- Whoever may attach the function can publish to every topic. So default privileges do not count, and PUBLIC
  -- loses the right that a restore without privileges gives it.
  FOR role IN
    SELECT DISTINCT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
    FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace, aclexplode(coalesce(proacl, acldefault('f', proowner)))
    WHERE nspname = home AND proname = 'changed' AND pronargs = 0
      AND grantee <> proowner AND (grantee = 0 OR installed.oid IS NULL)
  LOOP
    EXECUTE format('REVOKE ALL ON FUNCTION %s FROM %s', signature, role);
  END LOOP;
  RAISE NOTICE 'the trigger function is %', signature;
EXCEPTION WHEN insufficient_privilege THEN
  RAISE WARNING 'cannot install the trigger function %: %; run this as %, who needs CREATE on its schema',
    signature, SQLERRM, owner;
END
$install$;
`

// changedSource is the body of the trigger function. Decision 0047 explains why it neither converts a row to JSON,
// nor reads a table or the catalog.
const changedSource = `
-- Installed by skein outbox migrate, which replaces any edit.
DECLARE
  well_formed CONSTANT text := '^([^{}]|[{][^{}]+[}])+$';
  patterns text[] := '{}';
  columns text[] := '{}';
  topics text[] := '{}';
  problems text[] := '{}';
  pattern text;
  parts text[]; -- Fixed texts alternate with the names of columns.
  name text;
  value_list text;
  type_list text;
  fallback_list text;
  texts text[];
  types regtype[];
  place integer;
  topic text;
  size integer;
  item text;
  digest bigint;
  setting text;
  seen text;
BEGIN
  IF TG_WHEN = 'INSTEAD OF' THEN
    RAISE wrong_object_type USING MESSAGE = 'skein.changed cannot write the view ' || TG_TABLE_NAME
      || '; attach it to the tables of the view instead';
  END IF;
  -- This operator compares bytes, so it also works for types without equality.
  IF TG_LEVEL = 'ROW' AND TG_OP = 'UPDATE' AND OLD *= NEW THEN
    RETURN NEW;
  END IF;

  IF TG_NARGS = 0 THEN
    problems := ARRAY['it names no topic; pass one, as in changed(''project:{project_id}'')'];
  END IF;
  FOREACH pattern IN ARRAY coalesce(TG_ARGV, '{}') LOOP
    parts := string_to_array(replace(pattern, '}', '{'), '{');
    IF pattern !~ well_formed THEN
      problems := problems || format('%L is not a topic; write it like ''project:{project_id}''', pattern);
    ELSIF TG_LEVEL = 'STATEMENT' AND cardinality(parts) > 1 THEN
      problems := problems || format('%L needs a row; create the trigger FOR EACH ROW', pattern);
    ELSE
      patterns := patterns || pattern;
      FOR i IN 2 .. cardinality(parts) BY 2 LOOP
        CONTINUE WHEN parts[i] = ANY (columns);
        columns := columns || parts[i];
        name := quote_ident(parts[i]::name);
        -- A cast could run a function of the table's owner with our rights, and concat runs none.
        value_list := concat_ws(',', value_list, format('CASE num_nulls(%s) WHEN 0 THEN concat(%1$s) END', name));
        type_list := concat_ws(',', type_list, format('pg_typeof(coalesce(%s, NULL))', name));
        fallback_list := concat_ws(',', fallback_list, 'NULL::void AS ' || name);
      END LOOP;
    END IF;
  END LOOP;

  FOR is_new IN (TG_OP = 'INSERT')::integer .. (TG_OP <> 'DELETE')::integer LOOP
    IF value_list IS NOT NULL THEN
      -- A name that the row lacks refers to the outer query, where it has a type that no column can have.
      EXECUTE format('SELECT r.* FROM (SELECT %s) f, LATERAL (SELECT ARRAY[%s], ARRAY[%s] FROM (SELECT ($1).*) r) r',
        fallback_list, value_list, type_list) INTO texts, types USING CASE is_new WHEN 1 THEN NEW ELSE OLD END;
    END IF;
    FOREACH pattern IN ARRAY patterns LOOP
      parts := string_to_array(replace(pattern, '}', '{'), '{');
      topic := parts[1];
      FOR i IN 2 .. cardinality(parts) BY 2 LOOP
        place := array_position(columns, parts[i]);
        IF types[place] = 'void'::regtype THEN
          problems := problems || format('%L needs the column %I, which the table lacks; correct the trigger',
            pattern, parts[i]);
        END IF;
        topic := topic || CASE types[place]
          WHEN 'boolean'::regtype THEN texts[place]::boolean::text
          WHEN 'character'::regtype THEN rtrim(texts[place])
          ELSE texts[place] END || parts[i + 1];
      END LOOP;
      CONTINUE WHEN topic IS NULL;

      size := octet_length(topic);
      IF getdatabaseencoding() <> 'UTF8' THEN
        BEGIN
          size := octet_length(convert_to(topic, 'UTF8'));
        EXCEPTION WHEN data_exception THEN
          size := 0;
        END;
      END IF;
      IF size BETWEEN 1 AND 1024 AND topic <> 'phoenix' THEN
        topics := topics || topic;
      ELSE
        problems := problems || format('%L gives an invalid topic; a topic has 1 to 1024 bytes of UTF-8, '
          'and is not phoenix', pattern);
      END IF;
    END LOOP;
  END LOOP;
  IF to_regclass(OUTBOX_NAME) IS NULL THEN
    topics := '{}';
    problems := problems || format('the table %s is gone; run skein outbox migrate', OUTBOX_NAME);
  END IF;

  -- A transaction publishes each topic once, and warns of each problem once. It remembers their digests in 64 local
  -- settings, which roll back together with the messages. A full setting forgets its oldest digest.
  place := 0;
  FOREACH item IN ARRAY topics || problems LOOP
    place := place + 1;
    IF place > cardinality(topics) THEN
      item := format('the trigger %I on %I.%I skips a message: %s', TG_NAME, TG_TABLE_SCHEMA, TG_TABLE_NAME, item);
    END IF;
    digest := hashtextextended(OUTBOX_NAME || item, pg_current_xact_id()::text::bigint);
    setting := 'skein.changed_' || (digest & 63)::text;
    seen := coalesce(current_setting(setting, true), '');
    CONTINUE WHEN strpos(seen, to_hex(digest)) > 0;
    seen := set_config(setting, left(to_hex(digest) || ' ' || seen, 4096), true);
    IF place > cardinality(topics) THEN
      RAISE WARNING 'skein.changed: %', item;
    ELSE
      INSERT INTO OUTBOX_TABLE (topic, event) VALUES (item, 'changed');
    END IF;
  END LOOP;

  -- A BEFORE trigger that returns NULL would cancel the write.
  IF TG_OP = 'DELETE' THEN
    RETURN OLD;
  END IF;
  RETURN NEW;
END
`
