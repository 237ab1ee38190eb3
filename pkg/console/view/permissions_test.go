package view

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console/access"
)

// Req: U-01
func TestButtonsAreThoseOfTheObject(t *testing.T) {
	s := plantOf(mixer("mixing"), mixer("drying"), device("pump", "192.0.2.1:502", physical.ModuleOnline, "Connected"),
		device("valve", "192.0.2.2:502", physical.ModuleOnline, "Connected"),
		plugintest.PendingMachine())
	s.Permissions = access.Permissions{
		access.Command: {Names: []string{"mixing"}}, access.Write: {Names: []string{"drying"}}, access.Override: {All: true},
		access.OutOfService: {Names: []string{"pump"}}, access.Channels: {Names: []string{"valve"}},
	}
	a := alarmsOf(s)
	have := names(plantRows(s, a, nil, now), func(row UnitRow) string {
		head := unitHeadOf(s, a, row.Name, now)
		return fmt.Sprintf("%s %s %t %t", row.Name, row.Command, len(head.Commands) > 0, head.Write)
	})
	assert.Equal(t, "[drying  false true mixing HOLD true false]", fmt.Sprint(have))
	have = names(deviceRows(s, now), func(row DeviceRow) string {
		return fmt.Sprintf("%s %t %t", row.Name, row.MayBeginOverride, row.MayListChannels)
	})
	assert.Equal(t, "[pump true false valve false true]", fmt.Sprint(have))
	row := machineRows(s)[0]
	assert.Equal(t, WaitsForApproval, row.WaitsFor)
	assert.False(t, row.MayAct)
}

// Req: U-01
func TestStartButtonsNeedVerbStart(t *testing.T) {
	for want, granted := range map[string]access.Permissions{
		"[START START STOP ABORT|HOLD HOLD STOP ABORT|RESET RESET STOP ABORT]": {
			access.Command: {All: true}, access.Start: {All: true},
		},
		"[STOP ABORT|HOLD HOLD STOP ABORT|STOP ABORT]": {
			access.Command: {All: true}, access.Start: {Names: []string{"other"}},
		},
		"[||]": {access.Start: {All: true}},
	} {
		var have []string
		for _, state := range []physical.UnitState{physical.UnitIdle, physical.UnitRunning, physical.UnitComplete} {
			s := plantOf(mixer("mixing", plugintest.InState(state)))
			s.Permissions = granted
			head := unitHeadOf(s, alarmsOf(s), "mixing", now)
			buttons := append([]string{head.Command}, names(head.Commands, func(c AllowedCommand) string { return c.Name })...)
			have = append(have, strings.TrimSpace(strings.Join(buttons, " ")))
		}
		assert.Equal(t, want, "["+strings.Join(have, "|")+"]")
	}
}

// Req: U-01
func TestRecoveryOffersOnlyPermittedUnits(t *testing.T) {
	s := plantOf()
	s.Permissions = access.Permissions{access.Command: {All: true}, access.Start: {Names: []string{"a"}}}
	assert.NotNil(t, recoverableOf(s, mixer("a", plugintest.HeldByFault("plc"))))
	assert.Nil(t, recoverableOf(s, mixer("b", plugintest.HeldByFault("plc"))))
	assert.Nil(t, recoverableOf(s, mixer("a", heldByOperator)))
}
