package outbox

// changedSource is the body of the trigger function. It reads the columns of its topics with dynamic SQL. A
// conversion of the row to JSON would be faster, but fails for some values, and runs the casts of the table's owner
// with the rights of the definer.
//
// The function has three steps. It returns early for a row that changes nothing or repeats an earlier one. It fills in
// each pattern with the old and the new row, and collects the topics and the problems. Then it inserts a message for
// each topic, and raises a warning for each problem.
//
// For example, changed('project:{project_id}') splits its pattern into the parts "project:", "project_id" and "". An
// update of project_id from 7 to 8 then inserts the event "changed" for the topics project:7 and project:8.
//
// A NULL value makes the whole topic NULL, and such a topic is dropped without a warning. That covers a column that is
// NULL, as well as the old row of an insert and the new row of a delete.
//
// The last loop runs through the topics and then the problems. It tests their number in each step, because an insert
// that row-level security rejects adds a problem while the loop runs.
//
// Databases store this text, so a change needs a new number in the label <<revision_N>>, and a new entry in
// [releasedFingerprints]. The comment "Installed by skein outbox" is indented because some dumps drop lines that begin
// with a comment. [changedSQL] fills in OUTBOX_TABLE and OUTBOX_NAME.
const changedSource = `
  -- Installed by skein outbox migrate, which replaces any edit.
<<revision_3>>
DECLARE
  topics text[] := '{}';
  problems text[] := '{}';
  pattern text;
  parts text[]; -- Fixed texts alternate with the names of columns.
  printer regproc;
  generation "char";
  field text;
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
` + repeatedRowSQL + `
  <<patterns>>
  FOREACH pattern IN ARRAY coalesce(TG_ARGV, '{}') LOOP
    IF pattern !~ '^([^{}]|[{][^{}]+[}])+$' THEN
      problems := problems || concat(quote_literal(pattern), ' is not a topic; write it like ''project:{project_id}''');
      CONTINUE;
    END IF;
    parts := string_to_array(replace(pattern, '}', '{'), '{');
    old_topic := parts[1];
    new_topic := parts[1];
    FOR i IN 2 .. cardinality(parts) BY 2 LOOP
      IF TG_LEVEL = 'STATEMENT' THEN
        problems := problems || concat(quote_literal(pattern), ' needs a row; create the trigger FOR EACH ROW');
        CONTINUE patterns;
      END IF;
      -- The snapshot of a long transaction can show a column that is gone, so the last condition has no snapshot.
      SELECT typoutput, attgenerated, quote_ident(attname) INTO printer, generation, field
      FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
      WHERE attrelid = TG_RELID AND attname = CAST(parts[i] AS name) AND attnum > 0
        AND (pg_identify_object_as_address(regclass 'pg_class', attrelid, attnum)).object_names[3] = attname;
      IF NOT FOUND THEN
        problems := problems || concat(quote_literal(pattern), ' needs the column ', quote_ident(parts[i]),
          ', which the table lacks; correct the trigger');
        CONTINUE patterns;
      ELSIF generation = 'v' THEN
        problems := problems || concat(quote_literal(pattern), ' needs the virtual column ', field,
          ', which no trigger can read; use a STORED column');
        CONTINUE patterns;
      ELSIF generation = 's' AND TG_WHEN = 'BEFORE' AND TG_OP = 'INSERT' THEN
        problems := problems || concat(quote_literal(pattern), ' needs the generated column ', field,
          ', which has no value yet; use an AFTER trigger');
        CONTINUE patterns;
      END IF;

      -- Unlike a cast, concat runs no function that the owner of the table could have written.
      value := 'CASE WHEN FIELD IS NOT NULL THEN ' || CASE printer
        WHEN regproc 'boolout' THEN 'CASE concat(FIELD) WHEN ''t'' THEN ''true'' ELSE ''false'' END'
        WHEN regproc 'bpcharout' THEN 'rtrim(concat(FIELD))'
        ELSE 'concat(FIELD)' END || ' END';
      -- Each parameter is written in two parts, so that no migration tool takes it for one of its own.
      EXECUTE 'SELECT ' || replace(CASE TG_OP WHEN 'INSERT' THEN 'NULL' ELSE value END, 'FIELD', '($' || '1).' || field)
        || ', ' || replace(CASE TG_OP WHEN 'DELETE' THEN 'NULL' ELSE value END, 'FIELD', '($' || '2).' || field)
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
        problems := problems || concat(quote_literal(pattern),
          ' gives an invalid topic; a topic has 1 to 1024 bytes of UTF-8, and is not phoenix');
      END IF;
    END LOOP;
  END LOOP;
  IF has_table_privilege(to_regclass(OUTBOX_NAME), 'INSERT') IS NOT TRUE THEN
    topics := '{}';
    problems := problems || concat('the table ', OUTBOX_NAME, ' is gone, or ', quote_ident(current_user),
      ' may not insert into it; run skein outbox migrate');
  END IF;

  -- A transaction publishes each topic once, and warns of each problem once. It remembers their digests in 64 local
  -- settings, which roll back together with the messages. A full setting forgets its oldest digest. Searching the
  -- outbox instead would make serializable transactions conflict.
  WHILE step < cardinality(topics) + cardinality(problems) LOOP
    step := step + 1;
    item := coalesce(topics[step], concat('the trigger ', quote_ident(TG_NAME), ' on ', quote_ident(TG_TABLE_SCHEMA),
      '.', quote_ident(TG_TABLE_NAME), ' skips a message: ', problems[step - cardinality(topics)]));
    digest := hashtextextended(OUTBOX_NAME || item, CAST(CAST(pg_current_xact_id() AS text) AS bigint));
    setting := 'skein.changed_' || CAST(digest & 63 AS text);
    seen := coalesce(current_setting(setting, true), '');
    CONTINUE WHEN strpos(seen, to_hex(digest)) > 0;
    seen := set_config(setting, left(to_hex(digest) || ' ' || seen, 4096), true);
    IF step > cardinality(topics) THEN
      RAISE WARNING USING MESSAGE = 'skein.changed: ' || item;
    ELSIF NOT row_security_active(OUTBOX_NAME) THEN
      INSERT INTO OUTBOX_TABLE (topic, event) VALUES (item, 'changed');
    ELSE
      BEGIN -- A policy can raise any error. Catching it costs a subtransaction, which the usual insert avoids.
        INSERT INTO OUTBOX_TABLE (topic, event) VALUES (item, 'changed');
      EXCEPTION WHEN others THEN
        problems := problems || concat('row-level security rejects it (', SQLERRM, '); run ALTER TABLE ', OUTBOX_NAME,
          ' NO FORCE ROW LEVEL SECURITY');
      END;
    END IF;
  END LOOP;

  -- A BEFORE trigger that returns NULL would cancel the write.
  IF TG_OP = 'DELETE' THEN
    RETURN OLD;
  END IF;
  RETURN NEW;
END
`

// repeatedRowSQL is the part of [changedSource] that makes imports cheap. It returns early if the transaction has
// already handled a row with the same values in its placeholders. It finds them in the row's text, such as
// (7,ada,"Draw a logo"), which needs no dynamic SQL and runs no cast. It builds no topic, and leaves every doubtful
// row to the rest of the function.
//
// It joins all patterns with '{}' and splits the result at '{', so that the name of each placeholder begins a piece
// and ends at its '}'. The separator is a placeholder without a name, which matches no column.
//
// It borrows the variables item, digest, setting and seen from [changedSource], which assigns each of them again before
// it reads it. In both, seen also takes the unused result of set_config.
const repeatedRowSQL = `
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
      old_fields text[] := string_to_array(regexp_replace(concat(OLD), '("[^"]*")+', '"', 'g'), ',');
      new_fields text[] := string_to_array(regexp_replace(concat(NEW), '("[^"]*")+', '"', 'g'), ',');
      arguments text := array_to_string(TG_ARGV, '{}');
      place integer;
      fields text := '';
    BEGIN
      FOREACH item IN ARRAY string_to_array(arguments, '{') LOOP
        place := array_position(columns, CAST(split_part(item, '}', 1) AS name));
        fields := concat(fields, ',', old_fields[place], ',', new_fields[place]);
      END LOOP;
      IF strpos(fields, '"') = 0 THEN
        digest := hashtextextended(concat(OUTBOX_NAME, TG_RELID, TG_NAME, arguments, fields),
          CAST(CAST(pg_current_xact_id() AS text) AS bigint));
        setting := 'skein.changed_rows_' || CAST(digest & 63 AS text);
        seen := coalesce(current_setting(setting, true), '');
        IF strpos(seen, to_hex(digest)) > 0 THEN
          RETURN NULL;
        END IF;
        seen := set_config(setting, left(to_hex(digest) || ' ' || seen, 4096), true);
      END IF;
    END;
  END IF;
`
