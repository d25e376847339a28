package outbox

import (
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// changedSQL installs the trigger function for the table skein_outbox in the search path. It locks no table, and
// writes nothing if the function is current. Readers do not need the function, so a role that may not install it
// gets only a warning.
const changedSQL = `-- The trigger function skein.changed('project:{project_id}', ...) publishes the event "changed".
DO $install$
DECLARE
  source text := $source$` + changedSource + `$source$;
  outbox text;
  rival text;
  home name;
  owner regrole;
  signature text;
  installed record;
  role text;
BEGIN
  PERFORM pg_advisory_xact_lock(1936420709, 0); -- Each replica of an application may migrate at its start.
  SELECT quote_ident(nspname) || '.skein_outbox', nspname, relowner INTO STRICT outbox, home, owner
  FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace WHERE pg_class.oid = regclass 'skein_outbox';
  source := replace(source, 'OUTBOX_TABLE', outbox);
  source := replace(source, 'OUTBOX_NAME', quote_literal(outbox));

  -- The function belongs in the schema of its table, but not in public: after a restore without privileges, every
  -- role could attach it there. One that is there already stays, because existing migrations name it.
  IF home = 'public' AND NOT EXISTS (SELECT FROM pg_proc WHERE pronamespace = to_regnamespace('public')
    AND proname = 'changed' AND proowner = owner AND ` + ownFunctionSQL + `) THEN
    home := 'skein';
  END IF;
  signature := quote_ident(home) || '.changed()';
  IF to_regnamespace(quote_ident(home)) IS NULL THEN
    IF to_regrole('skein') IS NOT NULL THEN
      RAISE WARNING USING MESSAGE = concat('the trigger function is not installed, because a new schema skein would ',
        'receive the new tables of the role skein; set the search_path of that role to public, create the schema, ',
        'and run this again');
      RETURN;
    END IF;
    EXECUTE concat('CREATE SCHEMA skein AUTHORIZATION ', owner);
  END IF;

  SELECT p.oid, prosrc, proowner, ` + ownFunctionSQL + ` AS is_own INTO installed
  FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
  WHERE nspname = home AND proname = 'changed' AND pronargs = 0;
  IF NOT installed.is_own THEN
    RAISE WARNING USING MESSAGE = concat('` + adoptedWarning + `',
      signature, '; rename that one');
    RETURN;
  END IF;

  -- The outboxes in public and in skein compete for one function. It stays with the first, which has the reader.
  SELECT name INTO rival FROM pg_tables, concat(quote_ident(schemaname), '.skein_outbox') name
  WHERE home = 'skein' AND schemaname IN ('public', 'skein') AND tablename = 'skein_outbox' AND name <> outbox;
  IF strpos(installed.prosrc, quote_literal(rival)) > 0 THEN
    RAISE WARNING USING MESSAGE = concat(signature, ' keeps publishing to ', rival, ', not to ', outbox,
      '; drop the table that no reader reads, and run this again');
    RETURN;
  ELSIF rival IS NOT NULL THEN
    RAISE WARNING USING MESSAGE = concat(signature, ' publishes to ', outbox, ', not to ', rival,
      '; drop the table that no reader reads, and run this again');
  END IF;

  IF installed.prosrc IS DISTINCT FROM source OR installed.proowner <> owner THEN
    EXECUTE concat('CREATE OR REPLACE FUNCTION ', signature, ' RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER ',
      'SET search_path = pg_catalog, pg_temp SET datestyle = ISO SET plan_cache_mode = force_generic_plan AS ',
      quote_literal(source));
    EXECUTE concat('ALTER FUNCTION ', signature, ' OWNER TO ', owner);
  END IF;

  -- Whoever may attach the function can publish to every topic. So default privileges do not count, and PUBLIC
  -- loses the right that a restore without privileges gives it.
  FOR role IN
    SELECT DISTINCT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(grantee)) END
    FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace, aclexplode(coalesce(proacl, acldefault('f', proowner)))
    WHERE nspname = home AND proname = 'changed' AND pronargs = 0
      AND grantee <> proowner AND (grantee = 0 OR installed.oid IS NULL)
  LOOP
    EXECUTE concat('REVOKE ALL ON FUNCTION ', signature, ' FROM ', role);
  END LOOP;
  RAISE NOTICE USING MESSAGE = '` + installedNotice + `' || signature;
EXCEPTION WHEN insufficient_privilege THEN
  RAISE WARNING USING MESSAGE = concat('cannot install the trigger function ', signature, ': ', SQLERRM,
    '; run this as ', owner, ', who needs CREATE on the schema ', home,
    ', or on the database if that schema is missing');
END
$install$;
`

// With these messages, [changedSQL] leaves the function as it should be. An application may have adopted it.
const (
	installedNotice = "the trigger function is "
	adoptedWarning  = "the trigger function is not installed, because another function is named "
)

// confirmsFunction reports whether a notice is one of these.
func confirmsFunction(notice *pgconn.Notice) bool {
	if notice.SeverityUnlocalized == "WARNING" {
		return strings.HasPrefix(notice.Message, adoptedWarning)
	}
	return strings.HasPrefix(notice.Message, installedNotice)
}
