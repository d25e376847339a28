-- The first form of skein.changed that databases have stored. It can be in public. Never edit this file.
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
BEGIN
  IF TG_WHEN = 'INSTEAD OF' THEN
    RAISE wrong_object_type USING MESSAGE = 'skein.changed cannot write the view ' || TG_TABLE_NAME
      || '; attach it to the tables of the view instead';
  ELSIF TG_OP = 'UPDATE' AND OLD *= NEW THEN -- This compares bytes, so it also works for types without equality.
    RETURN NEW;
  ELSIF TG_NARGS = 0 THEN
    problems := ARRAY['it names no topic; pass one, as in changed(''project:{project_id}'')'];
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
  FOR i IN 1 .. cardinality(topics) + cardinality(problems) LOOP
    item := coalesce(topics[i], format('the trigger %I on %I.%I skips a message: %s',
      TG_NAME, TG_TABLE_SCHEMA, TG_TABLE_NAME, problems[i - cardinality(topics)]));
    digest := hashtextextended(OUTBOX_NAME || item, pg_current_xact_id()::text::bigint);
    setting := 'skein.changed_' || (digest & 63)::text;
    seen := coalesce(current_setting(setting, true), '');
    CONTINUE WHEN strpos(seen, to_hex(digest)) > 0;
    seen := set_config(setting, left(to_hex(digest) || ' ' || seen, 4096), true);
    IF i <= cardinality(topics) THEN
      INSERT INTO OUTBOX_TABLE (topic, event) VALUES (item, 'changed');
    ELSE
      RAISE WARNING 'skein.changed: %', item;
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

  SELECT p.oid, prosrc, proowner INTO installed FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
  WHERE nspname = home AND proname = 'changed' AND pronargs = 0;
  IF strpos(installed.prosrc, '-- Installed by skein outbox') = 0 THEN
    RAISE WARNING 'the trigger function is not installed, because another function is named %; rename that one',
      signature;
    RETURN;
  END IF;
  IF installed.prosrc IS DISTINCT FROM source OR installed.proowner <> owner THEN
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
