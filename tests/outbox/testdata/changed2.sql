-- The function skein.changed of 0.11.0. Never edit this file.
-- The trigger function skein.changed('project:{project_id}', ...) publishes the event "changed".
DO $install$
DECLARE
  source text := $source$
-- Installed by skein outbox migrate, which replaces any edit.
DECLARE
  topics text[] := '{}';
  problems text[] := '{}';
  pattern text;
  parts text[]; -- Fixed texts alternate with the names of columns.
  printer regproc;
  value text;
  old_value text;
  new_value text;
  old_topic text;
  new_topic text;
  item text;
  size integer;
  digest bigint;
  setting text;
  seen text;
  step integer := 0;
BEGIN
  IF TG_WHEN = 'INSTEAD OF' THEN
    RAISE wrong_object_type USING MESSAGE = 'skein.changed cannot write the view ' || TG_TABLE_NAME
      || '; attach it to the tables of the view instead';
  ELSIF TG_OP = 'UPDATE' AND OLD *= NEW THEN -- This compares bytes, so it also works for types without equality.
    RETURN NEW;
  ELSIF TG_NARGS = 0 THEN
    problems := ARRAY['it names no topic; pass one, as in changed(''project:{project_id}'')'];
  END IF;

  -- Skip a row that repeats the placeholders of an earlier one. Most transactions have only one row. A large row is
  -- slow to print, and the snapshot of a higher isolation level can show outdated columns.
  IF current_setting('skein.changed_before', true) IS DISTINCT FROM 'on' THEN
    seen := set_config('skein.changed_before', 'on', true);
  ELSIF TG_WHEN = 'AFTER' AND TG_LEVEL = 'ROW' AND TG_NARGS > 0
    AND current_setting('transaction_isolation') = 'read committed'
    AND coalesce(pg_column_size(OLD), 0) < 4096 AND coalesce(pg_column_size(NEW), 0) < 4096 THEN
    DECLARE
      columns name[] := ARRAY(SELECT attname FROM pg_attribute
        WHERE attrelid = TG_RELID AND attnum > 0 AND NOT attisdropped ORDER BY attnum);
      -- A field in quotes can contain commas, so it shrinks to one quote, which stands for an unknown value.
      old_fields text[] := string_to_array(regexp_replace(concat(OLD), '(?:"[^"]*")+', '"', 'g'), ',');
      new_fields text[] := string_to_array(regexp_replace(concat(NEW), '(?:"[^"]*")+', '"', 'g'), ',');
      arguments text := array_to_string(TG_ARGV, '{}');
      place integer;
      fields text := '';
    BEGIN
      FOREACH item IN ARRAY string_to_array(arguments, '{') LOOP
        place := array_position(columns, split_part(item, '}', 1)::name);
        fields := concat(fields, ',', old_fields[place], ',', new_fields[place]);
      END LOOP;
      IF strpos(fields, '"') = 0 THEN
        digest := hashtextextended(concat(OUTBOX_NAME, TG_RELID, TG_NAME, arguments, fields),
          pg_current_xact_id()::text::bigint);
        setting := 'skein.changed_rows_' || (digest & 63)::text;
        seen := coalesce(current_setting(setting, true), '');
        IF strpos(seen, to_hex(digest)) > 0 THEN
          RETURN NULL;
        END IF;
        seen := set_config(setting, left(to_hex(digest) || ' ' || seen, 4096), true);
      END IF;
    END;
  END IF;

  <<patterns>>
  FOREACH pattern IN ARRAY coalesce(TG_ARGV, '{}') LOOP
    IF pattern !~ '^(?:[^{}]|[{][^{}]+[}])+$' THEN
      problems := problems || format('%L is not a topic; write it like ''project:{project_id}''', pattern);
      CONTINUE;
    END IF;
    parts := string_to_array(replace(pattern, '}', '{'), '{');
    old_topic := parts[1];
    new_topic := parts[1];
    FOR i IN 2 .. cardinality(parts) BY 2 LOOP
      IF TG_LEVEL = 'STATEMENT' THEN
        problems := problems || format('%L needs a row; create the trigger FOR EACH ROW', pattern);
        CONTINUE patterns;
      END IF;
      -- The snapshot of a long transaction can show a column that is gone, so the last condition has no snapshot.
      SELECT typoutput INTO printer FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
      WHERE attrelid = TG_RELID AND attname = parts[i]::name AND attnum > 0
        AND (pg_identify_object_as_address('pg_class'::regclass, attrelid, attnum)).object_names[3] = attname;
      IF NOT FOUND THEN
        problems := problems || format('%L needs the column %I, which the table lacks; correct the trigger',
          pattern, parts[i]);
        CONTINUE patterns;
      END IF;

      -- Unlike a cast, concat runs no function that the table's owner could have written.
      value := 'CASE WHEN (%1$s).%2$I IS NOT NULL THEN ' || CASE printer
        WHEN 'boolout'::regproc THEN 'CASE concat((%1$s).%2$I) WHEN ''t'' THEN ''true'' ELSE ''false'' END'
        WHEN 'bpcharout'::regproc THEN 'rtrim(concat((%1$s).%2$I))'
        ELSE 'concat((%1$s).%2$I)' END || ' END';
      EXECUTE 'SELECT ' || format(CASE TG_OP WHEN 'INSERT' THEN 'NULL' ELSE value END, '$1', parts[i]::name)
        || ', ' || format(CASE TG_OP WHEN 'DELETE' THEN 'NULL' ELSE value END, '$2', parts[i]::name)
        INTO old_value, new_value USING OLD, NEW;
      old_topic := old_topic || old_value || parts[i + 1];
      new_topic := new_topic || new_value || parts[i + 1];
    END LOOP;

    FOREACH item IN ARRAY array_remove(ARRAY[nullif(old_topic, new_topic), new_topic], NULL) LOOP
      size := octet_length(item);
      IF getdatabaseencoding() <> 'UTF8' THEN
        BEGIN
          size := octet_length(convert_to(item, 'UTF8'));
        EXCEPTION WHEN data_exception THEN
          size := 0;
        END;
      END IF;
      IF size BETWEEN 1 AND 1024 AND item <> 'phoenix' THEN
        topics := topics || item;
      ELSE
        problems := problems || format('%L gives an invalid topic; a topic has 1 to 1024 bytes of UTF-8, '
          'and is not phoenix', pattern);
      END IF;
    END LOOP;
  END LOOP;
  IF has_table_privilege(to_regclass(OUTBOX_NAME), 'INSERT') IS NOT TRUE THEN
    topics := '{}';
    problems := problems || format('the table %s is gone, or %I may not insert into it; run skein outbox migrate',
      OUTBOX_NAME, current_user);
  END IF;

  -- A transaction publishes each topic once, and warns of each problem once. It remembers their digests in 64 local
  -- settings, which roll back together with the messages. A full setting forgets its oldest digest. Searching the
  -- outbox instead would make serializable transactions conflict.
  WHILE step < cardinality(topics) + cardinality(problems) LOOP
    step := step + 1;
    item := coalesce(topics[step], format('the trigger %I on %I.%I skips a message: %s',
      TG_NAME, TG_TABLE_SCHEMA, TG_TABLE_NAME, problems[step - cardinality(topics)]));
    digest := hashtextextended(OUTBOX_NAME || item, pg_current_xact_id()::text::bigint);
    setting := 'skein.changed_' || (digest & 63)::text;
    seen := coalesce(current_setting(setting, true), '');
    CONTINUE WHEN strpos(seen, to_hex(digest)) > 0;
    seen := set_config(setting, left(to_hex(digest) || ' ' || seen, 4096), true);
    IF step > cardinality(topics) THEN
      RAISE WARNING 'skein.changed: %', item;
    ELSIF NOT row_security_active(OUTBOX_NAME) THEN
      INSERT INTO OUTBOX_TABLE (topic, event) VALUES (item, 'changed');
    ELSE
      BEGIN -- A policy can raise any error. Catching it costs a subtransaction, which the usual insert avoids.
        INSERT INTO OUTBOX_TABLE (topic, event) VALUES (item, 'changed');
      EXCEPTION WHEN others THEN
        problems := problems || format('row-level security rejects it (%s); run ALTER TABLE %s NO FORCE ROW LEVEL '
          'SECURITY', SQLERRM, OUTBOX_NAME);
      END;
    END IF;
  END LOOP;

  -- A BEFORE trigger that returns NULL would cancel the write.
  IF TG_OP = 'DELETE' THEN
    RETURN OLD;
  END IF;
  RETURN NEW;
END
$source$;
  outbox text;
  rival text;
  home name;
  owner regrole;
  signature text;
  installed record;
  role text;
BEGIN
  PERFORM pg_advisory_xact_lock(1936420709, 0); -- Each replica of an application may migrate at its start.
  SELECT format('%I.skein_outbox', nspname), nspname, relowner INTO STRICT outbox, home, owner
  FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace WHERE pg_class.oid = 'skein_outbox'::regclass;
  source := replace(source, 'OUTBOX_TABLE', outbox);
  source := replace(source, 'OUTBOX_NAME', quote_literal(outbox));

  -- The function belongs in the schema of its table, but not in public: after a restore without privileges, every
  -- role could attach it there. One that is there already stays, because the application's migrations name it.
  IF home = 'public' AND NOT EXISTS (SELECT FROM pg_proc WHERE pronamespace = to_regnamespace('public')
    AND proname = 'changed' AND proowner = owner AND strpos(prosrc, '-- Installed by skein outbox') > 0) THEN
    home := 'skein';
  END IF;
  signature := format('%I.changed()', home);
  IF to_regnamespace(quote_ident(home)) IS NULL THEN
    IF to_regrole('skein') IS NOT NULL THEN
      RAISE WARNING 'the trigger function is not installed, because a new schema skein would receive the new tables '
        'of the role skein; set the search_path of that role to public, create the schema, and run this again';
      RETURN;
    END IF;
    EXECUTE format('CREATE SCHEMA skein AUTHORIZATION %s', owner);
  END IF;

  SELECT p.oid, prosrc, proowner INTO installed FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
  WHERE nspname = home AND proname = 'changed' AND pronargs = 0;
  IF strpos(installed.prosrc, '-- Installed by skein outbox') = 0 THEN
    RAISE WARNING 'the trigger function is not installed, because another function is named %; rename that one',
      signature;
    RETURN;
  END IF;

  -- The outboxes in public and in skein compete for one function. It stays with the first, which has the reader.
  SELECT name INTO rival FROM pg_tables, format('%I.skein_outbox', schemaname) name
  WHERE home = 'skein' AND schemaname IN ('public', 'skein') AND tablename = 'skein_outbox' AND name <> outbox;
  IF strpos(installed.prosrc, quote_literal(rival)) > 0 THEN
    RAISE WARNING '% keeps publishing to %, not to %; drop the table that no reader reads, and run this again',
      signature, rival, outbox;
    RETURN;
  ELSIF rival IS NOT NULL THEN
    RAISE WARNING '% publishes to %, not to %; drop the table that no reader reads, and run this again',
      signature, outbox, rival;
  END IF;

  IF installed.prosrc IS DISTINCT FROM source OR installed.proowner <> owner THEN
    EXECUTE format('CREATE OR REPLACE FUNCTION %s RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER '
      'SET search_path = pg_catalog, pg_temp SET datestyle = ISO SET plan_cache_mode = force_generic_plan AS %L',
      signature, source);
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
  RAISE WARNING 'cannot install the trigger function %: %; run this as %, who needs CREATE on the schema %, '
    'or on the database if that schema is missing', signature, SQLERRM, owner, home;
END
$install$;
