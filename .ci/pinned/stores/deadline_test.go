package stores

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	gormpostgres "gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/skein-mesh/skein/tests/process"
)

// A transaction calls expire, which ends ctx as a deadline of the handler would, and returns its next error.
type transaction func(ctx context.Context, t *testing.T, db *sql.DB, expire func()) error

func begin(ctx context.Context, t *testing.T, db *sql.DB) *sql.Tx {
	tx, err := db.BeginTx(ctx, nil)
	check(t, err)
	return tx
}

var transactions = map[string]transaction{
	"a commit": func(ctx context.Context, t *testing.T, db *sql.DB, expire func()) error {
		tx := begin(ctx, t, db)
		expire()
		return errors.Join(tx.Commit(), tx.Rollback())
	},
	"a statement without the context": func(ctx context.Context, t *testing.T, db *sql.DB, expire func()) error {
		tx := begin(ctx, t, db)
		expire()
		return errorOf(tx.Exec("SELECT 1"))
	},
	"a prepared statement": func(ctx context.Context, t *testing.T, db *sql.DB, expire func()) error {
		statement, err := begin(ctx, t, db).Prepare("SELECT 1")
		check(t, err)
		expire()
		return errorOf(statement.Exec())
	},
	"open rows": func(ctx context.Context, t *testing.T, db *sql.DB, expire func()) error {
		rows, err := begin(ctx, t, db).Query("SELECT 1")
		check(t, err)
		rows.Next()
		expire()
		return rows.Scan(new(int))
	},
	"sqlx": func(ctx context.Context, t *testing.T, db *sql.DB, expire func()) error {
		tx := sqlx.NewDb(db, "").MustBeginTx(ctx, nil)
		expire()
		return tx.Get(new(int), "SELECT 1")
	},
	"Bun": func(ctx context.Context, _ *testing.T, db *sql.DB, expire func()) error {
		return bun.NewDB(db, pgdialect.New()).RunInTx(ctx, nil, func(context.Context, bun.Tx) error {
			expire()
			return nil
		})
	},
	"GORM": func(ctx context.Context, t *testing.T, db *sql.DB, expire func()) error {
		return openGORM(t, db).WithContext(ctx).Transaction(func(*gorm.DB) error {
			expire()
			return nil
		})
	},
	"a hook of GORM": func(ctx context.Context, t *testing.T, db *sql.DB, expire func()) error {
		orm := openGORM(t, db)
		check(t, orm.Callback().Create().Before("gorm:create").Register("slow", func(*gorm.DB) { expire() }))
		return orm.WithContext(ctx).Table("m").Create(map[string]any{"id": 7}).Error
	},
}

func errorOf(_ sql.Result, err error) error { return err }

// openGORM returns the same dialect for each database, because no statement of it is run.
func openGORM(t *testing.T, db *sql.DB) *gorm.DB {
	orm, err := gorm.Open(gormpostgres.New(gormpostgres.Config{Conn: db}), &gorm.Config{Logger: logger.Discard})
	check(t, err)
	return orm
}

func TestDeadlineEndsATransaction(t *testing.T) {
	mariaDB, _ := startMariaDB(t)
	sources := map[string]string{"mysql": mariaDB, "sqlite3": t.TempDir() + "/a.db", "sqlite": t.TempDir() + "/b.db"}
	server := startPostgres(t)
	for _, driver := range postgresDrivers {
		sources[driver] = server.source()
	}

	for driver, source := range sources {
		db := open(t, driver, source).DB
		for name, run := range transactions {
			ctx, cancel := context.WithCancel(t.Context())
			err := run(ctx, t, db, func() {
				cancel()
				process.Eventually(t, process.Patience, "the rollback has ended", func() bool { return db.Stats().InUse == 0 })
			})
			expectRetry(t, name+" after a deadline with "+driver, err)
		}
	}
}

func TestDeadlineEndsAStatement(t *testing.T) {
	server := startPostgres(t)
	for _, driver := range postgresDrivers {
		conn, err := open(t, driver, server.source()).Conn(t.Context())
		check(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		expect(t, retries, "a slow statement with "+driver, errorOf(conn.ExecContext(ctx, "SELECT pg_sleep(60)")))
		cancel()

		// A driver may give up such a connection.
		for range 2 {
			if err := errorOf(conn.ExecContext(t.Context(), "SELECT 1")); err != nil {
				expectRetry(t, "the next statement with "+driver, err)
			}
		}
		conn.Close()
	}
}
