package configcheck

import (
	"fmt"
	"slices"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// CheckCluster checks the configurations of the approved machines, and those of a new machine of each role. stored is nil for a new
// cluster.
func (c Checker) CheckCluster(stored, cluster *v1alpha1.TalosCluster) (field.ErrorList, error) {
	var oldSpec v1alpha1.TalosClusterSpec
	if stored != nil {
		oldSpec = stored.Spec
	}
	if equality.Semantic.DeepEqual(renderedPart(oldSpec), renderedPart(cluster.Spec)) {
		return nil, nil
	}
	if errs := validatePatches(oldSpec.ConfigPatches, cluster.Spec.ConfigPatches); len(errs) > 0 {
		return errs, nil
	}
	machines, err := c.ApprovedMachines(cluster)
	if err != nil {
		return nil, err
	}
	if invalid := validateTalosTarget(&oldSpec, &cluster.Spec, machines); invalid != nil {
		return field.ErrorList{invalid}, nil
	}
	switch invalid, err := c.checkContract(&oldSpec, cluster); {
	case err != nil:
		return nil, err
	case invalid != nil:
		return field.ErrorList{invalid}, nil
	}
	if invalid := validateVersions(oldSpec.KubernetesVersion, &cluster.Spec, machines); invalid != nil {
		return field.ErrorList{invalid}, nil
	}
	if version := cluster.Spec.KubernetesVersion; stored != nil && oldSpec.KubernetesVersion != version {
		if err := render.ValidateRetarget(stored, version, machines); err != nil {
			return field.ErrorList{field.Invalid(field.NewPath("spec", "kubernetesVersion"), version, err.Error())}, nil
		}
	}

	c.warnOfSelectedMachines(oldSpec.ConfigPatches, cluster, machines)

	return c.checkConfigurations(stored, cluster, machines)
}

// checkConfigurations checks the configurations that the edited cluster gives to its approved machines. It also checks an invented example
// machine of each role, so that a wrong patch is found before the first machine of that role is approved.
func (c Checker) checkConfigurations(stored, cluster *v1alpha1.TalosCluster, machines []*v1alpha1.TalosMachine) (field.ErrorList, error) {
	examples := []*v1alpha1.TalosMachine{
		example(cluster, v1alpha1.RoleControlPlane, machines), example(cluster, v1alpha1.RoleWorker, machines),
	}
	all := slices.Concat(examples, machines)
	after := render.Input{Cluster: cluster, Machines: machines}
	var err error
	if after.Secrets, err = c.readSecrets(cluster, all); err != nil {
		return nil, err
	}
	previous := render.Input{Cluster: stored}
	if len(machines) == 0 {
		// Check without the patches from Secrets. Editing a cluster without approved machines needs no approver's permission, so an
		// ordinary user could put a guess into a patch, and see from the response whether it matches a value in a Secret. readSecrets above
		// is still needed, because it warns of missing Secrets.
		after.Secrets = nil
	} else if stored != nil {
		if previous.Secrets, err = c.Secrets(stored, all...); err != nil {
			return nil, err
		}
	}

	return c.checkEach(previous, after, examples, all), nil
}

// checkEach renders each machine of all with the cluster before and after the edit, and returns the first problem. examples are the
// invented machines among them, which stand for the future machines of a role.
func (c Checker) checkEach(previous, after render.Input, examples, all []*v1alpha1.TalosMachine) field.ErrorList {
	var changes []configChange
	ofExample := map[v1alpha1.MachineRole]configChange{}
	for _, machine := range all {
		previous.Machine = machine
		after.Machine = machine
		change := c.newConfigChange(previous, after)
		subject := "TalosMachine " + machinename.Of(machine)
		check := change.checkApproved
		if slices.Contains(examples, machine) {
			subject = "machines with the role " + string(machine.Spec.Role)
			check = change.checkExample
			ofExample[machine.Spec.Role] = change
		} else {
			changes = append(changes, change)
		}
		if invalid := check(); invalid != nil {
			detail := fmt.Sprintf("for %s: %s", subject, invalid.Detail)
			return field.ErrorList{field.Invalid(field.NewPath("spec"), field.OmitValueType{}, detail)}
		}
	}
	if invalid := c.checkKubePrism(ofExample[v1alpha1.RoleControlPlane], ofExample[v1alpha1.RoleWorker]); invalid != nil {
		return field.ErrorList{invalid}
	}
	c.warnOfUnnamedDisks(changes...)
	return nil
}

// checkKubePrism refuses an edit after which a new worker would find no API server.
func (c Checker) checkKubePrism(controlPlane, worker configChange) *field.Error {
	if !worker.after.Readyz.IsCutOff(controlPlane.after.Readyz) || worker.before.Readyz.IsCutOff(controlPlane.before.Readyz) {
		return nil
	}
	invalid := invalidPatches("for machines with the role worker: " + render.ReadyzRefused)
	if worker.newInput.Secrets == nil {
		return c.warnIfSecretsMayHelp(worker.newInput, invalid)
	}
	return invalid
}

// warnOfSelectedMachines names the approved machines that each new patch with a selector reaches.
func (c Checker) warnOfSelectedMachines(stored []v1alpha1.ConfigPatch, cluster *v1alpha1.TalosCluster, machines []*v1alpha1.TalosMachine) {
	if len(machines) == 0 {
		return
	}
	for i, patch := range cluster.Spec.ConfigPatches {
		known := slices.ContainsFunc(stored, func(p v1alpha1.ConfigPatch) bool { return equality.Semantic.DeepEqual(p, patch) })
		if known || patch.MachineSelector == nil {
			continue
		}
		selected := xslices.Filter(machines, func(machine *v1alpha1.TalosMachine) bool { return render.Selects(patch, machine) })
		names := xslices.Map(selected, (*v1alpha1.TalosMachine).GetName)
		c.Warn(fmt.Sprintf("spec.configPatches[%d] selects %d of %d approved machines: %v",
			i, len(names), len(machines), names))
	}
}

// renderedPart returns a spec without the fields that have no effect on configurations.
func renderedPart(spec v1alpha1.TalosClusterSpec) v1alpha1.TalosClusterSpec {
	spec.Discovery = v1alpha1.TalosDiscovery{}
	spec.Paused = false
	spec.Upgrade = v1alpha1.ClusterUpgrade{TalosVersion: spec.Upgrade.TalosVersion}
	spec.Backup = nil
	return spec
}

// validateVersions checks that each machine can go from the Kubernetes version from to the version in spec. Without machines, it checks
// that the Talos version in spec supports that Kubernetes.
func validateVersions(from string, spec *v1alpha1.TalosClusterSpec, machines []*v1alpha1.TalosMachine) *field.Error {
	var err error
	if len(machines) == 0 {
		var unknownMedium *v1alpha1.BootMedium
		err = render.ValidateVersions(spec.VersionContract, render.InstallerOf(spec, unknownMedium), spec.KubernetesVersion)
	}
	for _, machine := range machines {
		if err == nil && from != spec.KubernetesVersion {
			err = render.ValidateUpgrade(from, spec.KubernetesVersion, spec, machine)
		}
	}
	if err != nil {
		return field.Invalid(field.NewPath("spec", "kubernetesVersion"), spec.KubernetesVersion, err.Error())
	}
	return nil
}

// example invents a machine of a role. It copies the Talos version and the configuration status of an existing machine, because the
// machines may run a newer Talos than the cluster's spec names.
func example(cluster *v1alpha1.TalosCluster, role v1alpha1.MachineRole, machines []*v1alpha1.TalosMachine) *v1alpha1.TalosMachine {
	out := render.ExampleMachine(role)
	out.Spec.ClusterRef.Name = cluster.Name
	if len(machines) > 0 {
		out.Status.TalosVersion = machines[0].Status.TalosVersion
		out.Status.Configuration = machines[0].Status.Configuration
	}
	return out
}
