package bench

import (
	"database/sql"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/journal/sqlstore"
)

// A shift has 500 records of each of 20 Units.
const (
	shiftRecords = 10_000
	shiftUnits   = 20
	shiftLength  = 8 * time.Hour
)

var journalShifts = flag.Int("journal-shifts", 500, "shifts of 10,000 records in the large journal")

// BenchmarkJournalPage reads pages of the last shift from SQLite. It needs 2 GiB of temporary space.
//
// Req: R-04
func BenchmarkJournalPage(b *testing.B) {
	since := time.Now().Add(-shiftLength).Truncate(time.Second)
	small := journalOf(b, since, 1)
	large := journalOf(b, since, *journalShifts)
	for _, row := range []struct {
		what  string
		query journal.Query
	}{
		{"a page of one Unit's shift, journal of 5 million records", journal.Query{
			Since: since, Conditions: []journal.Condition{{Field: v1alpha1.RecordUnitField, Value: "line7"}},
		}},
		{"a page of one run in that journal", journal.Query{
			Conditions: []journal.Condition{{Field: v1alpha1.RecordRunField, Value: "batch-7"}},
		}},
		{"a page of a shift of all Units in that journal", journal.Query{Since: since, Before: since.Add(shiftLength)}},
	} {
		row.query.Namespace = "plant"
		row.query.NamespaceUID = "plant"
		var ours, theirs []float64
		for range 101 {
			ours = append(ours, pageMilliseconds(b, large, row.query))
			theirs = append(theirs, pageMilliseconds(b, small, row.query))
		}
		slices.Sort(ours)
		slices.Sort(theirs)
		peerRow(b, row.what, ours[len(ours)/2], "ms", "with 10,000", theirs[len(theirs)/2], atMost(2))
	}
}

func pageMilliseconds(b *testing.B, store *sqlstore.Store, query journal.Query) float64 {
	began := time.Now()
	page, err := store.List(b.Context(), query)
	elapsed := time.Since(began)
	require.NoError(b, err)
	require.Len(b, page.Entries, journal.DefaultLimit)
	return elapsed.Seconds() * 1000
}

// journalOf returns a journal whose last shift begins at a time.
func journalOf(b *testing.B, since time.Time, shifts int) *sqlstore.Store {
	options := sqlstore.Options{File: filepath.Join(b.TempDir(), "journal.db")}
	store, err := sqlstore.Open(options)
	require.NoError(b, err)
	batch := journal.Batch{Now: time.Now()}
	for i := range shiftRecords {
		unit := fmt.Sprint("line", i%shiftUnits)
		batch.Entries = append(batch.Entries, journal.Entry{NamespaceUID: "plant", JournalRecord: &v1alpha1.JournalRecord{
			ObjectMeta: metav1.ObjectMeta{Namespace: "plant", UID: uuid.NewUUID()},
			OccurredAt: metav1.NewMicroTime(since.Add(shiftLength / shiftRecords * time.Duration(i))),
			Type:       v1alpha1.RecordWrite, Object: &v1alpha1.RecordObject{Kind: "Unit", Name: unit, UID: uuid.NewUUID()},
			Unit: unit, RunID: fmt.Sprint("batch-", i%shiftUnits), Actor: "operator@example.com", Outcome: "Done",
			Changes: []v1alpha1.RecordChange{{Field: "tank/setpoint", From: "60", To: "65"}},
		}})
	}
	_, err = store.Append(b.Context(), batch)
	require.NoError(b, err)
	require.NoError(b, store.Close())

	addEarlierShifts(b, options.File, shifts-1)
	file, err := os.Stat(options.File)
	require.NoError(b, err)
	report(b, float64(file.Size())/float64(shifts*shiftRecords), "B/record", "")
	store, err = sqlstore.Open(options)
	require.NoError(b, err)
	b.Cleanup(func() { _ = store.Close() })
	return store
}

// addEarlierShifts copies the only shift to lower numbers and earlier times. That is much faster than Append.
func addEarlierShifts(b *testing.B, file string, shifts int) {
	db, err := sql.Open("sqlite", file+"?_pragma=journal_mode(off)&_pragma=synchronous(off)")
	require.NoError(b, err)
	defer db.Close()
	db.SetMaxOpenConns(1)
	exec := func(statement string, args ...any) {
		_, err := db.ExecContext(b.Context(), statement, args...)
		require.NoError(b, err)
	}
	exec(`CREATE TEMP TABLE shift AS SELECT * FROM journal_records`)
	for age := shifts; age > 0; age-- {
		exec(`INSERT INTO journal_records SELECT number - $1, scope, CAST(number - $1 AS BLOB), recorded - $2, occurred - $2, ended,
			type, unit, run || '-' || $3, actor, kind, name, body FROM shift`, age*shiftRecords, int64(age)*shiftLength.Microseconds(), age)
	}
	exec(`REPLACE INTO journal_spans SELECT number / 1024, MIN(occurred), MAX(occurred) FROM journal_records GROUP BY 1`)
	exec(`PRAGMA journal_mode = wal`)
}
