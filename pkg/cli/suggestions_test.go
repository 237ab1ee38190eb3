package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// Req: L-06
func TestWrongCommandSuggestsTheRightOne(t *testing.T) {
	suggestions := map[string]string{
		"alarms":                          "alarm list",
		"alarm mixing -w":                 "alarm list",
		"profiles":                        "profile list",
		"pending -A":                      "machine list",
		"aprove":                          "machine approve",
		"strat mixing":                    "start", //nolint:misspell // The mistake is the test case.
		"machine bogus":                   "machine list",
		"machine reset mixer-1":           "machine erase",
		"-n site-a reset machine mixer-1": "machine erase",
		"reset machine a --confirm a":     "machine erase",
		"unreject machine mixer-1":        "machine withdraw",
		"upgrade status cluster plant":    "cluster status",
		"help doctor":                     "device doctor",
	}
	for path, cmd := range allCommands() {
		noun, verb, found := strings.Cut(path, " ")
		if !found {
			continue
		}
		suggestions[verb+" "+noun+" name"] = path
		suggestions[verb+" "+noun+" name --help"] = path
		suggestions[noun+"s "+verb+" --yes"] = path
		if top, _, _ := cmd.Root().Find([]string{verb}); top == cmd.Root() && verb != "list" {
			suggestions[verb] = path
		}
	}
	for typed, want := range suggestions {
		s := newSession().RunUnrecorded(strings.Fields(typed)...)
		assert.Equal(t, terminal.ExitFailed, s.Code, typed)
		assert.Contains(t, s.ErrOut, "\n  kubectl fieldplane "+want+"\n", typed)
		assert.Empty(t, s.Out, typed)
		assert.Empty(t, s.Client.Actions(), typed)
	}
	newSession().Run(t, "machine", "reset").WantRefused(t)
	newSession().Run(t, "bogus").WantRefused(t)
	newSession().Run(t, "alarm", "-A").WantRefused(t)
}

func TestUnitMayHaveTheNameOfANoun(t *testing.T) {
	s := newSession(plugintest.Mixer(func(u *physical.Unit) { u.Name = "machine" }))
	s.HandleUnits(plugintest.Done(physical.UnitIdle), nil, nil).Run(t, "reset", "machine").WantOK(t)
	assert.Len(t, s.Stores(), 1)
}
