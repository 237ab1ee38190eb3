package frontend

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

func TestWriteRoundsOnlyThePreviousValue(t *testing.T) {
	const long = "2687.736324101625"
	record := &physical.JournalRecord{Type: physical.RecordWrite, Changes: []physical.RecordChange{{Field: "a/b", From: long, To: long}}}
	assert.Contains(t, DescribeRecord(record, time.UTC), "2687.736 → "+long)
	assert.Contains(t, RecordChanges(record), long+" → "+long, "exports keep all digits")
}
