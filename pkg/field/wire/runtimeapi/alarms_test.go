package runtimeapi

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/field/wire"
)

// Req: R-05
func TestFittedListCanBeRead(t *testing.T) {
	for _, tc := range []struct {
		name           string
		alarm          Alarm
		count, atLeast int
	}{
		{"few", Alarm{}, 100, 100},
		{"many", Alarm{Limit: "High"}, 3 * MaxListedAlarms, MaxListedAlarms},
		{"texts that grow in JSON", Alarm{Response: strings.Repeat("<", 256)}, MaxListedAlarms, 5000},
	} {
		text, err := json.Marshal(AlarmList{Alarms: slices.Repeat([]Alarm{tc.alarm}, tc.count), Count: tc.count}.Fitted())
		require.NoError(t, err)
		var read AlarmList
		require.NoError(t, wire.ReadResponse(bytes.NewReader(text), MaxAlarmListBytes, &read), tc.name)
		assert.GreaterOrEqual(t, len(read.Alarms), tc.atLeast, tc.name)
		assert.Equal(t, tc.count, read.Count, tc.name)
	}
}
