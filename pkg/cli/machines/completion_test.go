package machines

import (
	"testing"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

func TestCompletionOffersWaitingMachines(t *testing.T) {
	for name, args := range map[string][]string{
		"shortest name":                  {"machine", "approve", ""},
		"prefix of a UUID":               {"machine", "approve", "4c4c"},
		"prefix of a serial number":      {"machine", "approve", "7MK"},
		"prefix without a match":         {"machine", "approve", "ffff"},
		"no second UUID":                 {"machine", "approve", plugintest.UUID, ""},
		"roles":                          {"machine", "approve", "--role", ""},
		"dry runs":                       {"machine", "approve", "--dry-run="},
		"no reasons":                     {"machine", "reject", "--reason", ""},
		"clusters":                       {"cluster", "discover", ""},
		"cluster prefix without a match": {"cluster", "gen-secrets", "x"},
		"no second cluster":              {"cluster", "discover", "plant", ""},
		"clusters to upgrade":            {"cluster", "upgrade", ""},
		"clusters to pause":              {"cluster", "pause", ""},
		"new machines":                   {"machine", "replace", "mixer-1", "--with", ""},
		"outputs of secrets":             {"cluster", "gen-secrets", "-o", ""},
		"outputs":                        {"machine", "list", "--pending", "-o", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(), plugintest.PlantCluster())
			s.Run(t, append([]string{"__complete"}, args...)...).WantOK(t)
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
	for _, command := range []string{"approve", "erase", "replace", "reject", "withdraw", "config", "reboot"} {
		newSession(objects...).Run(t, "__complete", "machine", command, "").WantOK(t)
	}
}
