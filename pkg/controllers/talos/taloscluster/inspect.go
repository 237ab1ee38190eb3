package taloscluster

import (
	"cmp"
	"context"
	"errors"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/kubernetesupgrade"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// Inspector reports what the controller would do with a cluster or a machine. It changes nothing, and works on every replica. Its errors
// have no secrets.
type Inspector struct{ options Options }

// NewInspector returns an Inspector. The caller starts the informers.
func NewInspector(o Options) *Inspector { return &Inspector{options: o.withDefaults()} }

// PlanUpgrade returns the plan of an upgrade. The spec of the cluster need not be stored yet.
func (i *Inspector) PlanUpgrade(
	ctx context.Context, cluster *v1alpha1.TalosCluster, spec v1alpha1.UpgradePlanSpec,
) (planned v1alpha1.UpgradePlanStatus, err error) {
	o := i.options
	if spec.TalosVersion != "" {
		if planned, err = o.planTalos(ctx, cluster, spec.TalosVersion); err != nil {
			return planned, err
		}
	}
	if spec.KubernetesVersion != "" {
		var blockers []v1alpha1.Blocker
		if planned.Kubernetes, blockers, err = kubernetesupgrade.Plan(ctx, o.forKubernetesUpgrade(), cluster, spec); err != nil {
			return planned, err
		}
		planned.Blockers = append(planned.Blockers, blockers...)
	}
	if delay := cmp.Or(cluster.PauseBlocker(), cluster.UpgradeBlocker(o.Clock.Now())); delay != nil {
		planned.Warnings = append(planned.Warnings, *delay)
	}
	return planned, nil
}

// planTalos returns the machines that an upgrade to a Talos version would reboot, in their order, and what would stop it.
func (o Options) planTalos(ctx context.Context, cluster *v1alpha1.TalosCluster, target string) (v1alpha1.UpgradePlanStatus, error) {
	var planned v1alpha1.UpgradePlanStatus
	s, err := o.inspect(ctx, types.NamespacedName{Namespace: cluster.Namespace, Name: cluster.Name}, &cluster.Spec)
	if err != nil {
		return planned, err
	}
	if warning := render.NewerTalosWarning(target); warning != "" {
		planned.Warnings = append(planned.Warnings, newBlocker(v1alpha1.WarningNewerTalos, nil, warning))
	}
	outdated := s.where(func(m *member) bool { return m.needsTalos(target) })
	for _, m := range outdated {
		// Ignore the present operation in this copy of the machine, because the upgrade would only begin after it.
		m.Status.Operation = nil
		o.observeUsage(m)
	}
	for _, m := range s.sortByQueue(outdated) {
		next := v1alpha1.PlannedMachine{
			Name: m.Name, Role: m.Spec.Role, TalosVersion: m.version(), Assessment: s.effectsOf(m, v1alpha1.OperationUpgrade),
		}
		if next.Image, err = s.imageFor(m, target); err != nil {
			message := "TalosMachine " + m.title() + " cannot be upgraded: " + s.explain(err)
			planned.Blockers = append(planned.Blockers, newBlocker(v1alpha1.ReasonCannotUpgrade, m.BlockerObject(), message))
		}
		planned.Machines = append(planned.Machines, next)
		for _, change := range s.talosChanges(m, target) {
			if !change.Fatal && !slices.Contains(v1alpha1.Messages(planned.Warnings), change.Text) {
				planned.Warnings = append(planned.Warnings, newBlocker(v1alpha1.WarningTalosChanges, m.BlockerObject(), change.Text))
			}
		}
	}
	return planned, nil
}

// inspectMachine observes the cluster of a managed machine, and returns that machine.
func (o Options) inspectMachine(ctx context.Context, namespace, name string) (*observedState, *member, error) {
	stored, err := o.Client.TalosV1alpha1().TalosMachines(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, nil, err
	}
	s, err := o.inspect(ctx, clusterOf(stored), nil)
	if err != nil {
		return nil, nil, err
	}
	m := s.first(func(m *member) bool { return m.Name == name && m.managed() })
	if m == nil {
		return nil, nil, apierrors.NewConflict(v1alpha1.Resource("talosmachines"), name,
			errors.New("the machine is not approved, or has no configuration"))
	}
	o.observeUsage(m)
	return s, m, nil
}

// CheckReboot returns what a reboot of a machine would wait for without consent, and its effects.
func (i *Inspector) CheckReboot(ctx context.Context, namespace, name string) (v1alpha1.Assessment, error) {
	s, m, err := i.options.inspectMachine(ctx, namespace, name)
	if err != nil {
		return v1alpha1.Assessment{}, err
	}
	op := &v1alpha1.MachineOperation{Type: v1alpha1.OperationReboot}
	if pending := m.Status.PendingConfigHash; pending != "" {
		op.Change = &v1alpha1.MachineChange{ConfigHash: pending}
	}
	otherHasLock := s.locked() && s.holder() != m
	return s.assessStart(m, op, otherHasLock), nil
}

// CheckRemoval returns what a reset or a replacement of a machine would erase, and what blocks it.
func (i *Inspector) CheckRemoval(
	ctx context.Context, namespace, name string, kind v1alpha1.OperationType,
) (v1alpha1.RemovalRequestStatus, error) {
	s, m, err := i.options.inspectMachine(ctx, namespace, name)
	if err != nil {
		return v1alpha1.RemovalRequestStatus{}, err
	}
	out := v1alpha1.RemovalRequestStatus{Assessment: s.assess(m, &v1alpha1.MachineOperation{Type: kind})}
	// Report a pause as a blocker, but not a busy lock: a removal may wait for the lock, but not for the end of a pause.
	if paused := s.cluster.PauseBlocker(); paused != nil {
		out.Blockers = append(out.Blockers, *paused)
	}
	if kind == v1alpha1.OperationReset {
		out.Erased = []string{
			"the configuration and the keys (partition STATE)",
			"all of /var, with images, logs and the local data of pods (partitions EPHEMERAL and, if present, ETCD, CRI, KUBELET, LOG)",
			"user volumes of the type directory, because they are in /var",
		}
		out.Kept = []string{
			"Talos, its boot loader and the firmware",
			"disk role volumes, all other partitions, and disconnected disks, unless all their encryption keys have lockToState",
		}
	} else {
		out.Kept = []string{"all data on the machine's disks, with the cluster's keys"}
	}
	if m.controlPlane() {
		out.Erased = append(out.Erased, "the machine's member of etcd")
	}
	if m.node != nil {
		out.Erased = append(out.Erased, "Node "+m.node.Name+" and its pods")
	}
	out.Erased = append(out.Erased, "the approval")
	return out, nil
}
