package outbox

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// releasedFingerprints has the [fingerprint] of each text of the trigger function that databases store. The first is
// revision 1, and the last is that of [changedSource].
const releasedFingerprints = "e27bcb73fe4fa7b611132a3e7f9999f24c736dbdadc50e2c7c39f7a27150726b" +
	" c272562213b3028d09ae906806cf26e7c187ba8e8d70df5875d7cc0616da9bf6" + // 0.11.0
	" 4e996787de020fb8efea4a0eca2ce3d94423794d3d51cfc34f0b545b0567cce0" // 0.12.0

// knexFingerprint is that of revision 2 as the migration tool Knex installs it. Knex takes the question marks in that
// text for parameters, and replaces them.
const knexFingerprint = "943bf71afbabcb388b16984c2a8407c2c98d78f41a508886b2868a768531c9e6"

// ownFunctionSQL tests whether a row of pg_proc is Skein's trigger function, which a migration may replace. That is so
// if its source has the SQL comment "Installed by skein outbox", with which [changedSource] begins. Some dumps drop
// that comment, but so do people who want to keep their edits. So a function without it counts only if its
// [fingerprint], which this SQL computes too, is one of those above.
const ownFunctionSQL = `(strpos(prosrc, 'Installed by skein outbox') > 0 OR EXISTS (
    SELECT FROM substring(prosrc FROM 'INSERT INTO ([^(]+[.]skein_outbox) [(]topic') target,
      replace(replace(prosrc, quote_literal(target), 'OUTBOX_NAME'), target, 'OUTBOX_TABLE') neutral,
      regexp_replace(regexp_replace(neutral, '[-]-.*', '', 'gn'), '[^!-~]+', '', 'g') code
    WHERE strpos('` + releasedFingerprints + " " + knexFingerprint + `',
      encode(sha256(convert_to(code, getdatabaseencoding())), 'hex')) > 0))`

var revisions = strings.Fields(releasedFingerprints) //nolint:gochecknoglobals // a constant

var (
	revisionLabel = regexp.MustCompile(`<<revision_(\d+)>>`)
	// outboxName and outboxTable find the values that [changedSQL] has written into the function.
	outboxName  = regexp.MustCompile(`to_regclass\((E?'(?:[^']|'')+')\)`)
	outboxTable = regexp.MustCompile(`INSERT INTO (.+?\.skein_outbox) \(topic`)
	// layout is what dumps, editors and migration tools change without harm.
	layout = regexp.MustCompile(`--.*|\s+`)
)

// isAltered reports whether source differs from every released trigger function. It cannot judge that of a later
// release, which a reader meets during an upgrade or after a rollback.
func isAltered(source string) bool {
	return revisionOf(source) <= len(revisions) && !slices.Contains(revisions, fingerprint(source))
}

// revisionOf returns the number in the PL/pgSQL label of source, such as <<revision_3>>. It returns 0 for the first two
// revisions, which have no label.
func revisionOf(source string) int {
	label := revisionLabel.FindStringSubmatch(source)
	if label == nil {
		return 0
	}

	revision, _ := strconv.Atoi(label[1]) // an overflow gives the largest number
	return revision
}

// fingerprint identifies the code of a trigger function, whatever its layout and the schema of its outbox are.
func fingerprint(source string) string {
	name := outboxName.FindStringSubmatch(source)
	table := outboxTable.FindStringSubmatch(source)
	if name != nil && table != nil {
		source = strings.NewReplacer(name[1], "OUTBOX_NAME", table[1], "OUTBOX_TABLE").Replace(source)
	}

	sum := sha256.Sum256([]byte(layout.ReplaceAllString(source, "")))
	return hex.EncodeToString(sum[:])
}
