package apiserver

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/journal"
)

// Req
func TestJournalProblemsReachTheirNamespaces(t *testing.T) {
	now := time.Now()
	failure := errors.New("no route to db.example.com")
	shares := []journal.Share{{Namespace: "north"}, {Namespace: "south", TrimmedAt: now}, {Namespace: "south", TrimmedAt: now}}
	for name, c := range map[string]struct {
		health journal.Health
		want   []string
	}{
		"brief failure":   {journal.Health{Err: failure, FailingSince: now.Add(-time.Second)}, nil},
		"lasting failure": {journal.Health{Err: failure, FailingSince: now.Add(-journalAlarmDelay)}, []string{"/JournalFailed"}},
		"no repair":       {journal.Health{Unreadable: true}, []string{"/JournalFailed"}},
		"loss":            {journal.Health{Usage: journal.Usage{LostAt: now}}, []string{"/JournalLost", "north/RecordsLost"}},
		"old loss":        {journal.Health{Usage: journal.Usage{LostAt: now.Add(-lossAlarmTime)}}, nil},
		"early deletion":  {journal.Health{Usage: journal.Usage{Shares: shares}}, []string{"south/JournalTrimmed"}},
	} {
		var have []string
		for _, problem := range journalProblems(c.health, []string{"north"}, []string{"east"}, now) {
			have = append(have, problem.Namespace+"/"+problem.Reason)
			assert.NotContains(t, problem.Summary+problem.Instruction+problem.Details, "db.example.com")
		}
		assert.Equal(t, append(c.want, "east/TooManyRecords"), have, name)
	}
}
