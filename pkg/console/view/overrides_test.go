package view

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	authorizationv1 "k8s.io/api/authorization/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console/access"
)

// Req: A-13, E-01
func TestPagesShowOverridesInEffect(t *testing.T) {
	s := plantOf(withLogic(plugintest.Bypassed(time.Hour), plugintest.Unlocked("bob", time.Minute), plugintest.Unlocked("eve", 0)),
		device("pump", "192.0.2.1:502", physical.ModuleFault, "Timeout", plugintest.OutOfService))
	row := plantRows(s, alarmsOf(s), nil, now)[0]
	assert.Equal(t, []string{"overfill"}, row.Bypassed)
	assert.Equal(t, []string{"bob"}, row.Unlocked)

	all := append(unitHeadOf(s, alarmsOf(s), "mixing", now).TimedOverrides, deviceRows(s, now)[0].TimedOverrides...)
	want := []string{"Bypass overfill ada 1h0m0s new sensor", "Unlock bob ada 1m0s change 1042", "OutOfService  ada 1h0m0s new seal"}
	assert.Equal(t, want, names(all, func(o TimedOverride) string {
		return fmt.Sprintf("%s %s %s %s %s", o.Type, o.Subject, o.User, time.UnixMilli(o.Until).Sub(now), o.Reason)
	}))
}

// Req: A-13
func TestExpiredOverrideHidesNoFailure(t *testing.T) {
	s := plantOf(mixer("mixing"), wire("mixing", "pump"),
		device("pump", "192.0.2.1:502", physical.ModuleFault, "Timeout", plugintest.OutOfService))
	for at, want := range map[time.Time]Mark{now: MarkFunctionCheck, now.Add(2 * time.Hour): MarkFailure} {
		assert.Equal(t, want, plantRows(s, sortedAlarms(s), nil, at)[0].Mark)
		assert.Equal(t, want, AbnormalUnitsOf(s, at).First[0].Mark)
	}
}

// Req: A-13, U-01
func TestOverrideButtonsNeedTheirPermissions(t *testing.T) {
	rule := func(verb, resource string, names ...string) authorizationv1.ResourceRule {
		return authorizationv1.ResourceRule{
			APIGroups: []string{physical.GroupName}, Verbs: []string{verb}, Resources: []string{resource}, ResourceNames: names,
		}
	}
	type rules = []authorizationv1.ResourceRule
	ofUnits, ofModules := rule("create", "units/override"), rule("create", "iomodules/override")
	// Each result is for the Unit a, a device of the Units a and b, and a device of no Unit.
	for want, granted := range map[string]rules{
		"[- - -]":             {rule("override", "units/command"), rule("patch", "iomodules")},
		"[end end end]":       {ofUnits, ofModules},
		"[begin - -]":         {ofUnits, rule("override", "units/command")},
		"[begin end end]":     {ofUnits, ofModules, rule("override", "units/command", "a")},
		"[begin begin end]":   {ofUnits, ofModules, rule("override", "units/command", "a", "b")},
		"[- begin begin]":     {rule("create", "units/override", "b"), ofModules, rule("override", "units/command")},
		"[begin begin begin]": {rule("*", "*")},
	} {
		s := plantOf(mixer("a"), mixer("b"), wire("a", "shared"), wire("b", "shared"),
			device("shared", "192.0.2.1:502", physical.ModuleOnline, ""), device("unused", "192.0.2.2:502", physical.ModuleOnline, ""))
		s.Permissions = access.PermissionsOf(granted)
		devices := deviceRows(s, now)
		all := []Overrides{unitHeadOf(s, alarmsOf(s), "a", now).Overrides, devices[0].Overrides, devices[1].Overrides}
		assert.Equal(t, want, fmt.Sprint(names(all, func(o Overrides) string {
			switch {
			case o.MayBeginOverride:
				return "begin"
			case o.MayEndOverride:
				return "end"
			default:
				return "-"
			}
		})))
	}
}

// A device that is in service can have a pending stop too.
//
// Req: U-02
func TestTileShowsPendingStopInEachState(t *testing.T) {
	for _, state := range []physical.UnitState{physical.UnitIdle, physical.UnitRunning, physical.UnitStopped} {
		unit := mixer("mixing", plugintest.InState(state))
		unit.Status.OutOfService = []physical.DeviceOutOfService{{Name: "pump", PendingStop: physical.PendingStopPending}}
		s := plantOf(unit, wire("mixing", "pump"), device("pump", "192.0.2.1:502", physical.ModuleOnline, ""))
		row := rowOf(s, alarmsOf(s), unit, now)
		assert.Len(t, row.PendingStops, 1, state)
		assert.True(t, row.Abnormal, state)
		assert.False(t, row.NotSafe, state)
		assert.Empty(t, row.Mark, state)
		assert.NotContains(t, fmt.Sprint(row), "service", state)
	}
}
