package machineconfiguration

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
)

func hardenedInstaller() string {
	return "factory.talos.dev/metal-installer-secureboot/" + strings.Repeat("a", 64) + ":v1.14.0"
}

// Req: L-13
func TestMachineGetsOnlyItsApprovedMedium(t *testing.T) {
	data := bundleYAML(t)
	plain := rendertest.PlainMedium("v1.14.0")
	hardened := render.MediumOfInstaller(hardenedInstaller())
	ownKeys := rendertest.PlainMedium("v1.14.0")
	ownKeys.SecureBoot = new(true)
	const declared = "registry.example/own:v1.14.0"
	for _, c := range []struct {
		name             string
		approved, booted *v1alpha1.BootMedium
		declared         string
		installed        bool
		// blocker is "" if the machine gets the installer.
		blocker, installer string
	}{
		{name: "approved medium", approved: hardened, booted: hardened, installer: hardenedInstaller()},
		{name: "another medium", approved: plain, booted: hardened, blocker: v1alpha1.ReasonBootMediumChanged},
		{name: "another medium, declared", approved: plain, booted: ownKeys, declared: declared, blocker: v1alpha1.ReasonBootMediumChanged},
		{name: "unseen plain medium", booted: plain, installer: render.DefaultInstaller("v1.14.0")},
		{name: "unseen schematic", booted: hardened, blocker: v1alpha1.ReasonBootMediumChanged},
		{name: "unseen schematic, declared", booted: hardened, declared: declared, installer: declared},
		{name: "no report", blocker: v1alpha1.ReasonNoMatchingInstaller},
		{name: "own keys", approved: ownKeys, booted: ownKeys, blocker: v1alpha1.ReasonNoMatchingInstaller},
		{name: "own keys, installed", booted: ownKeys, installed: true, installer: render.DefaultInstaller("v1.14.0")},
		{name: "unsigned", booted: hardened, declared: render.DefaultInstaller("v1.14.0"), blocker: v1alpha1.ReasonNoMatchingInstaller},
		{name: "older than the contract", booted: rendertest.PlainMedium("v1.12.4"), blocker: v1alpha1.ReasonNoMatchingInstaller},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode()
				n.hardware.BootMedium = (*maintenance.BootMedium)(c.booted)
				n.hardware.Disks[0].System = c.installed
				plant := cluster()
				plant.Spec.InstallImage = c.declared
				m := machine(func(m *v1alpha1.TalosMachine) { m.Status.Approval = &v1alpha1.MachineApproval{BootMedium: c.approved} })
				w := start(t, n, plant, secret(data), m)
				w.settle()
				if c.blocker != "" {
					w.expect(c.blocker)
					w.expectSends(0)
					return
				}
				w.expect(v1alpha1.ReasonApplied)
				require.Equal(t, 1, n.sends())
				assert.Equal(t, c.installer, render.Summarize(n.sent[0]).InstallImage)
				again, err := render.Render(render.Input{Cluster: plant, Machine: w.machine(), Bundle: bundleOf(t)})
				require.NoError(t, err)
				assert.Equal(t, render.HashOf(n.sent[0]), render.HashOf(again), "the machine would get a change")
				assert.Equal(t, render.HashOf(again), w.machine().Status.ConfigHash)
			})
		})
	}
}

// Req: L-13, T-18
func TestRestoredMachineKeepsItsInstaller(t *testing.T) {
	data := bundleYAML(t)
	for _, medium := range []*v1alpha1.BootMedium{nil, rendertest.PlainMedium("v1.13.2"), render.MediumOfInstaller(hardenedInstaller())} {
		synctest.Test(t, func(t *testing.T) {
			in := render.Input{Cluster: cluster(), Machine: machine(), Bundle: bundleOf(t)}
			running, err := render.Render(in.WithMedium(medium))
			require.NoError(t, err)
			n := newNode()
			n.dialErr = maintenanceError(nodeerror.NotInMaintenance, "dial")
			n.configured.Node(endpoint + ":50000").SetHardware(maintenance.Hardware{UUID: uuid}).OfCluster(in.Bundle).
				SetConfiguration(running)
			w := start(t, n, cluster(), secret(data), machine())
			w.pass(time.Minute)
			w.expect(v1alpha1.ReasonAdopted)

			in.Machine = w.machine()
			assert.Equal(t, render.HashOf(running), in.Machine.Status.ConfigHash, "the machine would show drift")
			desired, err := render.Render(in)
			require.NoError(t, err)
			assert.Equal(t, render.HashOf(running), render.HashOf(desired), "the machine would get a change")
		})
	}
}

// An upgrade leaves the installer of a patch as it is. It must not limit the documents of the running Talos.
// Req: L-13, T-18
func TestRestoredMachineMayOutgrowItsInstaller(t *testing.T) {
	data := bundleYAML(t)
	synctest.Test(t, func(t *testing.T) {
		in := render.Input{Cluster: cluster(), Machine: machine(), Bundle: bundleOf(t)}
		in.Cluster.Spec.VersionContract = "v1.13"
		in.Cluster.Spec.Upgrade.TalosVersion = "v1.14.1"
		in.Machine.Spec.ConfigPatches = []v1alpha1.ConfigPatch{
			{Inline: "machine: {install: {image: '" + render.DefaultInstaller("v1.13.2") + "'}}"},
			{Inline: "{apiVersion: v1alpha1, kind: SysctlConfig, params: {vm.swappiness: '10'}}"},
		}
		running, err := render.Render(in)
		require.NoError(t, err)
		n := newNode()
		n.dialErr = maintenanceError(nodeerror.NotInMaintenance, "dial")
		n.configured.Node(endpoint + ":50000").SetHardware(maintenance.Hardware{UUID: uuid}).OfCluster(in.Bundle).SetConfiguration(running)
		w := start(t, n, in.Cluster, secret(data), in.Machine)
		w.pass(time.Minute)
		w.expect(v1alpha1.ReasonAdopted)
		assert.Equal(t, render.HashOf(running), w.machine().Status.ConfigHash)
	})
}

// Req: T-20. Discovery does not report the hardware of a machine outside its ranges.
func TestBlockedMachineShowsItsOwnHardware(t *testing.T) {
	data := bundleYAML(t)
	for reason, edit := range map[string]func(*maintenance.Hardware){
		v1alpha1.ReasonApplied:             func(*maintenance.Hardware) {},
		v1alpha1.ReasonInstallDiskNotFound: func(h *maintenance.Hardware) { h.Disks[0].DevPath = "/dev/other" },
		v1alpha1.ReasonIdentityMismatch:    func(h *maintenance.Hardware) { h.Serial = "other" },
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode()
			edit(&n.hardware)
			w := start(t, n, cluster(), secret(data), machine())
			w.settle()
			w.expect(reason)
			want := inventory.Describe(n.hardware)
			if reason != v1alpha1.ReasonInstallDiskNotFound {
				want = nil
			}
			assert.Equal(t, want, w.machine().Status.Hardware, reason)
		})
	}
}
