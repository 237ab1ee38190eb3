package machines

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

func TestCompletionOffersWaitingMachines(t *testing.T) {
	const serial = "7MK1J33\t192.0.2.10 7MK1J33 Dell Inc. PowerEdge R650\n"
	line := plugintest.UUID + "\t192.0.2.10 7MK1J33 Dell Inc. PowerEdge R650\n"
	for _, test := range []struct {
		name string
		args []string
		want string
	}{
		{"shortest name", []string{"machine", "approve", ""}, serial},
		{"prefix of a UUID", []string{"machine", "approve", "4c4c"}, line},
		{"prefix of a serial number", []string{"machine", "approve", "7MK"}, serial},
		{"prefix without a match", []string{"machine", "approve", "ffff"}, ""},
		{"no second UUID", []string{"machine", "approve", plugintest.UUID, ""}, ""},
		{"roles", []string{"machine", "approve", "--role", ""}, "worker\ncontrolplane\n"},
		{"dry runs", []string{"machine", "approve", "--dry-run="}, "none\nserver\n"},
		{"no reasons", []string{"machine", "reject", "--reason", ""}, ""},
		{"clusters", []string{"cluster", "discover", ""}, "plant\tdeclares 192.0.2.0/24; not searched yet\n"},
		{"cluster prefix without a match", []string{"cluster", "gen-secrets", "x"}, ""},
		{"no second cluster", []string{"cluster", "discover", "plant", ""}, ""},
		{"clusters to upgrade", []string{"cluster", "upgrade", ""}, "plant\tdeclares 192.0.2.0/24; not searched yet\n"},
		{"clusters to pause", []string{"cluster", "pause", ""}, "plant\tdeclares 192.0.2.0/24; not searched yet\n"},
		{"new machines", []string{"machine", "replace", "mixer-1", "--with", ""}, serial},
		{"outputs of secrets", []string{"cluster", "gen-secrets", "-o", ""}, "json\nyaml\njsonpath=\n"},
		{"outputs", []string{"machine", "list", "--pending", "-o", ""}, "wide\nname\njson\nyaml\njsonpath=\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(), plugintest.PlantCluster()).Run(t, append([]string{"__complete"}, test.args...)...).
				WantOK(t)
			have, directive, _ := strings.Cut(s.Out, ":4\n")
			assert.Equal(t, test.want, have, "%q", s.Out)
			assert.Empty(t, directive)
		})
	}
}

// TestCompletionFitsCommand checks that completion offers only machines that the command accepts.
func TestCompletionFitsCommand(t *testing.T) {
	named := func(name string, edits ...func(*v1alpha1.TalosMachine)) *v1alpha1.TalosMachine {
		return plugintest.PendingMachine(append(edits, func(m *v1alpha1.TalosMachine) {
			m.Name = name
			m.Spec.Endpoint = ""
			m.Status.NodeName = ""
			m.Spec.Identity.Serial = ""
			m.Status.Hardware = nil
		})...)
	}
	runs := func(m *v1alpha1.TalosMachine) {
		plugintest.ApproveAs(m, v1alpha1.RoleWorker)
		m.Status.Phase = v1alpha1.MachineRunning
	}
	objects := []runtime.Object{
		named("back", plugintest.BackInMaintenance), named("changed", plugintest.WaitingForReboot),
		named("rejected", plugintest.RejectedMachine), named("runs", runs), named("waits"),
	}
	for command, want := range map[string]string{
		"approve":  "back waits",
		"erase":    "back",
		"replace":  "back changed runs",
		"reject":   "waits",
		"withdraw": "back changed rejected runs",
		"config":   "back changed runs",
		"reboot":   "changed runs",
	} {
		s := newSession(objects...).Run(t, "__complete", "machine", command, "").WantOK(t)
		have, _, _ := strings.Cut(s.Out, ":4\n")
		assert.Equal(t, want, strings.Join(strings.Fields(have), " "), command)
	}
}
