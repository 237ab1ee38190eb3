package conditions_test

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/lint"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// The bath has a heater, and a transmitter that maps 4000 to 20000 µA to 0 to 160 °C.
const (
	bathInput  = `address: "input:0", dataType: int16, scaling: {factor: 0.01, offset: -40}`
	bathBounds = `validRange: {low: -3.9, high: 170}`
	heaterOff  = "coil:0=false"

	brokenWire, at50Degrees, at175Degrees = int16(0), int16(9000), int16(21500)
)

// bath has the manifests of a Unit. Its tag m/temp has a low alarm, and both bounds.
type bath struct {
	device v1alpha1.IOModule
	tags   v1alpha1.ControlModule
	unit   v1alpha1.Unit
}

func newBath(t *testing.T, inherited bool, logic string) *bath {
	channels, temp := "", bathInput+", "+bathBounds
	if inherited {
		channels, temp = "{name: temp, "+temp+"}", "channel: temp"
	}
	b := &bath{}
	require.NoError(t, yaml.UnmarshalStrict(fmt.Appendf(nil,
		`{metadata: {name: plc}, spec: {protocol: modbus, modbus: {endpoint: "tcp://127.0.0.1:502"}, channels: [%s]}}`,
		channels), &b.device))
	require.NoError(t, yaml.UnmarshalStrict(fmt.Appendf(nil, `{metadata: {name: m}, spec: {unitRef: {name: mixer}, tags: [
  {name: temp, ioModuleRef: {name: plc}, %s, alarm: {low: 10, instruction: Heat it.}},
  {name: lid, ioModuleRef: {name: plc}, address: "discrete:0", dataType: bool},
  {name: heater, ioModuleRef: {name: plc}, address: "coil:0", dataType: bool, access: ReadWrite, safeValue: "false"}]}}`, temp), &b.tags))
	require.NoError(t, yaml.UnmarshalStrict(fmt.Appendf(nil, `{metadata: {name: mixer}, spec: {%s}}`, logic), &b.unit))
	v1alpha1.SetObjectDefaults_IOModule(&b.device)
	v1alpha1.SetObjectDefaults_ControlModule(&b.tags)
	v1alpha1.SetObjectDefaults_Unit(&b.unit)
	return b
}

var boundAdvice = regexp.MustCompile(`give the tag the range of its sensor, and remove that bound with "(validRange: .*)"$`)

// obey does what the only warning says, and requires that none remains.
func (b *bath) obey(t *testing.T) {
	objects := []metav1.Object{&b.device, &b.tags, &b.unit}
	findings := lint.All(t.Context(), objects)
	require.Len(t, findings, 1)
	advice := boundAdvice.FindStringSubmatch(findings[0].String())
	require.NotNil(t, advice, findings[0].String())

	temp := &b.tags.Spec.Tags[0]
	temp.ValidRange = nil
	require.NoError(t, yaml.UnmarshalStrict([]byte("{range: {low: 0, high: 160}, "+advice[1]+"}"), temp))
	require.Empty(t, lint.All(t.Context(), objects))
}

// run starts the Unit, and heats the bath at 50 °C.
func (b *bath) run(s *Site, lid bool) *FakeDevice {
	config := plantconfig.Of(plantconfig.Objects{Unit: &b.unit, ControlModules: []*v1alpha1.ControlModule{&b.tags}})
	var tags []string
	for _, tag := range config.Tags {
		tags = append(tags, InJSON(tag))
	}
	plc := s.Device("uid-plc")
	plc.Set("input:0", at50Degrees)
	plc.Set("discrete:0", lid)
	plc.Set("coil:0", false)
	logic := InJSON(config.Logic)
	s.RunDevices([]string{ModuleEntry("plc", 1, InJSON(b.device.Spec))}, logic[1:len(logic)-1], tags...)
	s.WriteTag("m/heater", "true")
	After(2 * time.Second)
	return plc
}

// Req: F-16
func TestRemovedBoundTripsSoonerAndLosesNothing(t *testing.T) {
	const withLid = `, and: [{tag: m/lid, in: ["true"]}]`
	for name, c := range map[string]struct {
		condition string
		lid       bool
		reading   int16
		stopsIn   time.Duration
	}{
		"high, excursion":              {"above: 80", false, at175Degrees, nextReading},
		"high, broken wire":            {"above: 80", false, brokenWire, afterFaultTime},
		"low, excursion, broken wire":  {"below: 5", false, brokenWire, nextReading},
		"low, short circuit":           {"below: 5", false, at175Degrees, afterFaultTime},
		"with and, excursion":          {"above: 80" + withLid, true, at175Degrees, nextReading},
		"with false and, broken wire":  {"below: 5" + withLid, false, brokenWire, afterFaultTime},
		"with long delay, broken wire": {"below: 5, for: 10m", false, brokenWire, afterFaultTime},
	} {
		for _, inherited := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, inherited %t", name, inherited), func(t *testing.T) {
				b := newBath(t, inherited, "completeWhen: {tag: m/temp, below: 20}, interlocks: [{name: i, tag: m/temp, "+c.condition+"}]")
				b.obey(t)
				Bubble(t, func(t *testing.T, s *Site) {
					plc := b.run(s, c.lid)
					require.Equal(t, "coil:0=true", plc.Writes())
					plc.Set("input:0", c.reading)
					After(c.stopsIn)
					assert.Contains(t, plc.Writes(), heaterOff)
					assert.True(t, s.ReportedState().LocalDecision.Holds(), "a hold, and not the end of the batch")
				})
			})
		}
	}
}

// Req: F-16
func TestSafeWhenWithoutBoundDetectsBothFaults(t *testing.T) {
	for _, inherited := range []bool{false, true} {
		b := newBath(t, inherited, "safeWhen: [{tag: m/temp, below: 60}]")
		b.obey(t)
		for reading, want := range map[int16]string{brokenWire: "m/temp has no good value", at175Degrees: "not below 60"} {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := b.run(s, false)
				plc.Set("input:0", reading)
				s.Next(isa88.Holding)
				assert.NotEqual(t, "True", s.ObserveFor(15*time.Second, plc).SafeState)
				assert.Contains(t, s.ReportedState().Equipment.Message, want)
			})
		}
	}
}

// Req: F-16
func TestCauseOfHoldHasRejectedReading(t *testing.T) {
	const want = "the reading 175 is outside validRange"
	Bubble(t, func(t *testing.T, s *Site) {
		plc := newBath(t, false, "interlocks: [{name: hot, tag: m/temp, above: 80}]").run(s, false)
		plc.Set("input:0", at175Degrees)
		After(8 * time.Second)
		assert.Contains(t, plc.Writes(), heaterOff)
		assert.Contains(t, s.Causes(), want)
		assert.Contains(t, InJSON(s.Permissive(isa88.Held, Checks(v1alpha1.CommandRestart))), want)
	})
}
