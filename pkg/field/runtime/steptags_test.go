package runtime

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Req: E-07
func TestTagsOfStepsAreNeverRestored(t *testing.T) {
	for _, name := range v1alpha1.SequenceNames() {
		bubble(t, func(t *testing.T, s *site) {
			until := `{"until":{"tag":"m/valve","above":1,"timeout":"1s"}}`
			s.equip(fmt.Sprintf(`"sequences":{%q:[%s,%s]}`, name, write("pump", "true"), until), time.Second)
			s.next(isa88.Running)
			s.next(isa88.Holding)
			after(3 * time.Second)
			require.Equal(t, "false Good", s.show("m/pump"), name)
			assert.Nil(t, s.tag("m/pump").BeforeHold, name)
			assert.Equal(t, new("100"), s.tag("m/valve").BeforeHold, "%s: a step only reads the valve", name)
		})
	}
}

// Req: E-07
func TestWritesToCommandsAndBoolsOfStepsNeedOverride(t *testing.T) {
	for _, tc := range []struct {
		name, entry string
		atDevice    any
		value       string
		guarded     bool
	}{
		{"command", `"dataType":"uint16","access":"Write"`, nil, "4", true},
		{"declared bool", `"dataType":"bool","access":"Write","holdValue":"0"`, nil, "1", true},
		{"bool of the device", `"access":"ReadWrite","holdValue":"0"`, false, "1", true},
		{"number of the device", `"access":"ReadWrite","holdValue":"0"`, uint16(0), "1", false},
		{"setpoint", `"dataType":"uint16","access":"Write","holdValue":"0"`, nil, "1", false},
		{"unknown type, true", `"access":"Write","holdValue":"0"`, nil, "true", true},
		{"unknown type, 1.0", `"access":"Write","holdValue":"0"`, nil, "1.0", true},
		{"unknown type, 40", `"access":"Write","holdValue":"0"`, nil, "40", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(`"sequences":{"reset":[`+write("out", "0")+`]}`, time.Second, tagEntry("m/out", "plc", tc.entry))
				if tc.atDevice != nil {
					plc.set("out", tc.atDevice)
				}
				after(2 * time.Second)
				s.next(isa88.Running)
				request := runtimeapi.WriteRequest{UID: "unit-1", Writes: []runtimeapi.TagWrite{
					{TagKey: runtimeapi.ParseTagKey("m/pump"), Value: "true"}, {TagKey: runtimeapi.ParseTagKey("m/out"), Value: tc.value},
				}}
				if tc.guarded {
					_, refusal := s.Write(t.Context(), request)
					require.NotNil(t, refusal)
					assert.Contains(t, refusal.Message, "m/out belongs to the Unit's sequences")
					assert.Empty(t, plc.writes())
					request.Override = true
				}
				response, refusal := s.Write(t.Context(), request)
				require.Nil(t, refusal)
				assert.True(t, response.Results[1].Done, response.Results[1].Message)
				assert.Contains(t, plc.writes(), "pump=true out=")
			})
		})
	}
}
