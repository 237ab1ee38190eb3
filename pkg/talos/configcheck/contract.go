package configcheck

import (
	"fmt"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// checkContract checks spec.versionContract, the Talos version whose format the configurations have. Each machine must run a Talos that
// can read that format, and new machines must install one.
func (c Checker) checkContract(before *v1alpha1.TalosClusterSpec, cluster *v1alpha1.TalosCluster) (*field.Error, error) {
	contract := cluster.Spec.VersionContract
	refuse := func(format string, args ...any) (*field.Error, error) {
		return field.Invalid(field.NewPath("spec", "versionContract"), contract, fmt.Sprintf(format, args...)), nil
	}
	if err := render.ValidateContract(contract); err != nil {
		return refuse("%v", err)
	}
	raised := render.IsOlder(before.VersionContract, contract)
	if raised {
		// Also check machines whose approval is withdrawn, because they get the new format with their next approval.
		machines, err := c.AllMachines(cluster)
		if err != nil {
			return nil, err
		}
		for _, machine := range machines {
			switch running := machine.Status.TalosVersion; {
			case !v1alpha1.KeepsConfiguration(machine): // It is installed later, with the installer that is checked below.
			case running == "":
				return refuse("TalosMachine %s has not reported its Talos version. Wait until it runs", machinename.Of(machine))
			case render.IsOlder(running, contract):
				return refuse("TalosMachine %s runs Talos %s. Upgrade all machines first, with spec.upgrade.talosVersion",
					machinename.Of(machine), running)
			}
		}
	}
	installed := render.ImageVersion(render.InstallerOf(&cluster.Spec, nil))
	changed := raised || installed != render.ImageVersion(render.InstallerOf(before, nil))
	if changed && render.IsOlder(installed, contract) {
		return refuse("machines would install the older Talos %s. Change spec.upgrade.talosVersion or spec.installImage", installed)
	}
	return nil, nil
}

// contractBreaksOwnPatches reports whether the edit raises spec.versionContract, and rendering then fails only because of the patches in
// the TalosMachine.
func (c configChange) contractBreaksOwnPatches() bool {
	if c.afterErr == nil || c.oldInput.Cluster == nil {
		return false
	}
	if !render.IsOlder(c.oldInput.Cluster.Spec.VersionContract, c.newInput.Cluster.Spec.VersionContract) {
		return false
	}
	_, err := render.Preview(withoutOwnPatches(c.newInput))
	return err == nil
}

func withoutOwnPatches(in render.Input) render.Input {
	in.Machine = in.Machine.DeepCopy()
	in.Machine.Spec.ConfigPatches = nil
	return in
}
