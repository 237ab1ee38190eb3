package runtimeapi_test

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// Req: R-05
func TestFittedListCanBeRead(t *testing.T) {
	for _, tc := range []struct {
		name           string
		alarm          runtimeapi.Alarm
		count, atLeast int
	}{
		{"few", runtimeapi.Alarm{}, 100, 100},
		{"many", runtimeapi.Alarm{Limit: "High"}, 3 * runtimeapi.MaxListedAlarms, runtimeapi.MaxListedAlarms},
		{"texts that grow in JSON", runtimeapi.Alarm{Instruction: strings.Repeat("<", 256)}, runtimeapi.MaxListedAlarms, 5000},
	} {
		text, err := json.Marshal(runtimeapi.AlarmList{Alarms: slices.Repeat([]runtimeapi.Alarm{tc.alarm}, tc.count),
			Count: tc.count}.Fitted())
		require.NoError(t, err)
		var read runtimeapi.AlarmList
		require.NoError(t, wire.ReadResponse(bytes.NewReader(text), runtimeapi.MaxAlarmListBytes, &read), tc.name)
		assert.GreaterOrEqual(t, len(read.Alarms), tc.atLeast, tc.name)
		assert.Equal(t, tc.count, read.Count, tc.name)
	}
}
