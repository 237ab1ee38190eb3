package view

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console/access"
)

// Req: E-13
func TestPageOffersOnlyThePossibleStep(t *testing.T) {
	overfilled := func(u *physical.Unit) {
		plugintest.HeldByInterlock("overfill")(u)
		plugintest.NeedsDraining(u)
		u.Status.Advice.Steps = append(u.Status.Advice.Steps, plugintest.AdviceTo(physical.CommandRestart).Next())
	}
	buttons := func(page UnitHead) []string {
		return names(page.Advice.Steps, func(s AdvisedStep) string { return s.Command })
	}

	page := pageOf([]access.Permission{access.Command, access.Start, access.Manual}, overfilled)
	assert.Equal(t, "MANUAL", page.Command)
	assert.Equal(t, []string{"", "MANUAL", "", ""}, buttons(page))
	assert.Equal(t, "overfill", page.Advice.Fallback.Bypass)
	for _, command := range page.Commands {
		assert.Equal(t, command.Label == "RESTART", command.Blocked, command.Label)
	}

	page = pageOf([]access.Permission{access.Command, access.Start}, overfilled)
	assert.Empty(t, page.Command)
	assert.NotContains(t, buttons(page), "MANUAL")
}

// Req: E-13
func TestOverrideWarnsOfDeviceThatSequenceNeeds(t *testing.T) {
	for failed, want := range map[string]string{
		"meter": "The sequence needs mixing/meter. If meter does not work by that step, START fails, and the Unit is held.",
		"lamp":  "",
	} {
		unit := mixer("mixing", plugintest.InState(physical.UnitIdle), func(u *physical.Unit) {
			u.Spec.Sequences = &physical.Sequences{Start: []physical.Step{
				{Write: &physical.WriteStep{Tag: "mixing/contactor", Value: "1"}},
				{Until: &physical.UntilStep{TagCondition: physical.TagCondition{Tag: "mixing/meter", Above: new(1.)}}},
			}}
			u.Status.Blockers = []physical.UnitBlocker{{Reason: physical.ReasonDeviceLost, Object: failed, Overridable: true}}
		})
		s := plantOf(unit, wire("mixing", "contactor", "meter", "lamp"))
		s.Permissions = access.Permissions{access.Command: {All: true}, access.Start: {All: true}}
		var warnings string
		for _, command := range unitHeadOf(s, alarmsOf(s), "mixing", now).Commands {
			warnings += command.Warning
		}
		assert.Equal(t, want, warnings, failed)
	}
}

// Req: E-13
func TestFormWarnsOfCommandThatIsNotAdvised(t *testing.T) {
	for advised, warns := range map[physical.UnitCommandName]bool{physical.CommandStop: true, physical.CommandRestart: false} {
		page := pageOf([]access.Permission{access.Command, access.Start}, func(u *physical.Unit) {
			plugintest.HeldByInterlock("overfill")(u)
			u.Status.Blockers = nil
			u.Status.Advice = plugintest.AdviceTo(advised)
		})
		warned := slices.DeleteFunc(page.Commands, func(c AllowedCommand) bool { return c.Warning == "" })
		assert.Equal(t, warns, len(warned) > 0, advised)
		for _, command := range warned {
			assert.Equal(t, "RESTART", command.Name)
			assert.Contains(t, command.Warning, "STOP")
		}
	}
}

// Req: E-13
func TestAdvisedClearWithOverrideIsOffered(t *testing.T) {
	for advised, fallback := range map[bool]*physical.AdviceStep{
		true:  {Action: physical.AdviceCommand, Command: physical.CommandClear, Override: true},
		false: {Action: physical.AdviceBypass, Object: "plc/state"},
	} {
		page := pageOf([]access.Permission{access.Command, access.Start}, heldByOperator, func(u *physical.Unit) {
			u.Status.Stop = &physical.UnitStop{Clear: physical.ClearNeedsOverride, Message: "plc/state is 6"}
			u.Status.Advice = &physical.UnitAdvice{Fallback: fallback}
		})
		needsOverride := func(c AllowedCommand) bool { return c.Name == "CLEAR" && c.Blocked && c.Overridable }
		assert.Equal(t, advised, slices.ContainsFunc(page.Commands, needsOverride))
	}
}
