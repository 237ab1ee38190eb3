package apiserver

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/journal"
)

// Req: R-04
func TestJournalReportsLastingProblems(t *testing.T) {
	now := time.Now()
	failure := errors.New("no route to db.example.com")
	assert.Empty(t, journalProblems(journal.Health{Usage: journal.Usage{Bytes: 80, LimitBytes: 100}}, now))
	assert.Empty(t, journalProblems(journal.Health{Err: failure, FailingSince: now.Add(-time.Second)}, now))
	assert.Contains(t, journalProblems(journal.Health{Usage: journal.Usage{Bytes: 95, LimitBytes: 100}}, now)[0].Summary, "nearly full")
	problem := journalProblems(journal.Health{Err: failure, FailingSince: now.Add(-journalAlarmDelay)}, now)[0].Summary
	assert.Contains(t, problem, "cannot store")
	assert.NotContains(t, problem, "db.example.com")
}
