package unit

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// Req: S-13
func TestStartWarnsAboutOutputsAndAlarms(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		for _, namespace := range []string{ns, "secret"} {
			m := &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "flow"}}
			m.Spec.Protocol = v1alpha1.ProtocolModbus
			m.Spec.Modbus = &v1alpha1.ModbusConnection{Endpoint: "tcp://192.0.2.1"}
			m.Status.State = v1alpha1.ModuleOnline
			p.store(moduleResource, m)
		}
		other := writerOf("secret", 1, 4)
		other.Namespace = "secret"
		p.store(moduleOfTags, other)
		mixer := writerOf("mixer", 1, 2, 3, 4)
		for i := 1; i < len(mixer.Spec.Tags); i++ {
			mixer.Spec.Tags[i].SafeValue = nil
		}
		mixer.Spec.Tags[1].Role = v1alpha1.TagRoleSetpoint
		mixer.Spec.Tags[2].Role = v1alpha1.TagRoleWatchdog
		mixer.Spec.Tags[3].Access = v1alpha1.AccessRead
		p.idleWriters(mixer, writerOf("press", 5))
		p.runtimes.set("mixer", func(u *fakeRuntime) {
			u.reported.Alarms = []runtimeapi.Alarm{{Summary: "tank/pressure above 80 bar\x00"}, {Summary: "ended", Until: time.Now()}}
		})
		time.Sleep(2 * time.Second)
		p.send("press", v1alpha1.CommandStart, false)
		assert.Empty(t, p.want("press", isa88.Running).Status.LastCommand.Warnings)
		p.send("mixer", v1alpha1.CommandStart, false)
		var reasons []string
		for _, warning := range p.want("mixer", isa88.Running).Status.LastCommand.Warnings {
			reasons = append(reasons, warning.Reason)
			golden.Record(t, warning.Message)
		}
		assert.Equal(t, []string{"AlarmsActive", "WrittenByOtherTag"}, reasons)
	})
}

func TestWarningsAreShort(t *testing.T) {
	for length := 1; length < 254; length++ {
		name := strings.Repeat("n", length)
		d := &statusBuilder{facts: factsOf(unitIn(isa88.Idle))}
		d.unit.Status.TimedOverrides = []v1alpha1.TimedOverride{{Type: v1alpha1.OverrideBypass, Subject: name, Until: *at(time.Hour)}}
		for range 100 {
			d.unit.Spec.Interlocks = append(d.unit.Spec.Interlocks, v1alpha1.Interlock{Name: name})
			d.runtime.reported.Alarms = append(d.runtime.reported.Alarms, runtimeapi.Alarm{Summary: name})
			d.writtenElsewhere = append(d.writtenElsewhere, runtimeapi.TagKey{Name: name})
		}
		warnings := d.warnings(command(v1alpha1.CommandStart))
		require.Len(t, warnings, 3)
		for _, warning := range warnings {
			require.LessOrEqual(t, len(warning.Message), 200)
		}
	}
}

// Req: S-13
func TestWarningHasValueOfBypassedInterlock(t *testing.T) {
	d := &statusBuilder{facts: factsOf(unitIn(isa88.Idle))}
	start := command(v1alpha1.CommandStart)
	d.unit.Status.LastCommand = start
	stillTrue := map[string]string{"undeclared": "tank/level was 95"}
	for name := range strings.FieldsSeq("a b c d e f") {
		d.unit.Spec.Interlocks = append(d.unit.Spec.Interlocks, v1alpha1.Interlock{Name: name})
		bypass := v1alpha1.TimedOverride{Type: v1alpha1.OverrideBypass, Subject: name, Until: *at(time.Hour)}
		d.unit.Status.TimedOverrides = append(d.unit.Status.TimedOverrides, bypass)
		d.runtime.reported.Outlook.TrueInterlocks = append(d.runtime.reported.Outlook.TrueInterlocks, name)
		stillTrue[name] = "tank/level was 95, above 90\x00"
	}
	delete(stillTrue, "a")
	d.runtime.reported.Permissive = &runtimeapi.Permissive{Check: start.ID, StillTrue: stillTrue}
	for _, warning := range d.warnings(start) {
		assert.Equal(t, v1alpha1.ReasonBypassed, warning.Reason)
		golden.Record(t, warning.Message)
	}
	a := advisor{statusBuilder: d, available: []v1alpha1.AvailableCommand{{Command: v1alpha1.CommandStart}}}
	assert.Len(t, a.checkOfBypasses(), 2, "more steps would not fit into the status")
}
