package machines

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/internal/plugintest"
)

func TestCompletionOffersWaitingMachines(t *testing.T) {
	line := plugintest.UUID + "\t192.0.2.10 7MK1J33 Dell Inc. PowerEdge R650\n"
	for _, test := range []struct {
		name string
		args []string
		want string
	}{
		{"word machine", []string{"approve", ""}, "machine\n"},
		{"UUID", []string{"approve", "machine", ""}, line},
		{"prefix of a UUID", []string{"approve", "machine", "4c4c"}, line},
		{"prefix of a serial number", []string{"approve", "machine", "7MK"}, "7MK1J33\t192.0.2.10 7MK1J33 Dell Inc. PowerEdge R650\n"},
		{"prefix without a match", []string{"approve", "machine", "ffff"}, ""},
		{"after a slash", []string{"approve", "machine/4"}, "machine/" + line},
		{"no second UUID", []string{"approve", "machine", plugintest.UUID, ""}, ""},
		{"roles", []string{"approve", "--role", ""}, "worker\ncontrolplane\n"},
		{"dry runs", []string{"approve", "--dry-run="}, "none\nserver\n"},
		{"no reasons", []string{"reject", "--reason", ""}, ""},
		{"clusters", []string{"discover", ""}, "plant\tdeclares 192.0.2.0/24; not searched yet\n"},
		{"cluster prefix without a match", []string{"gen-secrets", "x"}, ""},
		{"no second cluster", []string{"discover", "plant", ""}, ""},
		{"clusters to upgrade", []string{"upgrade", "cluster", ""}, "plant\tdeclares 192.0.2.0/24; not searched yet\n"},
		{"word cluster", []string{"upgrade", "pause", ""}, "cluster\n"},
		{"clusters to pause", []string{"upgrade", "pause", "cluster", ""}, "plant\tdeclares 192.0.2.0/24; not searched yet\n"},
		{"new machines", []string{"replace", "machine", "mixer-1", "--with", ""}, line},
		{"outputs of secrets", []string{"gen-secrets", "-o", ""}, "yaml\n"},
		{"outputs", []string{"pending", "-o", ""}, "wide\njson\nyaml\nname\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.Site()...).Run(t, append([]string{"__complete"}, test.args...)...).WantOK(t)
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
		"approve":   "back waits",
		"reset":     "back",
		"replace":   "back changed runs",
		"reject":    "waits",
		"unreject":  "rejected",
		"unapprove": "back changed runs",
		"config":    "back changed runs",
		"reboot":    "changed runs",
	} {
		s := newSession(objects...).Run(t, "__complete", command, "machine", "").WantOK(t)
		have, _, _ := strings.Cut(s.Out, ":4\n")
		assert.Equal(t, want, strings.Join(strings.Fields(have), " "), command)
	}
}
