package stores

import (
	"database/sql"
	"testing"

	_ "github.com/mattn/go-sqlite3"
	ncruces "github.com/ncruces/go-sqlite3"
	_ "modernc.org/sqlite"
)

func TestSQLite(t *testing.T) {
	for author, driver := range map[string]string{"mattn": "sqlite3", "modernc": "sqlite"} {
		t.Run(author, func(t *testing.T) {
			testSQLite(t, func(source string) func(string) error {
				db := open(t, driver, source)
				return func(statement string) error { return db.try(statement) }
			})
			testLockedTable(t, open(t, driver, t.TempDir()+"/chat.db").DB)
		})
	}

	// Its driver for database/sql has the same name as mattn's, and passes these errors on.
	t.Run("ncruces", func(t *testing.T) {
		testSQLite(t, func(source string) func(string) error {
			conn, err := ncruces.Open(source)
			if err != nil {
				return func(string) error { return err }
			}
			t.Cleanup(func() { conn.Close() })
			return conn.Exec
		})
	})
}

func testSQLite(t *testing.T, connect func(source string) (run func(statement string) error)) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	source := "file:" + t.TempDir() + "/chat.db"
	db := connect(source)
	must(db("PRAGMA journal_mode = WAL; PRAGMA busy_timeout = 0"))
	must(db("CREATE TABLE m (id int PRIMARY KEY, text); INSERT INTO m VALUES (1, '')"))

	const insert = "INSERT INTO m VALUES (random(), '')"
	expect(t, fails, "a duplicate key", db("INSERT INTO m VALUES (1, '')"))
	expect(t, fails, "an oversized value", db("INSERT INTO m VALUES (2, zeroblob(2000000000))"))
	expect(t, fails, "a missing table with a misleading name", db(`DELETE FROM "database is locked"`))

	other := connect(source)
	must(other("BEGIN IMMEDIATE"))
	expect(t, retries, "another writer", db(insert))
	must(other(insert + "; COMMIT"))

	must(db("BEGIN; SELECT count(*) FROM m"))
	must(other(insert))
	expect(t, retries, "an outdated snapshot", db(insert))
	must(db("ROLLBACK"))

	must(db("PRAGMA max_page_count = 1"))
	expect(t, retries, "a full database", db("INSERT INTO m VALUES (2, zeroblob(100000))"))
	expect(t, retries, "a read-only database", connect(source+"?mode=ro")(insert))
	expect(t, retries, "a missing volume", connect("file:"+t.TempDir()+"/missing/chat.db")(insert))
}

func testLockedTable(t *testing.T, db *sql.DB) {
	session{db}.must(t, "CREATE TABLE m (id); INSERT INTO m VALUES (1), (2)")
	tx, err := db.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback()

	rows, err := tx.Query("SELECT id FROM m")
	if err != nil || !rows.Next() {
		t.Fatalf("got no row: %v", err)
	}
	defer rows.Close()

	_, err = tx.Exec("DROP TABLE m")
	expect(t, retriesAtFirst, "a query that was left open", err)

	inserted, err := tx.Query("INSERT INTO m VALUES (3), (4) RETURNING id")
	if err != nil || !inserted.Next() {
		t.Fatalf("got no row: %v", err)
	}
	defer inserted.Close()

	_, err = tx.Exec("COMMIT")
	expect(t, fails, "a write that was left open", err)
}
