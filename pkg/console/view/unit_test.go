package view

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console/access"
)

// pageOf returns the page of a Unit for a user with these permissions.
func pageOf(granted []access.Permission, edits ...func(*physical.Unit)) UnitHead {
	s := plantOf(mixer("mixing", edits...))
	s.Permissions = access.Permissions{}
	for _, r := range granted {
		s.Permissions[r] = access.Grant{All: true}
	}
	return unitHeadOf(s, alarmsOf(s), "mixing", now)
}

// Req: E-08, E-11
func TestManualAndClearNeedTheirVerbs(t *testing.T) {
	all := []access.Permission{access.Command, access.Start, access.Manual}
	held := plugintest.InState(physical.UnitHeld)
	latched := func(u *physical.Unit) {
		held(u)
		plugintest.StopFailed(u)
	}
	for name, test := range map[string]struct {
		granted []access.Permission
		edit    func(*physical.Unit)
		want    []string
	}{
		"Stopped":               {all, plugintest.InState(physical.UnitStopped), []string{"START"}},
		"Held":                  {all, held, []string{"RESTART"}},
		"Running":               {all, plugintest.InState(physical.UnitRunning), nil},
		"without manual":        {[]access.Permission{access.Command, access.Start}, held, nil},
		"without start":         {[]access.Permission{access.Command, access.Manual}, held, nil},
		"latched":               {all, latched, []string{"CLEAR"}},
		"still moving":          {all, func(u *physical.Unit) { held(u); plugintest.StillMoves(u) }, []string{"CLEAR"}},
		"without a runtime":     {all, func(u *physical.Unit) { latched(u); u.Status.Stop = nil }, nil},
		"paused":                {all, func(u *physical.Unit) { latched(u); u.Status.FailedStop = nil }, []string{"CLEAR"}},
		"latched without start": {[]access.Permission{access.Command, access.Manual}, latched, nil},
	} {
		var offered []string
		for _, command := range pageOf(test.granted, test.edit).Commands {
			if command.Manual || command.Name == "CLEAR" {
				offered = append(offered, command.Name)
			}
		}
		assert.Equal(t, test.want, offered, name)
	}
}

// Req: E-10
func TestPageShowsParametersOfTheRun(t *testing.T) {
	page := pageOf(nil, plugintest.WithSize, plugintest.InRunOfSize(40))
	assert.Equal(t, []Parameter{{Name: "size", Unit: "l", Value: 40, Default: 60, Low: new(10.0), High: new(80.0)}}, page.Parameters)
	assert.Equal(t, "Run with size 40 l.", page.RunParameters)
	assert.Equal(t, "pump-3/dosed is above 40", page.Completion.Condition)
}

// Req: E-11
func TestOnlyManualRunOffersTagsOfSteps(t *testing.T) {
	automatic := pageOf(nil, plugintest.WithLogic)
	assert.Equal(t, []string{"pump-3/speed"}, automatic.ReservedTags)
	assert.Zero(t, automatic.ManualUntil)

	manual := pageOf(nil, plugintest.WithLogic, plugintest.Overfilled, plugintest.InManualRun("overfill"))
	assert.Empty(t, manual.ReservedTags)
	assert.Contains(t, manual.WritableRoles, physical.TagRoleOutput)
	assert.Greater(t, manual.ManualUntil, now.UnixMilli())
	assert.Equal(t, []string{"overfill"}, manual.Tolerated)
	require.NotEmpty(t, manual.Interlocks)
	assert.Equal(t, []string{"tank/drain"}, manual.Interlocks[0].Allows)
}
