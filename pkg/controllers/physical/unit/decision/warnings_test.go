package decision

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestWarningsAreShort(t *testing.T) {
	for length := 1; length < 254; length++ {
		name := strings.Repeat("n", length)
		d := &statusBuilder{Facts: factsOf(unitIn(isa88.Idle))}
		d.Unit.Status.TimedOverrides = []v1alpha1.TimedOverride{{Type: v1alpha1.OverrideBypass, Subject: name, Until: *at(time.Hour)}}
		for range 100 {
			d.Unit.Spec.Interlocks = append(d.Unit.Spec.Interlocks, v1alpha1.Interlock{Name: name})
			d.Runtime.Reported.Alarms = append(d.Runtime.Reported.Alarms, runtimeapi.Alarm{Summary: name})
			d.WrittenElsewhere = append(d.WrittenElsewhere, runtimeapi.TagKey{Name: name})
		}
		warnings := d.warnings(command(v1alpha1.CommandStart))
		require.Len(t, warnings, 3)
		for _, warning := range warnings {
			require.LessOrEqual(t, len(warning.Message), 200)
		}
	}
}

func TestMain(m *testing.M) { golden.Main(m) }

// Req: S-13
func TestWarningHasValueOfBypassedInterlock(t *testing.T) {
	d := &statusBuilder{Facts: factsOf(unitIn(isa88.Idle))}
	start := command(v1alpha1.CommandStart)
	d.Unit.Status.LastCommand = start
	stillTrue := map[string]string{"undeclared": "tank/level was 95"}
	for name := range strings.FieldsSeq("a b c d e f") {
		d.Unit.Spec.Interlocks = append(d.Unit.Spec.Interlocks, v1alpha1.Interlock{Name: name})
		bypass := v1alpha1.TimedOverride{Type: v1alpha1.OverrideBypass, Subject: name, Until: *at(time.Hour)}
		d.Unit.Status.TimedOverrides = append(d.Unit.Status.TimedOverrides, bypass)
		d.Runtime.Reported.Outlook.TrueInterlocks = append(d.Runtime.Reported.Outlook.TrueInterlocks, name)
		stillTrue[name] = "tank/level was 95, above 90\x00"
	}
	delete(stillTrue, "a")
	d.Runtime.Reported.Permissive = &runtimeapi.Permissive{Check: start.ID, StillTrue: stillTrue}
	for _, warning := range d.warnings(start) {
		assert.Equal(t, v1alpha1.ReasonBypassed, warning.Reason)
		golden.Record(t, warning.Message)
	}
	a := advisor{statusBuilder: d, available: []v1alpha1.AvailableCommand{{Command: v1alpha1.CommandStart}}}
	assert.Len(t, a.checkOfBypasses(), 2, "more steps would not fit into the status")
}
