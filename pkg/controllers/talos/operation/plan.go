package operation

import (
	"context"
	"errors"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// PlanUpgrade returns the machines that an upgrade to a Talos version would reboot, in their order, and what would stop it. It changes
// nothing.
func PlanUpgrade(ctx context.Context, o Options, cluster *v1alpha1.TalosCluster, target string) (v1alpha1.UpgradePlanStatus, error) {
	var plan v1alpha1.UpgradePlanStatus
	s, err := o.observeCluster(ctx, cluster)
	if err != nil {
		return plan, err
	}
	for _, m := range s.members {
		if !m.needs(target) {
			continue
		}
		planned := v1alpha1.PlannedMachine{
			Name: m.Name, Role: m.Spec.Role, TalosVersion: m.version(), Assessment: s.effectsOf(m, v1alpha1.OperationUpgrade, s.usageOf(m)),
		}
		if planned.Image, err = s.imageFor(ctx, m, target); err != nil {
			message := "TalosMachine " + m.Name + " cannot be upgraded: " + s.explain(err)
			plan.Blockers = append(plan.Blockers, newBlocker(v1alpha1.ReasonCannotUpgrade, m.BlockerObject(), message))
		}
		plan.Machines = append(plan.Machines, planned)
	}
	return plan, nil
}

// observeFor observes the cluster of a managed machine, and returns that machine.
func (o Options) observeFor(ctx context.Context, cluster *v1alpha1.TalosCluster, name string) (*observedState, *member, error) {
	s, err := o.observeCluster(ctx, cluster)
	if err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(s.members, func(m *member) bool { return m.Name == name && m.managed() })
	if i < 0 {
		return nil, nil, apierrors.NewConflict(v1alpha1.Resource("talosmachines"), name,
			errors.New("the machine is not approved, or has no configuration"))
	}
	return s, s.members[i], nil
}

// CheckReboot returns what a reboot of a machine would wait for without consent, and its effects. It changes nothing.
func CheckReboot(ctx context.Context, o Options, cluster *v1alpha1.TalosCluster, name string) (v1alpha1.Assessment, error) {
	s, m, err := o.observeFor(ctx, cluster, name)
	if err != nil {
		return v1alpha1.Assessment{}, err
	}
	return s.assessStart(m, v1alpha1.OperationReboot, nil), nil
}

// CheckRemoval returns what a reset or a replacement of a machine would erase, and what blocks it. It changes nothing.
func CheckRemoval(
	ctx context.Context, o Options, cluster *v1alpha1.TalosCluster, name string, kind v1alpha1.OperationType,
) (v1alpha1.RemovalRequestStatus, error) {
	s, m, err := o.observeFor(ctx, cluster, name)
	if err != nil {
		return v1alpha1.RemovalRequestStatus{}, err
	}
	out := v1alpha1.RemovalRequestStatus{Assessment: s.assess(m, kind, s.usageOf(m), nil)}
	// A removal may wait for the cluster's lock, but not for the end of a pause.
	if paused := cluster.PauseBlocker(); paused != nil {
		out.Blockers = append(out.Blockers, *paused)
	}
	if kind == v1alpha1.OperationReset {
		out.Erased = []string{
			"the configuration and the keys (partition STATE)",
			"all of /var, with images, logs and the local data of pods (partition EPHEMERAL)",
		}
		out.Kept = []string{"Talos, its boot loader and the firmware", "user volumes and all other disks"}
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
