package journal

import (
	"context"
	"errors"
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
		time.Sleep(countTime)
		stored = append(stored, drain(j)...)

		assert.Less(t, len(stored), 2*singleRecords+25)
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
		assert.NoError(t, j.CheckBudget("north", "eve"))
	})
}

// Req: I-15
func TestUserCannotFillTheJournalQuickly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newUnstarted()
		sent, bytes := 0, 0
		var stored []Entry
		for range 3 {
			for j.CheckBudget("north", "eve") == nil {
				// Most of it is in a record of the server.
				j.Record(requestOf("eve", records.OutcomeDone, ""), requestOf("", "", strings.Repeat("x", maxMessageBytes)))
				sent += 2
				stored = append(stored, drain(j)...)
			}
			assert.Equal(t, []string{"north"}, j.BusyNamespaces())
			assert.NoError(t, j.CheckBudget("south", "eve"))
			assert.NoError(t, j.CheckBudget("north", "ada"))
			time.Sleep(time.Hour)
		}
		require.Len(t, stored, sent, "no accepted change is hidden")
		for _, entry := range stored {
			bytes += entry.Size()
		}
		assert.Less(t, bytes, testLimitBytes/3, "in three hours")
		assert.Greater(t, bytes, testLimitBytes/burstParts)
		time.Sleep(fillTime)
		drain(j)
		assert.Empty(t, j.queue.accounts)
	})
}

// Req: I-15
func TestBatchEachMinuteFitsTheSmallestJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newUnstarted()
		j.health.LimitBytes = 3 << 20
		for range 24 * 60 {
			require.NoError(t, j.CheckBudget("north", "recipes"))
			for range 10 {
				j.Record(requestOf("recipes", records.OutcomeDone, strings.Repeat("x", maxMessageBytes)))
			}
			drain(j)
			require.Empty(t, j.BusyNamespaces())
			time.Sleep(time.Minute)
		}
	})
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
			assert.NoError(t, j.CheckBudget("north", "ada"))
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
func TestFloodTakesNoRoomOfOthersInTheQueue(t *testing.T) {
	j := New(Options{QueueBytes: 100 * recordOverhead, NamespaceUID: func(name string) types.UID { return types.UID(name) }})
	for j.CheckBudget("north", "eve") == nil {
		j.Record(requestOf("eve", records.OutcomeDone, ""))
	}
	assert.InDelta(t, 100/burstParts, j.queue.length(), 2)
	j.health.Err = errors.New("away")
	require.NoError(t, j.CheckBudget("north", "eve"))
	for range 200 {
		j.Record(requestOf("eve", records.OutcomeDone, ""))
	}
	j.Record(requestOf("ada", records.OutcomeDone, ""))
	stored := drain(j)
	assert.Equal(t, v1alpha1.ActionDropped, stored[0].Action)
	assert.Equal(t, "ada", stored[len(stored)-1].Actor)
}
