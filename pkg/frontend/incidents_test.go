package frontend

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: R-07
func TestMinorIncidentsHideNoUrgentOne(t *testing.T) {
	type record = physical.JournalRecord
	overfill := record{Type: "Hold", Action: "Began", Subject: "Interlock(overfill)"}
	for name, test := range map[string]struct {
		minor, urgent record
		lines, index  int
	}{
		"trips at different values": {record{Type: "Hold", Action: "Began", Subject: "Interlock(hot)"}, overfill, 2, 1},
		"holds of a user":           {record{Type: "Hold", Action: "Began", Subject: "Operator", Actor: "kim"}, overfill, 11, 9},
		"a failed stop":             {record{Type: "Hold", Action: "Began"}, record{Type: "Hold", Action: "StopFailed"}, 11, 9},
		"low alarms":                {record{Type: "Alarm", Priority: "Low"}, record{Type: "Alarm", Priority: "High"}, 11, 9},
	} {
		var records []record
		for i := range 2 * maxIncidents {
			test.minor.Message = fmt.Sprint("minor ", i)
			records = append(records, test.minor)
		}
		test.urgent.Message = "urgent"
		lines := summarizeIncidents(append(records, test.urgent), time.UTC)
		require.Len(t, lines, test.lines, name)
		assert.Contains(t, lines[0], "minor 0", name)
		assert.Contains(t, lines[test.index], "urgent", name)
	}
}
