package bootstrap

import (
	"context"
	"errors"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// record stores the progress in the cluster's status, and sends an Event if its reason is new.
func (b *Bootstrapper) record(ctx context.Context, cluster *v1alpha1.TalosCluster, p progress) error {
	// Store the result even when the controller stops.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	replaced, err := machines.UpdateStatus(ctx, b.Client.TalosV1alpha1().TalosClusters(cluster.Namespace), fieldManager, cluster,
		func(latest *v1alpha1.TalosCluster) (bool, error) {
			switch {
			case latest.UID != cluster.UID:
				return false, nil
			// status.bootstrap has changed since the machines were queried, so the progress is out of date.
			case !equality.Semantic.DeepEqual(latest.Status.Bootstrap, cluster.Status.Bootstrap):
				return false, apierrors.NewConflict(v1alpha1.Resource("talosclusters"), cluster.Name,
					errors.New("its bootstrap was recorded by another process"))
			}
			b.apply(latest, p)
			return true, nil
		})
	if replaced != nil {
		b.sendEvents(replaced, p)
	}
	return err
}

// apply writes the progress into a status.
func (b *Bootstrapper) apply(cluster *v1alpha1.TalosCluster, p progress) {
	if p.bootstrap != nil {
		cluster.Status.Bootstrap = p.bootstrap.DeepCopy()
	}
	meta.SetStatusCondition(&cluster.Status.Conditions, metav1.Condition{
		Type:               v1alpha1.ConditionBootstrapped,
		Status:             outcomes()[p.reason].status,
		Reason:             p.reason,
		Message:            notice.Bounded(p.message),
		ObservedGeneration: cluster.Generation,
		LastTransitionTime: metav1.NewTime(b.Clock.Now()),
	})
}

// sendEvents sends an Event if the reason is new, and one for the warning.
func (b *Bootstrapper) sendEvents(before *v1alpha1.TalosCluster, p progress) {
	if p.warning != "" {
		b.event(before, corev1.EventTypeWarning, v1alpha1.ReasonSeveralEtcdClusters, p.warning)
	}
	kind := outcomes()[p.reason].event
	previous := meta.FindStatusCondition(before.Status.Conditions, v1alpha1.ConditionBootstrapped)
	unchanged := previous != nil && previous.Reason == p.reason
	if kind == "" || unchanged {
		return
	}
	b.event(before, kind, p.reason, p.message)
}

func (b *Bootstrapper) event(cluster *v1alpha1.TalosCluster, kind, reason, message string) {
	b.Recorder.Event(machines.Reference("TalosCluster", cluster), kind, reason, notice.Bounded(message))
}
