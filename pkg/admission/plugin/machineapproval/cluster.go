package machineapproval

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/admission"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// validateCluster decides whether a write to a TalosCluster needs the RBAC verb approve. Machines get their configuration from their
// cluster, so a user who may edit the cluster could otherwise change machines without an approval. There are three kinds of fields:
//   - Fields in the list harmless, such as labels, can always be updated without the verb.
//   - Other fields in the list openInEmptyCluster need the verb as soon as the cluster has an approved machine.
//   - All remaining fields, such as patches and the installer, always need the verb.
//
// guardedChanges returns the changed fields that are outside the given list.
func (p *Plugin) validateCluster(ctx context.Context, a admission.Attributes) error {
	stored, cluster, err := request.Objects[talos.TalosCluster](a)
	if err != nil {
		return err
	}
	// actionPrefix begins the description of the write in an error message, such as "change spec.paused of ".
	actionPrefix := "create "
	if a.GetOperation() == admission.Update {
		fields := guardedChanges(stored, cluster, harmless)
		// Let the server set the pause without the verb, because it must pause upgrades after a restore of its store.
		changesOnlyPause := slices.Equal(fields, []string{"spec.upgrade.pauseBeforeNextMachine"})
		pausesUpgrades := changesOnlyPause && cluster.Spec.Upgrade.PauseBeforeNextMachine
		serverPauses := pausesUpgrades && p.server.Is(a.GetUserInfo())
		if len(fields) == 0 || serverPauses {
			return nil
		}
		actionPrefix = "change " + strings.Join(fields, ", ") + " of "
	}
	// Some fields, such as patches, need the verb even while the cluster has no approved machine.
	if fields := guardedChanges(stored, cluster, openInEmptyCluster); len(fields) > 0 {
		action := fmt.Sprintf("set or change %s of TalosCluster %q", strings.Join(fields, ", "), cluster.Name)
		return p.requireForCluster(ctx, a, cluster, action)
	}
	return p.requireIfMachinesApproved(ctx, a, cluster, actionPrefix)
}

// requireIfMachinesApproved requires the approve verb if the cluster has an approved machine, or is getting its first one. actionPrefix
// begins the description of the write for the error message.
//
// An edit of the cluster can race with the approval of its first machine. The machine would then get settings that its approver has not
// seen. So edits register in p.edits and approvals in p.approvals, and each side then looks for the other. For a user without the verb,
// the result is:
//
//	a machine is approved      the edit is refused
//	an approval is registered  the edit is refused
//	neither                    the edit is allowed, and approvals are refused for the next seconds
func (p *Plugin) requireIfMachinesApproved(
	ctx context.Context, a admission.Attributes, cluster *talos.TalosCluster, actionPrefix string,
) error {
	// Record the edit before listing the approved machines, so that a simultaneous approval sees it.
	key := a.GetNamespace() + "/" + cluster.Name
	unregisterEdit := func() {}
	isUserEdit := !a.IsDryRun() && !p.server.Is(a.GetUserInfo())
	if isUserEdit {
		unregisterEdit = p.edits.add(key)
	}
	keepPendingEdit := false
	defer func() {
		if !keepPendingEdit {
			unregisterEdit()
		}
	}()

	approved, err := lookup.ApprovedMachineNames(ctx, p.client, a.GetNamespace(), cluster.Name)
	switch {
	case err != nil:
		return listError(a.GetNamespace(), cluster.Name, err)
	case len(approved) == 0 && !isUserEdit:
		// No machine is approved, and the check for the race applies neither to a dry run nor to the server's own write.
		return nil
	}
	reason := "has approved machines: " + shortlist.Join(approved, 3)
	if len(approved) == 0 {
		reason = "is getting its first approved machine now"
	}
	action := actionPrefix + fmt.Sprintf("TalosCluster %q, which %s", cluster.Name, reason)
	// Check the verb even if no machine is approved. If the user has it, the edit is trusted, and is unregistered at once so that it blocks
	// no approval.
	refusal := p.requireForCluster(ctx, a, cluster, action)
	if refusal == nil {
		return nil
	}
	affectsNoApproval := len(approved) == 0 && !p.approvals.exist(key)
	if affectsNoApproval {
		// The user may not approve, but no machine is approved or being approved, so allow the edit. Its entry in p.edits blocks approvals
		// until it expires after some seconds, which gives the server time to store the edit.
		keepPendingEdit = true
		return nil
	}
	return refusal
}

func listError(namespace, cluster string, err error) error {
	return apierrors.NewServiceUnavailable(
		fmt.Sprintf("could not list the approved machines of TalosCluster %s/%s, try again: %v", namespace, cluster, err))
}

// requireForCluster requires the verb for all machines of the namespace. action is the end of the error message.
func (p *Plugin) requireForCluster(ctx context.Context, a admission.Attributes, cluster *talos.TalosCluster, action string) error {
	if p.server.Is(a.GetUserInfo()) {
		return apierrors.NewForbidden(a.GetResource().GroupResource(), cluster.Name,
			errors.New("only users can approve, not the fieldplane server: it cannot "+action))
	}
	return request.RequirePermission(ctx, p.authorizer, a, request.Permission{
		Verb: request.ApproveVerb, Resource: machinesResource, Subresource: approvalSubresource, Object: cluster.Name, To: action,
	})
}
