package machineapproval

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/admission"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/approvedmachines"
	"github.com/fieldplane/fieldplane/pkg/admission/permission"
)

// validateCluster requires the verb, for all machines of the namespace, if a write to a TalosCluster affects the configuration,
// the upgrades or the backups of approved machines. Otherwise users who may edit clusters could approve machines indirectly.
func (p *Approval) validateCluster(ctx context.Context, a admission.Attributes) error {
	cluster, ok := a.GetObject().(*talos.TalosCluster)
	if !ok {
		return apierrors.NewInternalError(fmt.Errorf("%s: expected a TalosCluster, have %T", PluginName, a.GetObject()))
	}
	action := "create "
	var stored *talos.TalosCluster
	if a.GetOperation() == admission.Update {
		if stored, ok = a.GetOldObject().(*talos.TalosCluster); !ok {
			return apierrors.NewInternalError(fmt.Errorf("%s: expected a stored TalosCluster, have %T", PluginName, a.GetOldObject()))
		}
		fields := changedFields(stored, &cluster.Spec)
		if len(fields) == 0 {
			return nil
		}
		action = "change " + strings.Join(fields, ", ") + " of "
	}

	// Record the edit before listing the approved machines, so that a simultaneous approval sees it.
	key := a.GetNamespace() + "/" + cluster.Name
	remove := func() {}
	if !a.IsDryRun() && !p.server.Is(a.GetUserInfo()) {
		remove = p.edits.add(key)
	}
	keep := false
	defer func() {
		if !keep {
			remove()
		}
	}()

	approved, err := approvedmachines.ListNames(ctx, p.client, a.GetNamespace(), cluster.Name)
	switch {
	case err != nil:
		return apierrors.NewServiceUnavailable(
			fmt.Sprintf("could not list the approved machines of TalosCluster %s/%s, try again: %v", a.GetNamespace(), cluster.Name, err))
	case len(approved) == 0 && (a.IsDryRun() || p.server.Is(a.GetUserInfo())):
		return nil
	}
	reason := "has approved machines: " + approvedmachines.FormatNames(approved)
	if len(approved) == 0 {
		reason = "is getting its first approved machine now"
	}
	action += fmt.Sprintf("TalosCluster %q, which %s", cluster.Name, reason)
	if p.server.Is(a.GetUserInfo()) {
		return apierrors.NewForbidden(a.GetResource().GroupResource(), cluster.Name,
			errors.New("only users can approve, not the fieldplane server: it cannot "+action))
	}
	refusal := permission.Require(ctx, p.authorizer, a, permission.Permission{
		Verb: Verb, Resource: Resource, Subresource: Subresource, To: action,
	})
	if refusal != nil && len(approved) == 0 && !p.approvals.exist(key) {
		// The cluster has no approved machines. Keep the edit on record until it is stored, so that no machine is approved before.
		keep = true
		return nil
	}
	return refusal
}

// changedFields returns the changed fields that need the verb. secretsRef and talosVersion are immutable. A pause only stops work, so
// only its end needs the verb.
func changedFields(cluster *talos.TalosCluster, spec *talos.TalosClusterSpec) []string {
	stored := &cluster.Spec
	resumesUpgrade := stored.Paused && !spec.Paused && cluster.UpgradeUnfinished()
	var fields []string
	for _, member := range []struct {
		name string
		same bool
	}{
		{"spec.controlPlaneEndpoint", stored.ControlPlaneEndpoint == spec.ControlPlaneEndpoint},
		{"spec.kubernetesVersion", stored.KubernetesVersion == spec.KubernetesVersion},
		{"spec.installImage", stored.InstallImage == spec.InstallImage},
		{"spec.configPatches", equality.Semantic.DeepEqual(stored.ConfigPatches, spec.ConfigPatches)},
		{"spec.upgrade.talosVersion", stored.Upgrade.TalosVersion == spec.Upgrade.TalosVersion},
		{"spec.upgrade.paused", !stored.Upgrade.Paused || spec.Upgrade.Paused},
		{"spec.upgrade.windows", equality.Semantic.DeepEqual(stored.Upgrade.Windows, spec.Upgrade.Windows)},
		{"spec.upgrade.attempt", stored.Upgrade.Attempt == spec.Upgrade.Attempt},
		{"spec.paused (it resumes an upgrade)", !resumesUpgrade},
		{"spec.backup", equality.Semantic.DeepEqual(stored.Backup, spec.Backup)},
	} {
		if !member.same {
			fields = append(fields, member.name)
		}
	}
	return fields
}
