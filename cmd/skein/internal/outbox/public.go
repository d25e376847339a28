package outbox

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"
)

// publicRolesSQL checks the roles as which Supabase, Neon and the tutorial of PostgREST run the
// requests of browsers, and PUBLIC. That one counts only if it can write, because its members need a
// login. Row security without a policy for a role locks that role out.
const publicRolesSQL = `
SELECT ARRAY(
  SELECT r.name::text FROM pg_class t, (
    SELECT rolname, oid, rolbypassrls, 'SELECT, INSERT, UPDATE' FROM pg_roles WHERE rolname IN ('anon', 'anonymous', 'authenticated', 'web_anon')
    UNION ALL SELECT 'public', NULL, false, 'INSERT, UPDATE'
  ) r(name, id, exempt, rights)
  WHERE t.oid = 'skein_outbox'::regclass AND has_schema_privilege(r.name, t.relnamespace, 'USAGE')
    AND (has_any_column_privilege(r.name, t.oid, r.rights) OR has_table_privilege(r.name, t.oid, 'DELETE'))
    AND (NOT t.relrowsecurity OR r.exempt OR EXISTS (
      SELECT FROM pg_policy, unnest(polroles) target
      WHERE polrelid = t.oid AND polpermissive AND CASE target WHEN 0 THEN true ELSE pg_has_role(r.id, target, 'USAGE') END))
  ORDER BY 1)`

// publicRoles returns the roles through which strangers can use the table.
func publicRoles(ctx context.Context, tx pgx.Tx) (roles []string, err error) {
	err = tx.QueryRow(ctx, publicRolesSQL).Scan(&roles)
	return roles, err
}

// revocation returns the remedy for public roles.
func revocation(roles []string) string {
	return "run REVOKE ALL ON skein_outbox FROM " + strings.Join(roles, ", ")
}
