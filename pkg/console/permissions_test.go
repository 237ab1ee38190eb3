package console

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	authorizationv1 "k8s.io/api/authorization/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Req: U-01
func TestPermissionsFollowRules(t *testing.T) {
	rule := func(verb, group, resource string, names ...string) authorizationv1.ResourceRule {
		return authorizationv1.ResourceRule{
			Verbs: []string{"get", verb}, APIGroups: []string{group}, Resources: []string{resource}, ResourceNames: names,
		}
	}
	const (
		nothing    = "false false false"
		everything = "true true true"
	)
	for name, test := range map[string]struct {
		rules []authorizationv1.ResourceRule
		// asked is the answer about all Units, if the rules are incomplete.
		asked bool
		// want is for the Units mixing, drying and all.
		want string
	}{
		"no rule": {want: nothing},
		"all Units": {
			rules: []authorizationv1.ResourceRule{rule("create", physical.GroupName, "units/command")}, want: everything,
		},
		"one Unit": {
			rules: []authorizationv1.ResourceRule{rule("create", physical.GroupName, "units/command", "mixing")}, want: "true false false",
		},
		"one and then all": {
			rules: []authorizationv1.ResourceRule{rule("create", physical.GroupName, "units/command", "mixing"), rule("*", "*", "*")},
			want:  everything,
		},
		"the subresource": {
			rules: []authorizationv1.ResourceRule{rule("create", physical.GroupName, "*/command", "drying")}, want: "false true false",
		},
		"another subresource": {rules: []authorizationv1.ResourceRule{rule("create", physical.GroupName, "units/tags")}, want: nothing},
		"another verb":        {rules: []authorizationv1.ResourceRule{rule("update", physical.GroupName, "units/command")}, want: nothing},
		"another group":       {rules: []authorizationv1.ResourceRule{rule("create", "apps", "units/command")}, want: nothing},
		"a webhook allows": {
			rules: []authorizationv1.ResourceRule{rule("create", physical.GroupName, "units/command", "mixing")},
			asked: true,
			want:  everything,
		},
	} {
		t.Run(name, func(t *testing.T) {
			requests := 0
			user, err := readAccess(t.Context(), frontend.Live{
				Rules: func(context.Context, string) (authorizationv1.SubjectRulesReviewStatus, error) {
					return authorizationv1.SubjectRulesReviewStatus{ResourceRules: test.rules, Incomplete: test.asked}, nil
				},
				Allowed: func(context.Context, authorizationv1.ResourceAttributes) (bool, error) { requests++; return true, nil },
			}, "site-a", nil)
			require.NoError(t, err)
			p := user.permissions
			have := fmt.Sprint(p.allow(permissionCommand, "mixing"), p.allow(permissionCommand, "drying"), p.allow(permissionCommand, ""))
			assert.Equal(t, test.want, have)
			assert.Equal(t, test.asked, requests > 0)
		})
	}
}

// Req: U-01
func TestButtonsAreThoseOfTheObject(t *testing.T) {
	s := plantOf(mixer("mixing"), mixer("drying"), device("pump", "192.0.2.1:502", physical.ModuleOnline, "Connected"),
		device("valve", "192.0.2.2:502", physical.ModuleOnline, "Connected"),
		plugintest.PendingMachine())
	s.permissions = permissions{
		permissionCommand: {names: []string{"mixing"}}, permissionWrite: {names: []string{"drying"}}, permissionOverride: {all: true},
		permissionOutOfService: {names: []string{"pump"}}, permissionChannels: {names: []string{"valve"}},
	}
	a := alarmsOf(s)
	have := names(plantRows(s, a, now), func(row UnitRow) string {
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
	for want, granted := range map[string]permissions{
		"[START START STOP ABORT|HOLD HOLD STOP ABORT|RESET RESET STOP ABORT]": {
			permissionCommand: {all: true}, permissionStart: {all: true},
		},
		"[STOP ABORT|HOLD HOLD STOP ABORT|STOP ABORT]": {
			permissionCommand: {all: true}, permissionStart: {names: []string{"other"}},
		},
		"[||]": {permissionStart: {all: true}},
	} {
		var have []string
		for _, state := range []physical.UnitState{physical.UnitIdle, physical.UnitRunning, physical.UnitComplete} {
			s := plantOf(mixer("mixing", plugintest.InState(state)))
			s.permissions = granted
			head := unitHeadOf(s, alarmsOf(s), "mixing", now)
			buttons := append([]string{head.Command}, names(head.Commands, func(c AllowedCommand) string { return c.Name })...)
			have = append(have, strings.TrimSpace(strings.Join(buttons, " ")))
		}
		assert.Equal(t, want, "["+strings.Join(have, "|")+"]")
	}
}
