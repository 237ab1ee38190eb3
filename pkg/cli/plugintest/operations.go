package plugintest

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Member makes a machine the running worker mixer-1, with a static address.
func Member(m *v1alpha1.TalosMachine) {
	ApproveAs(m, v1alpha1.RoleWorker)
	m.Spec.Network = &v1alpha1.MachineNetwork{
		Hostname: "mixer-1",
		Links:    []v1alpha1.MachineLinkConfig{{PermanentMAC: "b4:45:06:aa:00:01", Addresses: []string{"192.0.2.10/24"}}},
	}
	m.Status.Phase = v1alpha1.MachineRunning
	m.Status.NodeName = "mixer-1"
	m.Status.TalosVersion = "v1.12.4"
	m.Status.KubernetesVersion = "v1.35.1"
	m.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: Ago(time.Hour)}
}

// Removed takes a machine out of its cluster, as a reset does.
func Removed(m *v1alpha1.TalosMachine) {
	m.Spec.Approved = new(false)
	m.Status = v1alpha1.TalosMachineStatus{Phase: v1alpha1.MachinePending, Hardware: m.Status.Hardware}
}

// SpareMachine returns a second machine that waits for approval.
func SpareMachine(edits ...func(*v1alpha1.TalosMachine)) *v1alpha1.TalosMachine {
	return PendingMachine(append([]func(*v1alpha1.TalosMachine){func(m *v1alpha1.TalosMachine) {
		m.Name = SecondUUID
		m.Spec.Identity = v1alpha1.MachineIdentity{
			UUID: SecondUUID, Serial: "8NL2K44", MACAddresses: []string{"b4:45:06:bb:00:01", "b4:45:06:bb:00:02"},
		}
		m.Spec.Endpoint = "192.0.2.77"
		m.Status.ObservedEndpoint = m.Spec.Endpoint
		for i, mac := range m.Spec.Identity.MACAddresses {
			m.Status.Hardware.Links[i].PermanentMAC = mac
		}
	}}, edits...)...)
}

// InOperation gives a machine an operation.
func InOperation(
	kind v1alpha1.OperationType, step v1alpha1.OperationStep, edits ...func(*v1alpha1.MachineOperation),
) func(*v1alpha1.TalosMachine) {
	return func(m *v1alpha1.TalosMachine) {
		m.Status.Operation = &v1alpha1.MachineOperation{ID: "operation-1", Type: kind, Step: step, CreatedAt: *Ago(time.Hour)}
		if kind == v1alpha1.OperationUpgrade {
			m.Status.Operation.Upgrade = &v1alpha1.MachineUpgrade{TalosVersion: "v1.13.9"}
		}
		for _, edit := range edits {
			edit(m.Status.Operation)
		}
	}
}

// NeededByUnit makes an operation wait for the Unit mixing.
func NeededByUnit(o *v1alpha1.MachineOperation) {
	o.Message = "waits for consent"
	o.Assessment = v1alpha1.Assessment{
		Blockers: []v1alpha1.Blocker{
			{Reason: v1alpha1.ReasonUnitNeedsMachine, Overridable: true, Message: "Unit site-a/mixing is Running"},
		},
		Warnings:        MovingUnit(),
		RequiredConsent: &v1alpha1.Consent{Namespaces: []string{"site-a"}},
	}
}

// MovingUnit returns the warning that the Unit filling moves.
func MovingUnit() []v1alpha1.Blocker {
	unit := &v1alpha1.BlockerObject{Kind: "Unit", Namespace: "site-a", Name: "filling"}
	return []v1alpha1.Blocker{{Reason: v1alpha1.ReasonUnitMoves, Object: unit}}
}

// Upgraded completes the upgrades to the versions in the spec.
func Upgraded(c *v1alpha1.TalosCluster) {
	c.Status.Upgrade = &v1alpha1.ClusterUpgradeStatus{
		Talos:      &v1alpha1.UpgradeProgress{Version: c.Spec.Upgrade.TalosVersion, Phase: v1alpha1.UpgradeComplete},
		Kubernetes: &v1alpha1.UpgradeProgress{Version: c.Spec.KubernetesVersion, Phase: v1alpha1.UpgradeComplete},
	}
}

// HandleUpgrades makes the server respond with a plan, and support dry runs of patches of clusters.
func (s *Session) HandleUpgrades(plan v1alpha1.UpgradePlanStatus) *Session {
	s.Client.PrependReactor("create", "talosclusters", func(action clienttesting.Action) (bool, runtime.Object, error) {
		return action.GetSubresource() == "upgradeplan", &v1alpha1.UpgradePlan{Status: plan}, nil
	})
	s.Client.PrependReactor("patch", "talosclusters", func(action clienttesting.Action) (bool, runtime.Object, error) {
		return isDryRun(action), &v1alpha1.TalosCluster{}, nil
	})
	return s
}

// HandleRemovals makes the server respond to resets and replacements with these effects. A request gives the first machine the operation.
func (s *Session) HandleRemovals(t *testing.T, effects v1alpha1.RemovalRequestStatus) *Session {
	kinds := map[string]v1alpha1.OperationType{"reset": v1alpha1.OperationReset, "replace": v1alpha1.OperationReplace}
	s.Client.PrependReactor("create", "talosmachines", func(action clienttesting.Action) (bool, runtime.Object, error) {
		kind, found := kinds[action.GetSubresource()]
		if found && !isDryRun(action) {
			s.editMachine(t, InOperation(kind, v1alpha1.StepRemoving))
		}
		return found, &v1alpha1.RemovalRequest{Status: effects}, nil
	})
	return s
}
