package machinestate

import (
	"context"
	"fmt"
	"net/netip"
	"reflect"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// atEndpoint opens a session with the machine at spec.endpoint, the only address that gets a configuration.
func (c *Controller) atEndpoint(ctx context.Context, in input, secrets *secrets.Bundle, role machine.Role) (machine.Client, *problem) {
	m := in.machine
	addr, err := endpoint(m)
	if err != nil {
		return nil, &problem{v1alpha1.ReasonEndpointNotSet, "spec.endpoint is not an IPv4 address"}
	}
	session, absent := c.connect(ctx, m, addr, machine.Access{Bundle: secrets, Role: role})
	if absent != nil || role != machine.RoleAdmin {
		return session, absent
	}
	if problem := checkRecipient(ctx, session, addr, in, secrets); problem != nil {
		session.Close()
		return nil, problem
	}
	return session, nil
}

// checkRecipient reads the running configuration again, on the connection that will carry the new one.
func checkRecipient(ctx context.Context, session machine.Client, addr netip.Addr, in input, secrets *secrets.Bundle) *problem {
	now, readProblem := configurationsOf(ctx, session, addr, secrets)
	switch {
	case readProblem != nil:
		return readProblem
	// Any worker has a certificate of the cluster, and a compromised one can report any UUID.
	case in.machine.Spec.Role == v1alpha1.RoleControlPlane && !render.HasKeys(now.config, secrets):
		return &problem{v1alpha1.ReasonNoControlPlane, fmt.Sprintf(
			"the machine at %s has no control plane keys of this cluster, so it gets no configuration. "+
				"Another machine answers, or it was installed as a worker: reinstall it",
			addr)}
	case !reflect.DeepEqual(now, in.observed.configurations):
		return &problem{v1alpha1.ReasonMachineBusy, "the configuration was just changed on the machine"}
	}
	return nil
}

// notSent returns the problem of a configuration that was not sent because there was no session.
func notSent(what string, absent *problem) *problem {
	if absent.reason == v1alpha1.ReasonNoControlPlane {
		return absent
	}
	return &problem{v1alpha1.ReasonMachineBusy, what + ": " + absent.message}
}

// dryRun sends the configuration as a dry run.
func (c *Controller) dryRun(ctx context.Context, in input, secrets *secrets.Bundle) *dryRunResult {
	session, absent := c.atEndpoint(ctx, in, secrets, machine.RoleAdmin)
	if absent != nil {
		return &dryRunResult{problem: notSent("the dry run of the configuration failed", absent)}
	}
	defer session.Close()
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	result, err := session.Apply(ctx, render.WithUnknown(in.desired.config, in.observed.unknownDocuments), machine.ModeAuto, true)
	switch {
	case nodeerror.ClassOf(err) == nodeerror.Rejected:
		return &dryRunResult{
			problem: &problem{
				v1alpha1.ReasonRefused,
				"the machine refuses the new configuration and keeps the old one: " + machines.Explain(err, secrets),
			},
		}
	case err != nil:
		return &dryRunResult{
			problem: &problem{v1alpha1.ReasonMachineBusy, "the dry run of the configuration failed: " + machines.Explain(err, secrets)},
		}
	}
	return &dryRunResult{mode: machine.Mode(result.Mode)}
}

// pullImages makes the machine download the new images of its configuration.
func (c *Controller) pullImages(ctx context.Context, in input, secrets *secrets.Bundle) *changeResult {
	select {
	case c.pulls <- struct{}{}:
		defer func() { <-c.pulls }()
	default:
		return &changeResult{failed: true, failure: changeNotMade, message: "other machines pull their images first"}
	}
	session, absent := c.atEndpoint(ctx, in, secrets, machine.RoleOperator)
	if absent != nil {
		return &changeResult{failed: true, failure: changeNotMade, message: absent.message}
	}
	defer session.Close()
	ctx, cancel := context.WithTimeout(ctx, pullTimeout)
	defer cancel()
	for _, image := range in.newImages() {
		if err := session.PullImage(ctx, machine.Image(image)); err != nil {
			return changeResultOf(err, secrets)
		}
	}
	return &changeResult{}
}

// send opens a session, verifies the machine, takes the lock of the cluster by recording the update, and sends the configuration.
func (c *Controller) send(ctx context.Context, in *input, status *v1alpha1.TalosMachineStatus, next step, secrets *secrets.Bundle) error {
	session, absent := c.atEndpoint(ctx, *in, secrets, machine.RoleAdmin)
	if absent != nil {
		in.lockProblem = notSent("the configuration was not sent", absent)
		return nil
	}
	defer session.Close()
	recorded, withheld, err := c.takeLock(ctx, *in, status)
	if err != nil {
		return err
	}

	if withheld != nil {
		in.machine = recorded
		in.lockProblem = withheld
		return nil
	}
	in.machine = recorded
	mode := machine.ModeNoReboot
	if next == stepStage {
		mode = machine.ModeStaged
	}

	applyCtx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	_, err = session.Apply(applyCtx, render.WithUnknown(in.desired.config, in.observed.unknownDocuments), mode, false)
	in.sendResult = changeResultOf(err, secrets)
	klog.FromContext(ctx).Info("Configuration sent", "address", in.observed.address, "hash", in.desired.hash, "mode", mode, "taken",
		err == nil)
	if err == nil && next == stepApply {
		// The status shows what the machine runs, not what it answered.
		in.observed = c.observe(ctx, in.machine, secrets)
		in.compare(secrets)
	}
	return nil
}

func changeResultOf(err error, secrets *secrets.Bundle) *changeResult {
	if err == nil {
		return &changeResult{}
	}
	return &changeResult{failed: true, failure: changeFailureOf(nodeerror.ClassOf(err)), message: machines.Explain(err, secrets)}
}

// takeLock records the planned update, which also claims the lock of the cluster. The write fails if the machine changed since it was read,
// for example because its approval was withdrawn. Each machine first writes its claim and then looks for others. If it finds one, it
// withdraws its own. So at most one of two leaders continues.
func (c *Controller) takeLock(
	ctx context.Context, in input, status *v1alpha1.TalosMachineStatus,
) (*v1alpha1.TalosMachine, *problem, error) {
	select {
	case c.claiming <- struct{}{}:
		defer func() { <-c.claiming }()
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	if holder, err := c.holder(ctx, in.machine); err != nil || holder != "" {
		return in.machine, &problem{v1alpha1.ReasonWaitingForLock, lockTaken(holder)}, err
	}

	claim := status.DeepCopy()
	claim.Update.IntendedAt = ptr.To(metav1.NewTime(c.Clock.Now()))
	claim.Update.AppliedAt = nil
	claimed, err := c.intend(ctx, in.machine, claim)
	if err != nil {
		return nil, nil, err
	}
	withheld, err := c.overtaken(ctx, claimed, in.cluster.Generation)
	if withheld == nil || err != nil {
		return claimed, nil, err
	}

	released := claimed.Status.DeepCopy()
	released.Update.IntendedAt = nil
	recorded, err := c.intend(ctx, claimed, released)
	return recorded, withheld, err
}

// overtaken returns the change that came between the check of the cluster and the claim, if any. generation is that of the checked
// cluster.
func (c *Controller) overtaken(ctx context.Context, m *v1alpha1.TalosMachine, generation int64) (*problem, error) {
	holder, err := c.holder(ctx, m)
	switch {
	case err != nil:
		return nil, err
	case holder != "":
		return &problem{v1alpha1.ReasonWaitingForLock, lockTaken(holder)}, nil
	}
	// The resourceVersion of the machine does not protect the cluster.
	cluster, err := c.LiveCluster(ctx, m.Namespace, m.Spec.ClusterRef.Name)
	if err != nil {
		return nil, err
	}
	if blockerOf(m, cluster) != nil {
		return &problem{
			v1alpha1.ReasonWaitingForLock, fmt.Sprintf("the update waits: spec.paused is true in TalosCluster %s", m.Spec.ClusterRef.Name),
		}, nil
	}
	// A pull can take minutes, and the change may have been undone meanwhile.
	if cluster.Generation != generation {
		return &problem{v1alpha1.ReasonWaitingForLock, fmt.Sprintf("the update waits: TalosCluster %s was just changed", cluster.Name)}, nil
	}
	return nil, nil // nothing came
}

// holder returns the other machine that has the lock of the cluster, read live.
func (c *Controller) holder(ctx context.Context, m *v1alpha1.TalosMachine) (string, error) {
	list, err := c.Client.TalosV1alpha1().TalosMachines(m.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return "", fmt.Errorf("TalosMachines of %s: %w", m.Namespace, err)
	}
	machines := make([]*v1alpha1.TalosMachine, len(list.Items))
	for i := range list.Items {
		machines[i] = &list.Items[i]
	}
	return lockHolder(peersAmong(machines, m, func(*v1alpha1.TalosMachine) string { return "" })), nil
}

// reboot opens a session, verifies the machine, records the reboot and requests it. The machine already has the configuration.
func (c *Controller) reboot(ctx context.Context, in *input, status *v1alpha1.TalosMachineStatus, secrets *secrets.Bundle) error {
	session, absent := c.atEndpoint(ctx, *in, secrets, machine.RoleOperator)
	if absent != nil {
		in.rebootResult = &changeResult{failed: true, failure: changeNotMade, message: absent.message}
		return nil
	}
	defer session.Close()
	now := ptr.To(metav1.NewTime(c.Clock.Now()))
	claim := status.DeepCopy()
	claim.Reboot.IntendedAt = now
	if claim.Update.AppliedAt == nil {
		claim.Update.AppliedAt = now
	}

	recorded, err := c.intend(ctx, in.machine, claim)
	if err != nil {
		return err
	}
	in.machine = recorded
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	err = session.Reboot(ctx)
	in.rebootResult = changeResultOf(err, secrets)
	klog.FromContext(ctx).Info("Reboot requested", "address", in.observed.address, "hash", in.desired.hash, "taken", err == nil)
	return nil
}

// intend records a planned change in the status of the version that was read. So a machine that changed since is not touched.
func (c *Controller) intend(
	ctx context.Context, m *v1alpha1.TalosMachine, status *v1alpha1.TalosMachineStatus,
) (*v1alpha1.TalosMachine, error) {
	desired := m.DeepCopy()
	desired.Status = *status
	recorded, err := c.Client.TalosV1alpha1().TalosMachines(m.Namespace).
		UpdateStatus(ctx, desired, metav1.UpdateOptions{FieldManager: fieldManager})
	switch {
	case apierrors.IsConflict(err):
		return nil, fmt.Errorf("TalosMachine %s/%s changed before the update, so nothing was sent: %w", m.Namespace, m.Name, err)
	case err != nil:
		return nil, fmt.Errorf("TalosMachine %s/%s: cannot record the planned update, so nothing was sent: %w", m.Namespace, m.Name, err)
	}
	c.sendEvents(m, &recorded.Status)
	return recorded, nil
}
