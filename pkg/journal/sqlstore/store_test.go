package sqlstore

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

func pick[T any](random *rand.Rand, values ...T) T { return values[random.IntN(len(values))] }

// Lists use SQL, and followers use Query.Matches. Both must select the same.
func pagesEqualFilteredRecords(f *fixture) {
	random := rand.New(rand.NewPCG(1, 2))
	value := func() string { return pick(random, "", "a", "b") }
	began := time.Now()
	var all []journal.Entry
	for i := range 3 * spanNumbers {
		entry := newEntry(pick(random, "north", "north", "south", ""), "")
		at := began.Add(time.Duration(i) * time.Second)
		if random.IntN(1000) == 0 {
			at = at.Add(pick(random, -time.Hour, time.Hour))
		}
		entry.OccurredAt.Time = at
		entry.Type = v1alpha1.RecordType(value())
		entry.Unit, entry.RunID, entry.Actor = value(), value(), value()
		entry.Object = &v1alpha1.RecordObject{Kind: value(), Name: value()}
		if random.IntN(100) == 0 {
			gap := journal.NewGap("", at.Add(-10*time.Minute), at, "")
			gap.Namespace = entry.Namespace
			gap.Unit = entry.Unit
			entry.JournalRecord = gap
		}
		all = append(all, entry)
	}
	for batch := range slices.Chunk(all, 700) {
		f.append(batch...)
	}
	limit := func() time.Time {
		return pick(random, time.Time{}, began.Add(time.Duration(random.IntN(len(all)))*time.Second))
	}
	for range 100 {
		query := in(pick(random, "north", "south", "west", ""))
		query.Since, query.Before = limit(), limit()
		query.NewestFirst = random.IntN(2) == 0
		query.Limit = 30 + random.IntN(300)
		for range random.IntN(3) {
			condition := journal.Condition{Field: pick(random, selectors()...).field, Value: value(), Not: random.IntN(3) == 0}
			// Only the database knows the Unit of a run.
			condition.Not = condition.Not || (condition.Field == v1alpha1.RecordRunField && condition.Value != "")
			query.Conditions = append(query.Conditions, condition)
		}
		want := slices.DeleteFunc(slices.Clone(all), func(entry journal.Entry) bool { return !query.Matches(entry) })
		if query.NewestFirst {
			slices.Reverse(want)
		}
		require.Equal(f, uids(want), uids(f.list(query)), "%+v", query)
	}
}

// OpenBot#586
func recordsOfOneInstantArePaged(f *fixture) {
	entries := newEntries(1000, "north", "")
	head := f.append(entries...)
	assert.Equal(f, head, f.append(entries[:10]...), "a repeated batch adds nothing")
	query := in("north")
	query.Limit = 7
	assert.Equal(f, uids(entries), uids(f.list(query)))

	large := newEntries(80, "south", strings.Repeat("x", 40<<10))
	f.append(large...)
	page, err := f.store.List(f.Context(), in("south"))
	require.NoError(f, err)
	assert.True(f, page.More, "a page is limited in bytes")
	assert.Equal(f, uids(large), uids(f.list(in("south"))))
}

func recordsBelongToUID(f *fixture) {
	first, global, second := newEntry("north", ""), newEntry("", ""), newEntry("north", "")
	second.NamespaceUID = "second"
	f.append(first, global, second)
	north := func(uid string) []journal.Entry {
		return f.list(journal.Query{Namespace: "north", NamespaceUID: types.UID(uid)})
	}
	assert.Equal(f, uids([]journal.Entry{global, second}), uids(north("second")))
	assert.Equal(f, uids([]journal.Entry{global}), uids(north("rebuilt")))
	assert.Len(f, f.list(in("")), 3)

	restoredAt := time.Now()
	time.Sleep(time.Second)
	rebuilt := newEntry("north", "")
	rebuilt.NamespaceUID = "rebuilt"
	f.append(rebuilt)
	require.NoError(f, f.store.Adopt(f.Context(), restoredAt))
	assert.Equal(f, uids([]journal.Entry{global, second, rebuilt}), uids(north("rebuilt")))
	require.NoError(f, f.store.Adopt(f.Context(), restoredAt))
	assert.Equal(f, uids([]journal.Entry{global}), uids(north("later")), "records are adopted once")
}

// omni#2043
func ageLimitExpiresCursors(f *fixture) {
	cursor := f.append()
	f.append(newEntries(3*trimRecords, "north", "old")...)
	time.Sleep(DefaultMaxAge / 2)
	recent := []journal.Entry{newEntry("north", ""), newEntry("south", "")}
	f.append(recent...)
	page, err := f.store.List(f.Context(), in("north"))
	require.NoError(f, err)

	time.Sleep(DefaultMaxAge/2 + time.Second)
	_, err = f.store.Trim(f.Context(), time.Now(), true)
	require.NoError(f, err)
	assert.Len(f, f.list(in("north")), 2*trimRecords+1, "one step deletes one batch")
	assert.Empty(f, f.trimmed())
	assert.Equal(f, uids(recent), uids(f.list(in(""))))

	f.requireExpired(in("north").Next(page))
	f.requireExpired(journal.Query{Namespace: "north", NamespaceUID: uidOf("north"), After: cursor})
	assert.Len(f, f.list(journal.Query{Namespace: "south", NamespaceUID: uidOf("south"), After: cursor}), 1)
}

func sizeLimitTrimsLargestNamespace(f *fixture) {
	f.options.MaxBytes = MinBytes
	f.store = f.open(f.options)
	quiet := newEntries(20, "quiet", "")
	f.append(quiet...)
	var noisy []journal.Entry
	for steps := 0; steps < 5; steps += len(f.trimmed()) {
		time.Sleep(time.Minute)
		noisy = append(noisy, newEntries(10, "noisy", strings.Repeat("x", 30<<10))...)
		f.append(noisy[len(noisy)-10:]...)
	}
	assert.Equal(f, []string{"noisy"}, f.trimmed())
	gaps := f.gaps()
	require.Len(f, gaps, 1)
	stored := uids(f.list(in("noisy")))
	for _, entry := range noisy {
		assert.True(f, slices.Contains(stored, entry.UID) || covers(gaps[0], entry.OccurredAt.Time))
	}
	assert.False(f, covers(gaps[0], time.Now()))
	f.verify(0)
	assert.False(f, f.lost(), "the sums are right")
	usage := f.trim()
	assert.LessOrEqual(f, usage.Bytes, usage.LimitBytes)
	assert.Greater(f, usage.Bytes, usage.LimitBytes/2)
	assert.Equal(f, uids(quiet), uids(f.list(in("quiet"))))
	// The second page begins before the deleted records.
	assert.Equal(f, uids(quiet), uids(f.list(journal.Query{Limit: 15}))[:len(quiet)])
}

func restoreSkipsNumbers(f *fixture) {
	f.append(newEntries(100, "north", strings.Repeat("x", restoreBytes/64))...)
	kept := f.append(newEntry("", "kept"))
	before := f.list(in("north"))
	var dump bytes.Buffer
	require.NoError(f, f.store.Dump(f.Context(), &dump))
	lost := f.append(newEntries(5, "north", "lost")...)
	time.Sleep(time.Minute)
	restore := func(data []byte) error { return f.store.Restore(f.Context(), bytes.NewReader(data), time.Now()) }

	f.store = f.open(f.spare)
	require.ErrorIs(f, restore(dump.Bytes()[:dump.Len()-4]), io.ErrUnexpectedEOF)
	require.NoError(f, restore(dump.Bytes()))

	rebuilt := journal.Query{Namespace: "north", NamespaceUID: "rebuilt", Since: before[0].OccurredAt.Time}
	after := f.list(rebuilt)
	require.Len(f, after, len(before)+1)
	for i := range before {
		require.Equal(f, before[i].JournalRecord, after[i].JournalRecord)
	}
	gap := after[len(before)]
	assert.Equal(f, v1alpha1.ActionRestored, gap.Action)
	assert.True(f, covers(gap, before[0].OccurredAt.Time) && covers(gap, time.Now()))
	assert.Greater(f, journal.Number(gap.JournalRecord), lost)
	f.requireExpired(journal.Query{After: lost})
	assert.Len(f, f.list(journal.Query{After: kept}), 1)
}

// Req: R-07
func restoreKeepsNewerRecords(f *fixture) {
	older := append(newEntries(30, "north", ""), newEntry("south", ""))
	head := f.append(older...)
	var dump bytes.Buffer
	require.NoError(f, f.store.Dump(f.Context(), &dump))
	time.Sleep(time.Hour)

	f.store = f.open(f.spare)
	f.verify(head)
	require.True(f, f.lost())
	newer := newEntries(5, "north", "")
	f.append(newer...)
	time.Sleep(time.Hour)
	require.NoError(f, f.store.Restore(f.Context(), &dump, time.Now()))
	f.verify(head)
	assert.False(f, f.lost())

	for _, newestFirst := range []bool{false, true} {
		query := in("north")
		query.Limit = 7
		query.NewestFirst = newestFirst
		assert.ElementsMatch(f, uids(slices.Concat(older[:30], newer, f.gaps())), uids(f.list(query)))
	}
	assert.False(f, covers(f.gaps()[1], time.Now()), "the restore leaves no gap in the newer records")
}

func covers(gap journal.Entry, at time.Time) bool {
	return !at.Before(gap.OccurredAt.Time) && !at.After(gap.Until.Time)
}

func newerFormatIsRefused(f *fixture) {
	f.append()
	f.exec(`UPDATE journal_state SET format = format + 1`)
	_, err := f.store.Append(f.Context(), journal.Batch{})
	assert.ErrorContains(f, err, "use a newer release")
	_, err = f.store.List(f.Context(), journal.Query{})
	assert.ErrorContains(f, err, "use a newer release")
}

func TestNumbersRiseEvenIfClockIsBehind(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	known := now.UnixMicro()
	for _, clock := range []time.Time{{}, time.Unix(5, 0), now.Add(-time.Hour), now, now.Add(time.Hour)} {
		assert.Greater(t, nextHead(known, clock), known+1_000_000, clock)
	}
}

func TestOpenChecksOptionsWithoutConnecting(t *testing.T) {
	for _, options := range []Options{
		{}, {File: "a", URL: "b"}, {File: "a", MaxBytes: 1}, {File: "a", MaxAge: -1}, {URL: "postgres://user:hunter2@host:port/"},
	} {
		_, err := Open(options)
		require.Error(t, err, "%+v", options)
		assert.NotContains(t, err.Error(), "hunter2")
	}
	for _, options := range []Options{{File: "/proc/none/journal.db"}, {URL: "postgres://user:hunter2@/name?host=/proc/none"}} {
		store, err := Open(options)
		require.NoError(t, err)
		_, err = store.List(t.Context(), journal.Query{})
		require.Error(t, err)
		assert.NotContains(t, err.Error(), "hunter2")
		assert.NoError(t, store.Close())
	}
}
