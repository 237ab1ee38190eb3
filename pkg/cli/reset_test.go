package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/internal/plugintest"
)

// Req: L-06
func TestSlipBetweenTheTwoResetsIsHarmless(t *testing.T) {
	for command, want := range map[string]string{
		"reset mixer":        "units",
		"reset unit/machine": "units",
		"-n site-a reset machine mixer-1 --confirm mixer-1": "talosmachines",
		"reset machine":                       "",
		"reset machine mixer":                 "",
		"reset machine mixer --confirm mixer": "",
		"reset machine mixer-1":               "",
		"reset machine mixer-1 --reason done": "",
		"reset machine/mixer-1":               "",
		"reset machines mixer-1":              "",
		"reset mixer --confirm mixer":         "",
		"reset mixer --dry-run":               "",
	} {
		t.Run(command, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(plugintest.Member), plugintest.Mixer(),
				plugintest.Mixer(func(u *physical.Unit) { u.Name = "machine" }))
			s.AnswerUnits(plugintest.Done(physical.UnitIdle), nil, nil).AnswerRemovals(t, talos.RemovalRequestStatus{})
			s.Input = "y\n"
			s.Run(t, strings.Fields(command)...)
			written := ""
			for _, action := range s.Stores() {
				written += action.GetResource().Resource
			}
			assert.Equal(t, want, written)
			assert.Equal(t, want == "", s.Code != 0, s.ErrOut)
		})
	}
}
