package journal

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
)

const testLimitBytes = 64 << 20

// newUnstarted returns a Journal whose queue the test empties.
func newUnstarted() *Journal {
	j := New(Options{NamespaceUID: func(name string) types.UID { return types.UID(name) }})
	j.health.LimitBytes = testLimitBytes
	return j
}

func drain(j *Journal) (stored []Entry) {
	for batch := j.queue.next(false); len(batch) > 0; batch = j.queue.next(false) {
		stored = append(stored, batch...)
		j.queue.confirm()
	}
	return stored
}

func requestOf(user, outcome, message string) *v1alpha1.JournalRecord {
	return &v1alpha1.JournalRecord{
		ObjectMeta: metav1.ObjectMeta{Namespace: "north"}, Type: v1alpha1.RecordWrite, Actor: user, Outcome: outcome, Message: message,
	}
}

// Req: I-15
func TestVariedRefusalsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const requests = 6000
		random := rand.New(rand.NewPCG(1, 2))
		text := func() string { return fmt.Sprint(random.Int()) }
		j := newUnstarted()
		var stored []Entry
		for i := range requests {
			r := requestOf("eve", records.OutcomeRefused, text())
			r.Type = []v1alpha1.RecordType{v1alpha1.RecordWrite, v1alpha1.RecordCommand}[random.IntN(2)]
			for _, field := range []*string{&r.Action, &r.Unit, &r.Reason, &r.CorrelationID} {
				*field = text()
			}
			r.Subject = "tank/level"
			r.Object = &v1alpha1.RecordObject{Name: text()}
			r.Changes = []v1alpha1.RecordChange{{To: text()}}
			j.Record(r)
			if i == requests/2 {
				j.Record(requestOf("eve", records.OutcomeDone, "accepted"), requestOf("ada", records.OutcomeRefused, "of another user"))
			}
			time.Sleep(10 * time.Millisecond)
			stored = append(stored, drain(j)...)
		}
		time.Sleep(mergeInterval)
		stored = append(stored, drain(j)...)

		assert.Less(t, len(stored), 2*burstRecords+25)
		var total int32
		var single []string
		for _, entry := range stored {
			total += max(entry.Count, 1)
			if entry.Count == 0 {
				single = append(single, entry.Message)
				continue
			}
			assert.True(t, entry.Until.After(entry.OccurredAt.Time))
			assert.Equal(t, "tank/level", entry.Subject)
			assert.Empty(t, entry.Unit+entry.Reason+entry.CorrelationID, "only what all have in common")
		}
		assert.EqualValues(t, requests+2, total)
		assert.Subset(t, single, []string{"accepted", "of another user"})
		assert.Empty(t, j.BusyNamespaces())
	})
}

func writeOf(user, tag string, value int) *v1alpha1.JournalRecord {
	r := requestOf(user, records.OutcomeDone, "")
	r.Unit = "mixing"
	r.Subject = tag
	r.Changes = []v1alpha1.RecordChange{{Field: tag, From: fmt.Sprint(value - 1), To: fmt.Sprint(value)}}
	return r
}

// Req: I-15, R-04
func TestWritesToOneTagShareARecord(t *testing.T) {
	for _, tags := range []int{1, 8, 300} {
		synctest.Test(t, func(t *testing.T) {
			const seconds, perSecond = 1200, 20
			random := rand.New(rand.NewPCG(1, 2))
			j := newUnstarted()
			j.health.LimitBytes = 3 << 20
			// Each tag counts its writes.
			values := map[string]int{}
			write := func(user, tag string) {
				values[tag]++
				j.Record(writeOf(user, tag, values[tag]))
			}
			var stored []Entry
			for second := range seconds {
				for range perSecond {
					write("eve", fmt.Sprint("pump/speed-", random.IntN(tags)))
				}
				write("ada", "fan/speed")
				if second == seconds/2 {
					write("eve", "valve/open")
				}
				stored = append(stored, drain(j)...)
				if second == seconds/2 {
					assert.Equal(t, "valve/open", stored[len(stored)-1].Subject, "a rare write does not wait")
				}
				time.Sleep(time.Second)
			}
			time.Sleep(time.Hour)
			stored = append(stored, drain(j)...)

			assert.Less(t, len(stored), seconds*perSecond/4, "%d tags", tags)
			recorded := map[string]int{}
			for _, entry := range stored {
				before := recorded[entry.Subject]
				after := before + int(max(entry.Count, 1))
				want := []v1alpha1.RecordChange{{Field: entry.Subject, From: fmt.Sprint(before), To: fmt.Sprint(after)}}
				require.Equal(t, want, entry.Changes)
				recorded[entry.Subject] = after
				if entry.Actor == "ada" {
					require.Zero(t, entry.Count, "another user has another budget")
				}
			}
			assert.Equal(t, values, recorded)
		})
	}
}

// Req: I-15
func TestUserCannotFillTheJournalQuickly(t *testing.T) {
	large := strings.Repeat("x", maxMessageBytes)
	for name, vary := range map[string]func(r *v1alpha1.JournalRecord, n int){
		"new tags":    func(r *v1alpha1.JournalRecord, n int) { r.Subject = fmt.Sprint(n) },
		"new runs":    func(r *v1alpha1.JournalRecord, n int) { r.RunID = fmt.Sprint(n) },
		"new objects": func(r *v1alpha1.JournalRecord, n int) { r.Object = &v1alpha1.RecordObject{Name: fmt.Sprint(n)} },
		"large records": func(r *v1alpha1.JournalRecord, n int) {
			r.Unit = fmt.Sprint(n % 100)
			r.Message = large
			r.Reason = large
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			const seconds, perSecond = 1800, 20
			j := newUnstarted()
			j.health.LimitBytes = 16 << 20
			var stored []Entry
			for second := range seconds {
				for i := range perSecond {
					r := writeOf("eve", "pump/speed", i)
					vary(r, second*perSecond+i)
					j.Record(r)
				}
				time.Sleep(time.Second)
				stored = append(stored, drain(j)...)
			}
			assert.Equal(t, []string{"north"}, j.BusyNamespaces(), name)
			time.Sleep(fillTime)
			var total, bytes int64
			for _, entry := range append(stored, drain(j)...) {
				total += int64(max(entry.Count, 1))
				bytes += int64(entry.Size() + recordOverhead)
				if entry.Unit == "" || entry.Subject == "" {
					require.Empty(t, entry.Changes, "%s: different tags have no last value", name)
				}
			}
			assert.EqualValues(t, seconds*perSecond, total, name)
			assert.Less(t, bytes, j.health.LimitBytes/2, name)
			assert.Empty(t, j.queue.accounts, name)
		})
	}
}

// Req: I-15
func TestBatchEachMinuteFitsTheSmallestJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newUnstarted()
		j.health.LimitBytes = 3 << 20
		for range 24 * 60 {
			for range 10 {
				j.Record(requestOf("recipes", records.OutcomeDone, strings.Repeat("x", maxMessageBytes)))
			}
			require.Len(t, drain(j), 10)
			require.Empty(t, j.BusyNamespaces())
			time.Sleep(time.Minute)
		}
	})
}

// A sender may have an account that was never charged, for example before the database has reported its size.
func TestFewRecordsMakeNoNamespaceBusy(t *testing.T) {
	for _, limit := range []int64{0, testLimitBytes} {
		for _, outcome := range []string{records.OutcomeDone, "Refused"} {
			j := newUnstarted()
			j.health.LimitBytes = limit
			j.Record(requestOf("anna", outcome, ""))
			assert.Empty(t, j.BusyNamespaces(), "%s, with a limit of %d bytes", outcome, limit)
		}
	}
}

// memoryStore is a database that accepts all records.
type memoryStore struct {
	Store
	entries []Entry
}

func (s *memoryStore) Append(_ context.Context, batch Batch) (int64, error) {
	s.entries = append(s.entries, batch.Entries...)
	return 1, nil
}

// Req: I-15, R-07
func TestChatteringEquipmentIsCounted(t *testing.T) {
	for _, units := range []int{1, 30, 1000} {
		synctest.Test(t, func(t *testing.T) {
			const seconds, perSecond = 1800, 20
			random := rand.New(rand.NewPCG(1, 2))
			store := &memoryStore{}
			j := newUnstarted()
			j.health.LimitBytes = 3 << 20
			j.options.Store = store
			eventOf := func(unit string) *v1alpha1.JournalRecord {
				r := requestOf("", "", "")
				r.Unit = unit
				r.Subject = fmt.Sprint(random.Int())
				return r
			}
			for second := range seconds {
				for range perSecond / 2 {
					j.Record(eventOf(fmt.Sprint("loud", random.IntN(units))))
					require.NoError(t, j.Store(t.Context(), eventOf(fmt.Sprint("loud", random.IntN(units)))))
				}
				if second == seconds/2 {
					require.NoError(t, j.Store(t.Context(), eventOf("quiet")))
				}
				time.Sleep(time.Second)
				store.entries = append(store.entries, drain(j)...)
			}
			assert.Equal(t, []string{"north"}, j.BusyNamespaces())
			time.Sleep(time.Hour)
			stored := append(store.entries, drain(j)...)

			assert.Less(t, len(stored), seconds*perSecond/4, "%d Units", units)
			total := 0
			for _, entry := range stored {
				total += int(max(entry.Count, 1))
				require.NotEmpty(t, entry.Unit)
				if entry.Unit == "quiet" {
					assert.NotEmpty(t, entry.Subject)
				}
			}
			assert.Equal(t, seconds*perSecond+1, total)
			assert.Empty(t, j.BusyNamespaces())
			assert.Empty(t, j.queue.accounts)
		})
	}
}

// Req: I-15
func TestFloodLeavesQueueCapacityForOthers(t *testing.T) {
	j := New(Options{QueueBytes: 100 * recordOverhead, NamespaceUID: func(name string) types.UID { return types.UID(name) }})
	for range 200 {
		j.Record(requestOf("eve", records.OutcomeDone, ""))
	}
	j.Record(requestOf("ada", records.OutcomeDone, ""))
	stored := drain(j)
	assert.Equal(t, v1alpha1.ActionDropped, stored[0].Action)
	assert.Equal(t, "ada", stored[len(stored)-1].Actor)
}
