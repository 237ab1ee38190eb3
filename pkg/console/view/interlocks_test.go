package view

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

type unitEdits = []func(*physical.Unit)

func withLogic(edits ...func(*physical.Unit)) *physical.Unit {
	return mixer("mixing", append(unitEdits{plugintest.WithLogic}, edits...)...)
}

// Req: E-02, E-03
func TestPlantShowsSequences(t *testing.T) {
	idle := plugintest.InState(physical.UnitIdle)
	for want, edits := range map[string]unitEdits{
		"0 HOLD Step 3 of 3: wait 2s.": {
			plugintest.InState(physical.UnitResetting), plugintest.AtStep(physical.SequenceReset, physical.SequenceRunning, 3),
		},
		"0 RESET The run has ended.": {plugintest.InState(physical.UnitComplete)},
		"0 Not ready – no tank and 1 more.": {
			idle, plugintest.UnitCondition(physical.ConditionReady, metav1.ConditionTrue, "AsExpected", ""),
			plugintest.Blocked(physical.UnitBlocker{Message: "no tank"}, physical.UnitBlocker{Message: "no pump"}),
		},
	} {
		s := plantOf(withLogic(edits...))
		row := plantRows(s, alarmsOf(s), nil, now)[0]
		have := strings.Join(strings.Fields(fmt.Sprintln(row.Priority, row.Command, row.Subject, row.What, row.Todo, row.Step)), " ")
		assert.True(t, strings.HasPrefix(have, want), "want %q, have %q", want, have)
	}
}

// Req: A-12
func TestPageShowsOnlyBlockersOfServer(t *testing.T) {
	head := func(edits ...func(*physical.Unit)) UnitHead {
		s := plantOf(withLogic(edits...), wire("mixing", "pump"), device("pump", "192.0.2.1:502", physical.ModuleFault, "Timeout"))
		return unitHeadOf(s, alarmsOf(s), "mixing", now)
	}
	assert.Empty(t, head(plugintest.HeldByFault("pump"), plugintest.Overfilled).Blockers)

	blocked := head(plugintest.Blocked(
		physical.UnitBlocker{Reason: physical.ReasonDeviceReplaced, Object: "pump", Message: "pump: another device answers"},
		physical.UnitBlocker{Reason: "OfALaterVersion", Overridable: true, Message: "the lid is open"},
	), func(u *physical.Unit) { u.Status.BlockerCount = 9 })
	assert.Equal(t, []Blocker{{What: "pump: another device answers."}, {What: "the lid is open.", Overridable: true}}, blocked.Blockers)
	assert.Equal(t, 7, blocked.UnlistedBlockers)
}

// Req: E-02
func TestCommandsNameTheirSteps(t *testing.T) {
	neverStarted := func(u *physical.Unit) {
		u.Status = physical.UnitStatus{State: physical.UnitStopped, Hold: &physical.UnitHold{PreviousState: physical.UnitIdle}}
	}
	for want, unit := range map[string]*physical.Unit{
		"[RESET true 3 ABORT false 0]":              withLogic(neverStarted),
		"[START true 3 STOP false 0 ABORT false 0]": withLogic(plugintest.InState(physical.UnitIdle)),
		"[STOP false 3 ABORT false 3]":              withLogic(plugintest.HeldBySequence(physical.UnitResetting)),
		"[RESET true 3 STOP false 3 ABORT false 3]": withLogic(plugintest.InState(physical.UnitComplete)),
		"[RESET true 0 STOP false 0 ABORT false 0]": mixer("mixing", plugintest.InState(physical.UnitComplete)),
	} {
		automatic := slices.DeleteFunc(commandsOf(unit), func(c AllowedCommand) bool { return c.Manual || c.Blocked })
		have := names(automatic, func(c AllowedCommand) string { return fmt.Sprintf("%s %t %d", c.Name, c.Starts, len(c.Steps)) })
		assert.Equal(t, want, fmt.Sprint(have))
	}
}

// Req: E-03
func TestConditionsShowTheTextsOfTags(t *testing.T) {
	plc := wire("mixing", "state")
	plc.Name = "plc"
	plc.Spec.Tags[0].DataType = physical.DataTypeUint16
	plc.Spec.Tags[0].Texts = map[string]string{"17": "Complete"}
	s := plantOf(withLogic(), plc, device("state", "192.0.2.1:502", physical.ModuleOnline, "Connected"))
	assert.Equal(t, "plc/state is 17 (Complete)", unitHeadOf(s, alarmsOf(s), "mixing", now).Completion.Condition)
}

func TestAnyReportedStepIsSafeToShow(t *testing.T) {
	for step := int32(-1); step <= 5; step++ {
		for steps := int32(2); steps <= 4; steps++ {
			unit := withLogic()
			unit.Status.Sequence = &physical.SequenceStatus{
				Name: physical.SequenceStart, Phase: physical.SequenceRunning, Step: step, Steps: steps,
			}
			assert.Equal(t, step == 2 && steps == 3, awaitedTag(unit) == "pump-3/flow", "step %d of %d", step, steps)
		}
	}
}
