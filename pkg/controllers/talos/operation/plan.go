package operation

import (
	"context"
	"slices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// PlanUpgrade returns the machines that an upgrade to a Talos version would reboot, in their order. It changes nothing.
func PlanUpgrade(ctx context.Context, o Options, cluster *v1alpha1.TalosCluster, target string) ([]v1alpha1.PlannedMachine, error) {
	s, err := o.survey(ctx, cluster)
	if err != nil {
		return nil, err
	}
	var plan []v1alpha1.PlannedMachine
	for _, m := range s.members {
		if !m.needs(target) {
			continue
		}
		planned := v1alpha1.PlannedMachine{
			Name: m.Name, Role: m.Spec.Role, TalosVersion: m.version(), Impact: s.impactOf(m, v1alpha1.OperationUpgrade, s.usageOf(m)),
		}
		if planned.Image, err = s.imageFor(ctx, m, target); err != nil {
			planned.Problem = s.explain(err)
		}
		plan = append(plan, planned)
	}
	return plan, nil
}

// CheckRemoval returns what a reset or a replacement of a machine would erase, and why it is refused. It changes nothing.
func CheckRemoval(
	ctx context.Context, o Options, cluster *v1alpha1.TalosCluster, name string, kind v1alpha1.OperationType,
) (v1alpha1.RemovalRequestStatus, error) {
	s, err := o.survey(ctx, cluster)
	if err != nil {
		return v1alpha1.RemovalRequestStatus{}, err
	}
	i := slices.IndexFunc(s.members, func(m *member) bool { return m.Name == name && m.managed() })
	if i < 0 {
		return v1alpha1.RemovalRequestStatus{Refusals: []string{"the machine is not approved, or has no configuration"}}, nil
	}
	m := s.members[i]
	out := v1alpha1.RemovalRequestStatus{Impact: s.impactOf(m, kind, s.usageOf(m))}
	out.Refusals = s.refusals(m, kind, out.Impact)
	if cluster.Spec.Paused {
		out.Refusals = append(out.Refusals, "spec.paused is true in TalosCluster "+cluster.Name)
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
