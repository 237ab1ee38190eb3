package machines

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// Req: T-05
func TestMachineNames(t *testing.T) {
	named := func(name, serial, hostname, node string) *v1alpha1.TalosMachine {
		return plugintest.PendingMachine(func(m *v1alpha1.TalosMachine) {
			plugintest.ApproveAs(m, v1alpha1.RoleWorker)
			m.Name = name
			m.Spec.Identity.Serial = serial
			m.Status.NodeName = node
			m.Spec.Network = &v1alpha1.MachineNetwork{Hostname: hostname}
		})
	}
	session := func() *plugintest.Session {
		return newSession(named(plugintest.UUID, "7MK1J33", "mixer-1", "mixer-1"),
			named("4c4c9999-004d-4b10-8056-b4c04f4a3134", "VMware-42 1d", "mixer-2", ""), named("4c4c4544", "SHARED", "", ""),
			named("8a8a5544-004d-4b10-8056-b4c04f4a3137", "SHARED", "", "press-1"))
	}
	for name, want := range map[string]string{
		plugintest.UUID:                        plugintest.UUID,
		"4C4C4544-004D-4B10-8056-B4C04F4A3133": plugintest.UUID,
		"4c4c4544-0":                           plugintest.UUID,
		"7mk1j33":                              plugintest.UUID,
		"mixer-1":                              plugintest.UUID,
		"VMware-42 1d":                         "4c4c9999-004d-4b10-8056-b4c04f4a3134",
		"mixer-2":                              "4c4c9999-004d-4b10-8056-b4c04f4a3134",
		"press-1":                              "8a8a5544-004d-4b10-8056-b4c04f4a3137",
		"8A8A":                                 "8a8a5544-004d-4b10-8056-b4c04f4a3137",
		// A complete name takes precedence over longer names with this prefix.
		"4c4c4544": "4c4c4544",
	} {
		s := session().RunUnrecorded("machine", "config", name).WantOK(t)
		require.Len(t, s.Requests, 1, name)
		assert.Equal(t, "site-a/"+want+" diff=false", s.Requests[0], name)
	}
	session().Run(t, "machine", "config", "SHARED").WantRefused(t)
	session().Run(t, "machine", "config", "8a8").WantRefused(t)
	session().Run(t, "machine", "approve", "../nodes").WantRefused(t)
	session().Deny("talosmachines", apierrors.NewForbidden(v1alpha1.Resource("talosmachines"), "", errors.New("no"))).
		Run(t, "machine", "config", plugintest.UUID).WantOK(t)
}

// Req: T-05
func TestClaimedHostnameIsRefusedByEveryCommand(t *testing.T) {
	impostor := plugintest.SpareMachine()
	impostor.Spec.Identity.Serial = "MIXER-1"
	commands := []string{"reject mixer-1 --reason scrap", "replace 7MK1J33 --with mixer-1"}
	for _, verb := range NewMachineCommand(connection.Environment{}).Commands() {
		if verb.Name() != "reject" && verb.Name() != "list" {
			commands = append(commands, verb.Name()+" mixer-1")
		}
	}
	for _, command := range commands {
		s := newSession(member(), impostor).Run(t, strings.Fields("machine "+command)...)
		s.WantRefused(t)
	}
	newSession(member(), impostor).Run(t, "__complete", "machine", "approve", "")
}

func TestOtherNamesNeedThePermissionToList(t *testing.T) {
	s := newSession(member()).Deny("talosmachines", apierrors.NewForbidden(v1alpha1.Resource("talosmachines"), "", errors.New("no")))
	s.Run(t, "machine", "config", "mixer-1").WantRefused(t)
}

func TestSerialNumberMayHaveAnyForm(t *testing.T) {
	for _, serial := range []string{"/7MK1J33/CN7016/", strings.Repeat("x", len(plugintest.UUID))} {
		machine := plugintest.PendingMachine(func(m *v1alpha1.TalosMachine) { m.Spec.Identity.Serial = serial })
		s := newSession(machine).RunUnrecorded("machine", "config", serial).WantOK(t)
		assert.Equal(t, []string{"site-a/" + plugintest.UUID + " diff=false"}, s.Requests)
	}
}

func TestNameIsFoundInEachNamespace(t *testing.T) {
	other := plugintest.PendingMachine(func(m *v1alpha1.TalosMachine) {
		m.Namespace = "site-b"
		m.Spec.Network = &v1alpha1.MachineNetwork{Hostname: "mixer-1"}
	})
	for _, name := range []string{"mixer-1", plugintest.UUID} {
		s := newSession(member(), other).RunUnrecorded("machine", "list", name, "-A", "-o", "jsonpath={.items[*].metadata.namespace}")
		assert.ElementsMatch(t, []string{"site-a", "site-b"}, strings.Fields(s.Out), name)
	}
}
