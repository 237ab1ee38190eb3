package sqlstore

import (
	"bytes"
	"database/sql"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

func withFile(t *testing.T, maxBytes int64, test func(*fixture)) {
	options := newFile(t)
	options.MaxBytes = maxBytes
	synctest.Test(t, func(t *testing.T) { test(newFixture(t, options, Options{})) })
}

func (f *fixture) fileBytes() (sum int64) {
	files, _ := filepath.Glob(f.options.File + "*")
	for _, file := range files {
		info, err := os.Stat(file)
		require.NoError(f, err)
		sum += info.Size()
	}
	return sum
}

// flood appends and trims as the journal does, and returns the largest size of the files.
func (f *fixture) flood(bytes int) (peak int64) {
	for range bytes / (256 << 10) {
		f.append(newEntries(16, "north", strings.Repeat("x", 16<<10))...)
		peak = max(peak, f.fileBytes())
		f.trim()
	}
	return peak
}

// openrun#100
//
// Req: R-04
//
//test:extended
func TestFilesStayBoundedBesideStalledExport(t *testing.T) {
	withFile(t, MinBytes, func(f *fixture) {
		f.flood(1 << 20)
		reader, writer := io.Pipe()
		defer reader.Close()
		go func() { _ = f.store.Dump(f.Context(), writer) }()
		// The dump goes on until it has more to write than these bytes.
		_, err := io.ReadFull(reader, make([]byte, 20))
		require.NoError(f, err)
		assert.LessOrEqual(f, f.flood(2*MinBytes), int64(MinBytes))
	})
}

func TestExternalReaderCannotFillTheDisk(t *testing.T) {
	withFile(t, DefaultMaxBytes, func(f *fixture) {
		f.append()
		db, err := sql.Open("sqlite", f.options.File)
		require.NoError(f, err)
		defer db.Close()
		tx, err := db.Begin()
		require.NoError(f, err)
		_, err = readState(f.Context(), tx)
		require.NoError(f, err)
		for err == nil {
			batch := journal.Batch{Entries: newEntries(16, "north", strings.Repeat("x", 16<<10)), Now: time.Now()}
			_, err = f.store.Append(f.Context(), batch)
			require.Less(f, f.fileBytes(), int64(logBytes))
		}
		assert.ErrorContains(f, err, "keeps reading")
		require.NoError(f, tx.Rollback())
		f.append(newEntry("north", ""))
	})
}

// Req: R-04
func TestJournalLeavesReserveOfTheDisk(t *testing.T) {
	withFile(t, DefaultMaxBytes, func(f *fixture) {
		const available = 20 << 20
		f.options.SpareBytes = func() int64 { return available - f.fileBytes() }
		f.store = f.open(f.options)
		assert.LessOrEqual(f, f.flood(available+4<<20), int64(available))
		assert.NotEmpty(f, f.trimmed())
	})
}

// omni#2628
//
// Req: R-04
//
//test:extended
func TestRecordsArriveWhileLowerLimitIsApplied(t *testing.T) {
	withFile(t, DefaultMaxBytes, func(f *fixture) {
		f.flood(MinBytes + 4<<20)
		require.NoError(f, f.store.Close())
		f.options.MaxBytes = MinBytes
		f.store = f.open(f.options)
		p := f.start(healthy, journal.Options{Exclusive: true})
		p.record(newEntry("south", ""))
		time.Sleep(100 * time.Millisecond)
		assert.Len(f, f.list(in("south")), 1)
		assert.True(f, p.Health().Unfinished)
		time.Sleep(time.Minute)
		assert.LessOrEqual(f, f.fileBytes(), int64(MinBytes))
		assert.NotEmpty(f, f.list(in("north")))
	})
}

// Req: R-04
func TestLostFileIsReplacedAndRecorded(t *testing.T) {
	for name, lose := range map[string]func(file string) error{
		"deleted":     os.Remove,
		"overwritten": func(file string) error { return os.WriteFile(file, []byte(strings.Repeat("no database", 1000)), 0o600) },
		"cut":         func(file string) error { return os.Truncate(file, 3*pageBytes) },
	} {
		t.Run(name, func(t *testing.T) {
			withFile(t, DefaultMaxBytes, func(f *fixture) {
				p := f.start(healthy, journal.Options{})
				lost := p.record(newEntry("north", ""))[0]
				time.Sleep(time.Minute)
				cursor, err := p.Head(f.Context())
				require.NoError(f, err)
				require.NoError(f, p.stop())
				require.NoError(f, lose(f.options.File))

				p = f.start(healthy, journal.Options{})
				p.record(newEntry("north", ""))
				require.NoError(f, p.stop())
				stored := f.list(in("north"))
				require.Len(f, stored, 2)
				assert.Equal(f, v1alpha1.ActionLost, stored[0].Action)
				assert.True(f, covers(stored[0], lost.OccurredAt.Time))
				assert.True(f, f.lost())
				f.requireExpired(journal.Query{After: cursor})
				if name != "deleted" {
					assert.FileExists(f, f.options.File+damagedSuffix(1))
				}
			})
		})
	}
}

// Each damaged byte is harmless or is a loss. In a page of records, it costs at most the records of that page.
//
// Req: R-07
func TestDamagedByteCostsFewRecords(t *testing.T) {
	const tableLeaf = 0x0d
	withFile(t, DefaultMaxBytes, func(f *fixture) {
		random := rand.New(rand.NewPCG(5, 6))
		entries := newEntries(60, "north", strings.Repeat("x", 200))
		for i, entry := range entries {
			entry.Unit = fmt.Sprint("unit", i%2)
			entry.Actor = "ada"
			if i%20 == 0 {
				entry.Message = strings.Repeat("long", 1000+i*50)
			}
		}
		head := f.append(entries...)
		era := f.verify(head)
		query := in("north")
		query.Since = time.Now()
		query.Conditions = []journal.Condition{{Field: "unit", Value: "unit0"}, {Field: "actor", Value: "ada"}}
		all, selected := f.list(in("north")), f.list(query)
		require.NoError(f, f.store.Close())
		intact, err := os.ReadFile(f.options.File)
		require.NoError(f, err)
		time.Sleep(time.Minute)

		// The header, the type of the first page, and the names of columns have their own ways to fail.
		positions := []int{0, 16, 18, 19, 28, 44, 100, bytes.Index(intact, []byte("trimmed_head")), bytes.Index(intact, []byte("uid"))}
		positions = append(positions, bytes.Index(intact, []byte(entries[30].UID))/pageBytes*pageBytes)
		for len(positions) < testkit.Cases(30, 400) {
			if position := random.IntN(len(intact)); intact[position] != 0 || random.IntN(10) == 0 {
				positions = append(positions, position)
			}
		}
		for _, position := range positions {
			damaged := slices.Clone(intact)
			damaged[position] ^= byte(1 + random.IntN(255))
			options := Options{File: filepath.Join(f.TempDir(), "journal.db")}
			require.NoError(f, os.WriteFile(options.File, damaged, 0o600))
			f.store = f.open(options)
			if f.verify(head) == era {
				require.Equal(f, all, f.list(in("north")), "byte %d", position)
				require.Equal(f, selected, f.list(query), "byte %d", position)
			} else {
				require.True(f, f.lost(), "byte %d", position)
				saved := slices.DeleteFunc(f.list(in("north")), func(e journal.Entry) bool { return e.Type == v1alpha1.RecordGap })
				require.Subset(f, all, saved, "byte %d", position)
				if page := intact[position/pageBytes*pageBytes:][:pageBytes]; page[0] == tableLeaf && bytes.Contains(page, []byte("ada")) {
					require.Greater(f, len(saved), len(all)-15, "byte %d", position)
				}
				kept, err := os.ReadFile(options.File + damagedSuffix(1))
				if err == nil {
					require.Equal(f, damaged, kept, "byte %d", position)
				}
			}
			f.append(newEntry("south", ""))
			require.NoError(f, f.store.Close())
		}
	})
}

// damage changes a byte of a record.
func (f *fixture) damage(entry journal.Entry) {
	require.NoError(f, f.store.Close())
	content, err := os.ReadFile(f.options.File)
	require.NoError(f, err)
	content = bytes.ReplaceAll(content, []byte(entry.UID), []byte("!"+entry.UID[1:]))
	require.NoError(f, os.WriteFile(f.options.File, content, 0o600))
	f.store = f.open(f.options)
}

// Req: R-07
func TestSalvageKeepsDeletionsAndAdoptions(t *testing.T) {
	withFile(t, DefaultMaxBytes, func(f *fixture) {
		f.append(newEntries(200, "north", strings.Repeat("old", 100))...)
		time.Sleep(DefaultMaxAge + time.Second)
		entries := newEntries(20, "north", "")
		f.append(entries...)
		f.trim()
		require.NoError(f, f.store.Adopt(f.Context(), time.Now()))
		rebuilt := journal.Query{Namespace: "north", NamespaceUID: "rebuilt"}
		require.Equal(f, uids(entries), uids(f.list(rebuilt)))
		head := f.append()
		f.damage(entries[0])
		f.verify(head)
		assert.Equal(f, uids(slices.Concat(entries[1:], f.gaps())), uids(f.list(rebuilt)))
		assert.Len(f, f.list(journal.Query{}), len(entries))
	})
}

// Req: R-07
func TestEachDamagedFileIsKeptOrReported(t *testing.T) {
	withFile(t, DefaultMaxBytes, func(f *fixture) {
		var want []journal.Entry
		damage := func() int64 {
			entries := newEntries(2, "north", "")
			want = append(want, entries[0])
			head := f.append(entries...)
			f.damage(entries[1])
			return head
		}
		for range maxDamagedFiles {
			f.verify(damage())
			require.Subset(f, uids(f.list(in("north"))), uids(want))
		}
		damage()
		p := f.start(healthy, journal.Options{})
		time.Sleep(2 * time.Minute)
		assert.True(f, p.Health().Unreadable)
		files, _ := filepath.Glob(f.options.File + ".damaged-*")
		assert.Len(f, files, maxDamagedFiles)

		require.NoError(f, os.Remove(files[0]))
		time.Sleep(time.Minute)
		assert.False(f, p.Health().Unreadable)
		assert.Subset(f, uids(f.list(in("north"))), uids(want))
	})
}

// A crash leaves the log. SQLite ignores all of it if its header is damaged.
//
// Req: R-07
func TestDamagedLogCostsOnlyTheLastSeconds(t *testing.T) {
	withFile(t, DefaultMaxBytes, func(f *fixture) {
		p := f.start(healthy, journal.Options{})
		older := p.record(newEntries(20, "north", "")...)
		time.Sleep(3 * logAge)
		head := f.append(newEntry("north", ""))
		crashed := filepath.Join(f.TempDir(), "journal.db")
		for _, suffix := range []string{"", "-wal"} {
			content, err := os.ReadFile(f.options.File + suffix)
			require.NoError(f, err)
			if suffix != "" {
				content[0]++
			}
			require.NoError(f, os.WriteFile(crashed+suffix, content, 0o600))
		}
		f.store = f.open(Options{File: crashed})
		f.verify(head)
		assert.True(f, f.lost())
		assert.Subset(f, uids(f.list(in("north"))), uids(older))
	})
}

// Req: R-04
func TestScansFollowTheirIndex(t *testing.T) {
	withFile(t, DefaultMaxBytes, func(f *fixture) {
		f.append()
		for field, index := range map[string]string{"unit": "_unit", "runID": "_run", "actor": "_scope"} {
			query := journal.Query{Namespace: "north", Since: time.Now(), Conditions: []journal.Condition{{Field: field, Value: "a"}}}
			filters, err := filtersOf(query, []scope{{ID: 1}})
			require.NoError(f, err)
			for i, index := range []string{index, "_gap"} {
				statement, args := newSearch(query, 10).statement(filters[i], numberRange{1, 10})
				plan, err := selectAll(f.Context(), f.store.connections.readers,
					func(step *string) []any { return []any{new(int), new(int), new(int), step} }, "EXPLAIN QUERY PLAN "+statement, args...)
				require.NoError(f, err)
				assert.NotRegexp(f, "SCAN|B-TREE", strings.Join(plan, " "), "nothing is scanned or sorted")
				assert.Contains(f, plan[0], "journal_records"+index)
				assert.Contains(f, plan[0], "<?", "the index limits the numbers")
			}
		}
	})
}
