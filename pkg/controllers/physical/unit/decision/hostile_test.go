package decision

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// statusCapacity is the space that package object reserves for the status of a Unit. etcd refuses larger objects.
const statusCapacity = 1 << 20

// storable fails if the decision cannot be stored and read again.
func storable(t *testing.T, f Facts, d Result) {
	t.Helper()
	unit := f.Unit.DeepCopy()
	unit.Status = d.Status
	assert.LessOrEqual(t, unit.Size(), statusCapacity/2)
	text, err := json.Marshal(unit)
	if err == nil {
		err = json.Unmarshal(text, &v1alpha1.Unit{})
	}
	assert.NoError(t, err)
}

func long(prefix string, i int) string {
	return fmt.Sprintf("%s%06d%s", prefix, i, strings.Repeat("x", 253-len(prefix)-6))
}

// Users who may edit the namespace control the runtime's pod. A status that cannot be stored would lose the hold.
//
// Req: P-12, P-16, P-16b
func TestHostileReportedStateCannotBlockHold(t *testing.T) {
	names := make([]string, 400_000)
	for i := range names {
		names[i] = fmt.Sprintf("m%d", i)
	}
	// A text of this size is too large for storable.
	huge := testkit.Cases(statusCapacity/2, 3<<20)
	longName := strings.Repeat("c", 1000)
	east := time.FixedZone("far west", -23*3600)
	const device = v1alpha1.HoldCauseDevice
	flow := deviceDecision("flow").Causes
	for name, localDecision := range map[string]runtimeapi.LocalDecision{
		"400,000 modules":   *deviceDecision(names...),
		"huge texts":        *localDecisionOf(device, strings.Repeat("\xff<", huge/3), strings.Repeat("\x00<", huge/3), "../flow", ""),
		"an unknown cause":  *localDecisionOf("Dance", "", "flow"),
		"without a cause":   {ID: "l", At: begin()},
		"without a time":    {ID: "l", Causes: flow},
		"in the year 10000": {ID: "l", At: time.Date(9999, 12, 31, 23, 59, 59, 0, east), Causes: flow},
		"a very long ID":    {ID: strings.Repeat("l", huge), At: begin(), Causes: flow},
	} {
		for _, state := range []isa88.State{isa88.Running, isa88.Held} {
			t.Run(fmt.Sprintf("%s, %s", name, state), func(t *testing.T) {
				f := factsOf(unitIn(state), moduleIn("flow", v1alpha1.ModuleFault))
				f.Runtime.Reported.LocalDecision = &localDecision
				f.Runtime.Reported.Runtime.ConfigError = strings.Repeat("c", 1<<20)
				text := strings.Repeat("\x00<", huge/2)
				f.Runtime.Reported.FailedStop = &v1alpha1.FailedStop{ID: text, Tag: text, Message: text, ClearedAt: at(0)}
				f.Runtime.Reported.Refusals = []runtimeapi.Refusal{{IOModule: text, Message: text}}
				for i := range 2000 {
					f.Runtime.Reported.Blockers = append(f.Runtime.Reported.Blockers, v1alpha1.UnitBlocker{
						Reason: text, Object: longName, Message: longName, Overridable: true,
					})
					f.Runtime.Reported.Outstanding = append(f.Runtime.Reported.Outstanding, runtimeapi.HoldWrite{
						ControlModule: longName, Name: fmt.Sprint(i), Reason: "No",
					})
					f.Runtime.Reported.UnsafeTags = append(f.Runtime.Reported.UnsafeTags, fmt.Sprint(i, longName))
					f.Runtime.Reported.UnknownTags = f.Runtime.Reported.UnsafeTags
					f.Runtime.Reported.Modules = append(f.Runtime.Reported.Modules, runtimeapi.ModuleConnection{
						Name: "flow", UID: "uid-of-flow", Known: true, Reason: longName,
					})
				}
				d := Decide(f)
				is := isa88.State(d.Status.State)
				assert.False(t, isa88.Holdable(is), "have state %s", is)
				assert.True(t, d.Status.FailedStop.Latched())
				assert.False(t, slices.ContainsFunc(d.Status.Blockers, func(b v1alpha1.UnitBlocker) bool { return b.Overridable }))
				storable(t, f, d)
				// The second decision is as small, and the local decision is acknowledged.
				f = storedFacts(f, d)
				d = Decide(f)
				assert.LessOrEqual(t, len(d.Status.Hold.Causes), v1alpha1.MaxHoldCauses)
				storable(t, f, d)
				assert.Equal(t, localDecision.ID, DesiredStateOf(f.Unit, f.Runtime).AcknowledgedDecision)
			})
		}
	}
}

// Req: P-16b
func TestFailedStopKeepsReasonAfterLongNames(t *testing.T) {
	name := strings.Repeat("n", 63)
	tag := name + "/" + name
	message := tag + " was not safe: expected the safe value false, but the device reported true; " + name +
		" refused the safe value of " + tag + ": " + strings.Repeat("r", 200)
	f := factsOf(unitIn(isa88.Held))
	f.Runtime.Reported.FailedStop = &v1alpha1.FailedStop{ID: "f", Tag: tag, Message: message}
	assert.Equal(t, message, Decide(f).Status.FailedStop.Message)
}

// Req: P-16
func TestHoldOfThousandsOfModulesFitsStore(t *testing.T) {
	var modules []Module
	for i := range 20_000 {
		m := moduleIn(long("m", i), v1alpha1.ModuleFault)
		m.reason = strings.Repeat("R", 128)
		modules = append(modules, m)
	}
	f := factsOf(unitIn(isa88.Running), modules...)
	d := Decide(f)
	assert.Equal(t, v1alpha1.UnitHolding, d.Status.State)
	assert.Len(t, d.Status.Hold.Causes, v1alpha1.MaxHoldCauses)
	storable(t, f, d)

	// An override must leave room for a later hold.
	f.Unit = unitIn(isa88.Idle)
	f.Unit.Status.LastCommand = command(v1alpha1.CommandStart)
	f.Unit.Status.LastCommand.Override = true
	d = Decide(f)
	assert.Equal(t, v1alpha1.UnitIdle, d.Status.State)
	assert.Equal(t, v1alpha1.CommandRefused, d.Status.LastCommand.Outcome)
	f.Modules = modules[:maxOverridden]
	d = Decide(f)
	assert.Equal(t, v1alpha1.UnitRunning, d.Status.State)
	assert.Len(t, d.Status.Overridden, maxOverridden)
	storable(t, f, d)
}

func TestLocalDecisionWithUnknownCauseHoldsTheUnit(t *testing.T) {
	f := factsOf(unitIn(isa88.Running))
	f.Runtime.Reported.LocalDecision = localDecisionOf("Dance", "", "flow")
	assert.Equal(t, v1alpha1.HoldCauseSystem, Decide(f).Status.Hold.Cause())
}
