package units

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// Req: E-13
func TestErrorsEndWithTheNextStep(t *testing.T) {
	held := plugintest.HeldByInterlock("overfill")
	//nolint:revive // The advice of the server is a full sentence.
	refusal := apierrors.NewConflict(v1alpha1.Resource("units"), "mixer", errors.New("RESTART is refused: overfill; next: Close the hose."))
	refused := newSession(plugintest.Mixer(held, plugintest.NeedsDraining))
	refused.HandleUnits(func(*v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) { return nil, refusal }, nil, nil)
	assert.Contains(t, refused.Run(t, "restart", "mixer").ErrOut, "restart mixer --manual")

	failed := atSecondStep("start").ThenUnit(t, held, plugintest.InState(v1alpha1.UnitHolding)).ThenUnit(t, held, plugintest.NeedsDraining)
	assert.Contains(t, failed.Run(t, "start", "mixer").ErrOut, "restart mixer --manual")
}

func TestBadQualityInterlockIsNotCalledTripped(t *testing.T) {
	unit := plugintest.Mixer(plugintest.WithLogic, plugintest.Overfilled)
	unit.Status.Interlocks[0].BadQualityTag = "tank/level"
	shown := fmt.Sprint(Row(unit, nil, plugintest.Now()), Details(unit, plugintest.Now()))
	assert.Contains(t, shown, "tank/level has no value")
	assert.NotContains(t, shown, "tripped")

	plugintest.HeldByInterlock("overfill")(unit)
	unit.Status.Hold.Causes[0].BadQualityTag = "tank/level"
	assert.NotContains(t, fmt.Sprint(Row(unit, nil, plugintest.Now())), "overfill")
}

// Req: E-13
func TestLastResortHasNoCommandLine(t *testing.T) {
	for _, fallback := range []v1alpha1.AdviceStep{
		{Action: v1alpha1.AdviceBypass, Object: "door"},
		{Action: v1alpha1.AdviceOutOfService, Object: "plc"},
		{Action: v1alpha1.AdviceCommand, Command: v1alpha1.CommandClear, Override: true},
		{Action: v1alpha1.AdviceCommand, Command: v1alpha1.CommandReset, Manual: true},
	} {
		unit := plugintest.Mixer()
		unit.Status.Advice = &v1alpha1.UnitAdvice{Steps: []v1alpha1.AdviceStep{{Action: v1alpha1.AdviceRepair}}, Fallback: &fallback}
		shown := fmt.Sprint(AdviceDetails(unit))
		assert.Contains(t, shown, "Last resort")
		assert.NotContains(t, shown, "kubectl")
	}
}

func TestAdvisedWriteHasTheKnownValue(t *testing.T) {
	for value, want := range map[string]string{"-40.5": " tank/set=-40.5", "": " tank/set=VALUE", "a; b": " 'tank/set=a; b'"} {
		step := v1alpha1.AdviceStep{Action: v1alpha1.AdviceWrite, Object: "tank/set", Value: value}
		assert.Contains(t, commandLine(plugintest.Mixer(), step), want)
	}
}

func TestHoldOfIdleUnitNeedsNoLocalStop(t *testing.T) {
	refusal := apierrors.NewConflict(v1alpha1.Resource("units"), "mixer", errors.New("not allowed"))
	for _, test := range []struct {
		args        string
		state       v1alpha1.UnitState
		unreadable  bool
		stopLocally bool
	}{
		{args: "hold mixer", state: v1alpha1.UnitIdle},
		{args: "hold --all", state: v1alpha1.UnitIdle},
		{args: "hold mixer", state: v1alpha1.UnitIdle, unreadable: true, stopLocally: true},
		{args: "hold mixer other", state: v1alpha1.UnitIdle, stopLocally: true},
		{args: "hold mixer", state: v1alpha1.UnitStopping, stopLocally: true},
		{args: "stop mixer", state: v1alpha1.UnitIdle, stopLocally: true},
	} {
		s := newSession(plugintest.Mixer(plugintest.InState(test.state)))
		s.HandleUnits(func(*v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) { return nil, refusal }, nil, nil)
		if test.unreadable {
			s.Fail("get", "units", errors.New("no answer"))
		}
		s.RunUnrecorded(strings.Fields(test.args)...)
		assert.NotZero(t, s.Code, "%+v", test)
		assert.Equal(t, test.stopLocally, strings.Contains(s.ErrOut, StopLocally), "%+v", test)
	}
}

func TestManualResetWarnsOnlyOfItsBlockers(t *testing.T) {
	for reason, concernsManual := range map[string]bool{
		v1alpha1.ReasonStopFailed:       true,
		v1alpha1.ReasonStopUnproven:     true,
		v1alpha1.ReasonNotSafe:          true,
		v1alpha1.ReasonSafeStateUnknown: true,
		v1alpha1.ReasonModuleFault:      false,
		v1alpha1.ReasonInterlockTripped: false,
	} {
		warnings := func(flag string) string {
			blocked := plugintest.Blocked(v1alpha1.UnitBlocker{Reason: reason, Message: reason})
			s := newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitStopped), blocked))
			s.HandleUnits(plugintest.Done(v1alpha1.UnitIdle), nil, nil)
			return s.RunUnrecorded("reset", "mixer", "--override", "--reason", "r", flag).ErrOut
		}
		assert.Contains(t, warnings("--manual=false"), reason)
		assert.Equal(t, concernsManual, strings.Contains(warnings("--manual"), reason), reason)
		assert.NotContains(t, warnings("--manual"), "more blocker")
	}
}
