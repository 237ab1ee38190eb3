package bootstrap

import (
	"context"
	"errors"
	"fmt"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// A bootstrap cannot be undone, and the server may crash just after it has sent the request. So the server first stores its intent in
// status.bootstrap: the chosen machine and the time. Later steps see the intent, and give etcd settleTime to appear before they send
// another request.

// attempt is one bootstrap request.
type attempt struct {
	cluster *v1alpha1.TalosCluster
	target  etcdReport
	secrets *secrets.Bundle
	// hash identifies the secrets.
	hash string
}

// send opens a connection, verifies that the machine is the right one and has no etcd, records the planned bootstrap, and sends the request
// on the same connection.
func (b *Bootstrapper) send(ctx context.Context, a attempt) (progress, error) {
	connectCtx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	session, report := b.connect(connectCtx, a.target.subject, a.target.address, machine.Access{Bundle: a.secrets, Role: machine.RoleAdmin})
	if session != nil {
		defer session.Close()
		report = etcdOf(connectCtx, session, report, a.secrets)
	}

	if ctx.Err() != nil {
		return progress{}, ctx.Err() // The error comes from the end of the controller.
	}
	// The target had no etcd when it was selected. If it does not confirm that now, send nothing and report its new response.
	if session == nil || report.state != noEtcd {
		return b.progressOfUnconfirmedTarget(a, report), nil
	}

	intent, err := b.storeIntent(ctx, a)
	if err != nil {
		return progress{}, err
	}
	eligible, err := b.recheckTarget(ctx, a)
	if err != nil {
		b.allowEarlyRetry(a, intent)
		return progress{}, err
	}
	if !eligible {
		b.allowEarlyRetry(a, intent)
		return wait(v1alpha1.ReasonAwaitingControlPlane,
			"control plane %s is no longer approved and configured, so it was not bootstrapped", a.target.title).progress, nil
	}

	// The request gets its own timeout, because the checks above may have used up that of connectCtx.
	sendCtx, cancelSend := context.WithTimeout(ctx, sendTimeout)
	defer cancelSend()
	// Do not send after a long delay, because another process may be the leader by now.
	if age := b.Clock.Since(intent.Status.Bootstrap.IntendedAt.Time); age > sendWindow {
		return progress{}, fmt.Errorf("TalosCluster %s/%s: the planned bootstrap is %s old, so nothing was sent",
			a.cluster.Namespace, a.cluster.Name, age)
	}
	err = session.Bootstrap(sendCtx)
	klog.FromContext(ctx).Info("Bootstrap of etcd requested", "machine", a.target.name, "address", a.target.address, "answer",
		nodeerror.ClassOf(err))
	return b.handleResponse(a, intent, err), nil
}

// progressOfUnconfirmedTarget returns the progress for a target that no longer confirms that it has no etcd.
func (b *Bootstrapper) progressOfUnconfirmedTarget(a attempt, report etcdReport) progress {
	if decided := b.decideNow(a.cluster, []etcdReport{report}, a.hash); decided.target == nil {
		return decided.progress
	}
	// Never send after an unconfirmed response, even if the decision has a target again.
	return wait(v1alpha1.ReasonEtcdUnknown, "control plane %s at %s gave two different responses about its etcd",
		report.title, report.address).progress
}

// storeIntent records the planned bootstrap. The write fails if another process wrote a record since the machines were queried. Then
// nothing is sent.
func (b *Bootstrapper) storeIntent(ctx context.Context, a attempt) (*v1alpha1.TalosCluster, error) {
	clusters := b.Client.TalosV1alpha1().TalosClusters(a.cluster.Namespace)
	name := a.cluster.Namespace + "/" + a.cluster.Name
	changed := func(what string) error {
		return apierrors.NewConflict(v1alpha1.Resource("talosclusters"), a.cluster.Name, errors.New(what))
	}
	for {
		current, err := clusters.Get(ctx, a.cluster.Name, metav1.GetOptions{})
		switch {
		case err != nil:
			return nil, fmt.Errorf("TalosCluster %s: %w", name, err)
		case current.UID != a.cluster.UID || !current.DeletionTimestamp.IsZero():
			return nil, changed("it does not exist, so nothing was sent")
		case current.Spec.Paused:
			return nil, changed("it was paused, so nothing was sent")
		case !equality.Semantic.DeepEqual(current.Status.Bootstrap, a.cluster.Status.Bootstrap):
			return nil, changed("another process records its bootstrap, so nothing was sent")
		}
		now := metav1.NewTime(b.Clock.Now())
		desired := current.DeepCopy()
		desired.Status.Bootstrap = &v1alpha1.ClusterBootstrap{
			MachineName: a.target.name, Endpoint: a.target.address.String(), IntendedAt: &now,
		}
		recorded, err := clusters.UpdateStatus(ctx, desired, metav1.UpdateOptions{FieldManager: fieldManager})
		switch {
		case err == nil:
			// Keep the record as it was stored, with its time cut to whole seconds, because it is later compared with the store.
			a.cluster.Status.Bootstrap = recorded.Status.Bootstrap.DeepCopy()
			if before := current.Status.Bootstrap; !intended(before) || before.MachineName != a.target.name {
				b.event(recorded, corev1.EventTypeNormal, v1alpha1.ReasonBootstrapping,
					fmt.Sprintf("the server bootstraps etcd on control plane %s at %s", a.target.title, a.target.address))
			}
			return recorded, nil
		case !apierrors.IsConflict(err):
			return nil, fmt.Errorf("TalosCluster %s: cannot record the planned bootstrap, so nothing was sent: %w", name, err)
		case ctx.Err() != nil:
			return nil, ctx.Err()
		}
		// Try again after a conflict, because other controllers write this object too. The checks above find the changes that matter.
	}
}

// recheckTarget reads the TalosMachine again, and reports whether it may still be bootstrapped. Call it after storeIntent. With this order,
// a withdrawn approval either stops the request, or the user who withdraws it can already see the planned bootstrap.
func (b *Bootstrapper) recheckTarget(ctx context.Context, a attempt) (bool, error) {
	current, err := b.LiveMachine(ctx, a.cluster.Namespace, a.target.name)
	if err != nil {
		return false, err
	}
	if current == nil || current.UID != a.target.uid {
		return false, nil
	}
	latest, _ := subjectOf(current)
	unchanged := latest.uuid == a.target.uuid && latest.bundleHash == a.target.bundleHash
	return latest.eligible() && unchanged, nil
}

// handleResponse returns the progress for the response of the machine.
func (b *Bootstrapper) handleResponse(a attempt, intent *v1alpha1.TalosCluster, err error) progress {
	targetName := fmt.Sprintf("control plane %s at %s", a.target.title, a.target.address)
	switch class := nodeerror.ClassOf(err); {
	case err == nil:
		return wait(v1alpha1.ReasonBootstrapping, "%s bootstraps etcd", targetName).progress
	case class == nodeerror.AlreadyBootstrapped:
		// A later step finds the etcd when it runs.
		return wait(v1alpha1.ReasonBootstrapping, "%s already has etcd data. Its etcd starts", targetName).progress
	case class == nodeerror.Busy:
		b.allowEarlyRetry(a, intent)
		return wait(v1alpha1.ReasonMachineBusy, "%s cannot be bootstrapped yet: %s", targetName, explain(err, a.secrets)).progress
	case class == nodeerror.Rejected, class == nodeerror.Denied:
		return wait(v1alpha1.ReasonRefused, "%s refuses to bootstrap etcd: %s", targetName, explain(err, a.secrets)).progress
	default:
		return wait(v1alpha1.ReasonOutcomeUnknown,
			"the server does not know whether %s bootstraps etcd, and checks it: %s", targetName, explain(err, a.secrets)).progress
	}
}

// allowEarlyRetry remembers that a stored intent has certainly had no effect, so that the next attempt need not wait for settleTime.
func (b *Bootstrapper) allowEarlyRetry(a attempt, intent *v1alpha1.TalosCluster) {
	b.failedIntents.Store(a.cluster.UID, intent.Status.Bootstrap.IntendedAt.Time)
}
