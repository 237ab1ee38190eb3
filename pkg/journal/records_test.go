package journal

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/randfill"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
)

// The tests that need a database are in the package sqlstore.

// Req: R-04
func TestEveryTextOfRecordsIsCleanAndBounded(t *testing.T) {
	hostile := "a\x00\xff" + strings.Repeat("ä", 100_000)
	var record v1alpha1.JournalRecord
	randfill.NewWithSeed(1).NilChance(0).NumElements(100, 100).Funcs(
		func(text *string, _ randfill.Continue) { *text = hostile },
		func(text *types.UID, _ randfill.Continue) { *text = types.UID(hostile) },
		func(text *v1alpha1.RecordType, _ randfill.Continue) { *text = v1alpha1.RecordType(hostile) },
		func(text *v1alpha1.AlarmPriority, _ randfill.Continue) { *text = v1alpha1.AlarmPriority(hostile) },
		func(meta *metav1.ObjectMeta, _ randfill.Continue) {
			*meta = metav1.ObjectMeta{Name: hostile, Namespace: hostile, UID: types.UID(hostile)}
		},
	).Fill(&record)
	record.OccurredAt = metav1.NewMicroTime(time.Date(12_000, 1, 1, 0, 0, 0, 0, time.UTC))

	clean := sanitize(&record, time.Now())
	assert.Less(t, clean.Size(), 48<<10)
	assert.True(t, utf8.ValidString(clean.Actor))
	assert.True(t, strings.HasSuffix(clean.Reason, "…"))
	assert.Contains(t, clean.Message, "of 100 changes are listed")
	text, err := json.Marshal(clean)
	require.NoError(t, err)
	assert.NotContains(t, string(text), `\u0000`)
	assert.NoError(t, json.Unmarshal(text, &v1alpha1.JournalRecord{}))
}

// Req: R-04
func TestUsersWithLongNamesStayDistinct(t *testing.T) {
	for _, length := range []int{300, 511, 100_000} {
		prefix := strings.Repeat("a", length)
		ada := Entry{JournalRecord: sanitize(&v1alpha1.JournalRecord{Actor: records.Actor(prefix + "1")}, time.Now())}
		eve := Entry{JournalRecord: sanitize(&v1alpha1.JournalRecord{Actor: records.Actor(prefix + "2")}, time.Now())}
		query, err := ParseSelector(fields.OneTermEqualSelector(v1alpha1.RecordActorField, ada.Actor))
		require.NoError(t, err)
		assert.True(t, query.Matches(ada), length)
		assert.False(t, query.Matches(eve), length)
	}
}

func TestSelectorsBecomeQueries(t *testing.T) {
	ten := time.Date(2026, 1, 31, 22, 0, 0, 0, time.UTC)
	for selector, want := range map[string]Query{
		"":                  {},
		"unit=line1":        {Conditions: []Condition{{Field: "unit", Value: "line1"}}},
		"type!=Export":      {Conditions: []Condition{{Field: "type", Value: "Export", Not: true}}},
		"actor=a\x00":       {Conditions: []Condition{{Field: "actor", Value: "a\uFFFD"}}},
		"order=NewestFirst": {NewestFirst: true},
		"before=2026-01-31T22:00:00Z,before=2027-01-31T22:00:00Z": {Before: ten},
		"since=2026-01-31T22:00:00Z,since=2025-01-31T22:00:00Z":   {Since: ten},
	} {
		got, err := ParseSelector(fields.ParseSelectorOrDie(selector))
		require.NoError(t, err, selector)
		assert.Equal(t, want, got, selector)
	}
	tooMany := strings.Repeat("unit=a,", maxConditions) + "unit=a"
	invalid := []string{"reason=x", "since=8h", "since!=2026-01-31T22:00:00Z", "order=Random", "order!=NewestFirst", tooMany}
	for _, selector := range invalid {
		_, err := ParseSelector(fields.ParseSelectorOrDie(selector))
		assert.Error(t, err, selector)
	}
}

func recordIn(namespace string) *v1alpha1.JournalRecord {
	return sanitize(&v1alpha1.JournalRecord{ObjectMeta: metav1.ObjectMeta{Namespace: namespace}}, time.Now())
}

// Req: R-04
func TestFullQueueDropsOnlyFromLargestNamespace(t *testing.T) {
	q := newQueue(40*recordOverhead, func(name string) types.UID { return types.UID(name) })
	dropped := 0
	for _, namespace := range slices.Concat(slices.Repeat([]string{"noisy"}, 100), slices.Repeat([]string{"quiet"}, 10)) {
		dropped += q.add(recordIn(namespace), "", Usage{})
	}
	counts := map[string]int{}
	for _, entry := range q.next(false) {
		counts[entry.Namespace+string(entry.Type)]++
	}
	assert.Equal(t, map[string]int{"quiet": 10, "noisy": 100 - dropped, "noisyGap": 1}, counts)
	assert.Positive(t, dropped)
}

func TestRecordsWaitForTheirNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		uids := map[string]types.UID{"old": "first"}
		q := newQueue(DefaultQueueBytes, func(name string) types.UID { return uids[name] })
		take := func() (owners []owner) {
			for _, entry := range q.next(false) {
				owners = append(owners, owner{entry.Namespace, entry.NamespaceUID})
			}
			q.confirm()
			return owners
		}
		for _, namespace := range []string{"new", "gone", "old"} {
			q.add(recordIn(namespace), "", Usage{})
		}
		uids["old"] = "second"
		assert.Equal(t, []owner{{"old", "first"}}, take())
		uids["new"] = "late"
		assert.Equal(t, []owner{{"new", "late"}}, take())
		time.Sleep(namespaceWait)
		assert.Equal(t, []owner{{"gone", ""}}, take())
	})
}
