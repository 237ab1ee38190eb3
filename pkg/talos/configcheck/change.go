package configcheck

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// configChange is the effect that an edit of a TalosCluster or a TalosMachine has on the configuration of one machine.
type configChange struct {
	Checker
	// oldInput and newInput are the objects before and after the edit.
	oldInput, newInput render.Input
	// before and after are the configurations rendered from these inputs, and beforeErr and afterErr are the errors of that rendering.
	// before is empty if the machine had no configuration.
	before, after       render.PreviewResult
	beforeErr, afterErr error
}

// newConfigChange renders a machine before and after an edit. oldInput has no cluster if the machine had no configuration.
func (c Checker) newConfigChange(oldInput, newInput render.Input) configChange {
	change := configChange{Checker: c, oldInput: oldInput, newInput: newInput}
	change.after, change.afterErr = render.Preview(newInput)
	if oldInput.Cluster != nil {
		change.before, change.beforeErr = render.Preview(oldInput)
	}
	return change
}

// reportRenderFailure handles a configuration that cannot be rendered after the edit. It refuses the edit if rendering worked before.
// Otherwise it only warns, because a repair can take several edits.
func (c configChange) reportRenderFailure() *field.Error {
	if c.beforeErr == nil {
		return notRendered(c.afterErr)
	}
	c.Warn("the configuration still cannot be rendered: " + render.Explain(c.afterErr))
	return nil
}

// checkExample checks the configuration of an invented machine without settings of its own. It shows what all machines of a role get.
func (c configChange) checkExample() *field.Error {
	if c.afterErr != nil {
		invalid := c.reportRenderFailure()
		if invalid != nil && c.newInput.Machine.Spec.Role == v1alpha1.RoleWorker {
			// The example of a control plane is checked first, and has passed. So the patches fail only for workers.
			invalid.Detail += ". If a patch is only for control planes, give it role: controlplane"
		}
		// Secrets is nil if this check has left out the patches that are stored in Secrets. Those patches might make the configuration
		// valid, so the error may become a warning.
		if c.newInput.Secrets == nil {
			return c.warnIfSecretsMayHelp(c.newInput, invalid)
		}
		return invalid
	}
	// A claim is a host name or an address. All machines of the role would get the same one, so refuse a claim that must be unique.
	claims := render.NewClaims(c.after.Claims, c.before.Claims)
	if i := slices.IndexFunc(claims, render.Claim.Exclusive); i >= 0 {
		return invalidPatches(fmt.Sprintf("must not set the same %s for all; set spec.network of each TalosMachine", claims[i].What))
	}
	return cmp.Or(c.checkUnique(), c.checkTaints())
}

// checkApproved checks the configuration of an approved machine against its cluster.
func (c configChange) checkApproved() *field.Error {
	// Raising spec.versionContract changes the format of the configuration, which can make the machine's own patches invalid. The user
	// cannot correct them in the same edit, because they are in another object. So accept the edit if the cluster is paused.
	switch ownPatchesFail := c.contractBreaksOwnPatches(); {
	case ownPatchesFail && c.newInput.Cluster.Spec.Paused:
		c.Warn(fmt.Sprintf("TalosMachine %s gets nothing until you change its patches: %s",
			machinename.Of(c.newInput.Machine), render.Explain(c.afterErr)))
		return nil
	case ownPatchesFail:
		return notRendered(fmt.Errorf("%s. To change the machine's patches afterwards, set spec.paused in the same edit",
			render.Explain(c.afterErr)))
	case c.afterErr != nil && c.newInput.Secrets == nil:
		return c.warnIfSecretsMayHelp(c.newInput, c.reportRenderFailure())
	case c.afterErr != nil:
		return c.reportRenderFailure()
	}
	for _, check := range []func() *field.Error{c.checkVersion, c.checkNetwork, c.checkUnique, c.checkEffect} {
		if invalid := check(); invalid != nil {
			return invalid
		}
	}
	// Skip the check of taints for a machine that was neither discovered nor configured. It is being adopted, and keeps its taints.
	if status := c.newInput.Machine.Status; status.Hardware == nil && status.Configuration == nil {
		return nil
	}
	return c.checkTaints()
}

// checkVersion checks a change of the rendered Kubernetes version. A patch can cause such a change by naming an image, and must follow the
// same upgrade rules as spec.kubernetesVersion.
func (c configChange) checkVersion() *field.Error {
	from := c.before.KubernetesVersion
	to := c.after.KubernetesVersion
	if to == "" || to == from {
		return nil
	}
	if err := render.ValidateUpgrade(from, to, &c.newInput.Cluster.Spec, c.newInput.Machine); err != nil {
		return invalidPatches(fmt.Sprintf("Kubernetes %s: %v", to, err))
	}
	return nil
}

// checkNetwork refuses other pod subnets, service subnets or another DNS domain once the bootstrap has begun.
func (c configChange) checkNetwork() *field.Error {
	if c.newInput.Cluster.Status.Bootstrap == nil || equality.Semantic.DeepEqual(c.before.Network, c.after.Network) {
		return nil
	}
	if err := render.CheckNetwork(c.runningNetwork(), c.after.Network); err != nil {
		return invalidPatches(err.Error())
	}
	return nil
}

// runningNetwork returns the networks that a control plane reports. Until one does, it returns those of the previous configuration.
func (c configChange) runningNetwork() *v1alpha1.ClusterNetwork {
	for _, machine := range c.newInput.Machines {
		if machine.Spec.Role == v1alpha1.RoleControlPlane && machine.Status.ClusterNetwork != nil {
			return machine.Status.ClusterNetwork
		}
	}
	return c.before.Network
}

// checkUnique refuses a new host name or address that another approved machine has.
func (c configChange) checkUnique() *field.Error {
	claim, other := render.Duplicate(c.after.Claims, c.before.Claims, c.newInput)
	if other == nil {
		return nil
	}
	return &field.Error{
		Type: field.ErrorTypeDuplicate, Field: claim.FieldIn(&c.newInput.Machine.Spec), BadValue: claim.Value,
		Detail: fmt.Sprintf("TalosMachine %s has the same %s; it must be unique in the cluster", other.Name, claim.What),
	}
}

// checkTaints refuses patches that newly set taints in the configuration of a worker.
func (c configChange) checkTaints() *field.Error {
	if c.after.WorkerTaints && !c.before.WorkerTaints {
		return invalidPatches(
			"a worker cannot apply machine.nodeTaints or KubeNodeConfig.taints, and then gets no labels. Use spec.nodeTaints")
	}
	return nil
}

// notRendered returns the error for a configuration that cannot be rendered. Any field can be the cause.
func notRendered(err error) *field.Error {
	return field.Invalid(field.NewPath("spec"), field.OmitValueType{}, render.Explain(err))
}

// invalidPatches returns an error without the patches, which are long.
func invalidPatches(detail string) *field.Error {
	return field.Invalid(field.NewPath("spec", "configPatches"), field.OmitValueType{}, detail)
}
