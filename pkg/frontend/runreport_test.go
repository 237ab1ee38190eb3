package frontend

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

func TestReportListsCommandsAfterTheStart(t *testing.T) {
	records := []physical.JournalRecord{
		{Action: "START", Outcome: "Done"},
		{Action: "HOLD", Outcome: "Done"},
		{Action: "RESTART", Outcome: "Refused"},
		{Action: "RESTART", Outcome: "Done", Override: true, Reason: "the drive is locked"},
		{Action: "RESTART", Outcome: "Done", Subject: physical.ReasonManual},
		{Action: "STOP", Outcome: "Done"},
	}
	for i := range records {
		records[i].Type = physical.RecordCommand
		records[i].Actor = "ada"
		records[i].OccurredAt = metav1.NewMicroTime(time.Date(2026, 1, 1, 8, i, 0, 0, time.UTC))
	}
	facts := NewRunReport(records).Facts(time.UTC)
	i := slices.IndexFunc(facts, func(fact RunFact) bool { return fact.Name == "Commands" })
	require.GreaterOrEqual(t, i, 0)
	assert.Equal(t, []string{
		"2026-01-01 08:03:00 RESTART with override by ada: the drive is locked",
		"2026-01-01 08:04:00 RESTART manual by ada",
		"2026-01-01 08:05:00 STOP by ada",
	}, facts[i].Lines)
}
