package configcheck

import (
	"bytes"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/effect"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/volumeplan"
)

// checkEffect refuses changes that a running machine must never get, such as a new host name. It warns of changes that take effect only
// with the next Kubernetes upgrade.
func (c configChange) checkEffect() *field.Error {
	if !c.previousIsOnMachine() || bytes.Equal(c.before.Config, c.after.Config) {
		return nil
	}
	result, err := effect.Of(c.before.Config, c.after.Config, c.newInput.Machine.Spec.Role == v1alpha1.RoleControlPlane)
	if err != nil {
		return notRendered(err)
	}
	if result.Class == kinds.Refused {
		result.AdviseOnRoles(c.newInput.Machine.Spec.DiskRoles)
		return c.refuse(slices.DeleteFunc(result.Changes, func(found effect.Change) bool { return found.Class != kinds.Refused }))
	}
	// No warning is needed if the same edit begins a Kubernetes upgrade.
	if isUpgrade := c.oldInput.Cluster.Spec.KubernetesVersion != c.newInput.Cluster.Spec.KubernetesVersion; isUpgrade {
		return nil
	}
	lastWarnedPath := ""
	for _, found := range result.Changes {
		// Skip the fields of a document that has just had a warning as a whole.
		if found.Delayed && !strings.HasPrefix(found.Path, lastWarnedPath+".") {
			c.Warn(found.String())
			lastWarnedPath = found.Path
		}
	}
	return nil
}

// previousIsOnMachine reports whether the machine is known to have the configuration from before the edit. Otherwise the edit may restore
// what the machine really runs. Only the controller can decide that, because it reads the machine.
func (c configChange) previousIsOnMachine() bool {
	machine := c.newInput.Machine
	runsAsSent := v1alpha1.KeepsConfiguration(machine) && machine.Status.Drift == ""
	if c.before.Config == nil || !runsAsSent {
		return false
	}
	upToDate := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionUpToDate)
	if upToDate != nil && upToDate.Reason == v1alpha1.ReasonChangeRefused {
		return false
	}
	// The selector of a volume can be corrected until the machine has the volume.
	cluster := c.oldInput.Cluster
	mayLackChange := v1alpha1.MayLackChange(c.oldInput.Machine) || cluster.Status.ObservedGeneration < cluster.Generation
	if mayLackChange && !slices.Equal(volumeplan.List(c.before.Config), volumeplan.List(c.after.Config)) {
		return false
	}
	return !lacksSecret(c.oldInput) && !lacksSecret(c.newInput)
}

func lacksSecret(in render.Input) bool {
	isMissing := func(patch render.Patch) bool { return patch.Text(in.Secrets) == nil }
	return slices.ContainsFunc(render.PatchesOf(in.Cluster, in.Machine), isMissing)
}

// refuse returns the error for refused changes, with the field of the machine that causes one of them.
func (c configChange) refuse(refused []effect.Change) *field.Error {
	before := &c.oldInput.Machine.Spec
	after := &c.newInput.Machine.Spec
	networkBefore := ptr.Deref(before.Network, v1alpha1.MachineNetwork{})
	networkAfter := ptr.Deref(after.Network, v1alpha1.MachineNetwork{})
	spec := field.NewPath("spec")
	for _, source := range []struct {
		field         *field.Path
		before, after any
		// paths are the prefixes of the settings that are rendered from the field.
		paths []string
	}{
		{spec.Child("role"), before.Role, after.Role, []string{"machine.type"}},
		{spec.Child("install"), before.Install, after.Install, []string{"machine.install", "UnattendedInstallConfig"}},
		{spec.Child("diskRoles"), before.DiskRoles, after.DiskRoles, []string{"UserVolumeConfig"}},
		{
			spec.Child("network", "hostname"), networkBefore.Hostname, networkAfter.Hostname,
			[]string{"HostnameConfig.hostname", "machine.network.hostname"},
		},
		{spec.Child("network", "links"), networkBefore.Links, networkAfter.Links, []string{"LinkConfig", "machine.network.interfaces"}},
	} {
		if equality.Semantic.DeepEqual(source.before, source.after) {
			continue
		}
		for _, found := range refused {
			if slices.ContainsFunc(source.paths, func(path string) bool { return strings.HasPrefix(found.Path, path) }) {
				return field.Invalid(source.field, field.OmitValueType{}, "the machine has run, and "+found.Reason+". "+found.Fix)
			}
		}
	}
	return invalidPatches("the machine has run, and must keep " + refused[0].String())
}
