package taloscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// The golden file lists the steps in which each situation ends an operation.
//
// Req: L-01, L-11
func TestObsoleteOperations(t *testing.T) {
	operations := []struct {
		kind  v1alpha1.OperationType
		steps string
	}{
		{v1alpha1.OperationConfigure, "Waiting Checking Applying Failed"},
		{v1alpha1.OperationReboot, "Waiting Draining Rebooting Failed"},
		{v1alpha1.OperationUpgrade, "Waiting Installing Draining Rebooting Failed"},
		{v1alpha1.OperationReset, "Waiting Draining Removing Erasing Failed"},
		{v1alpha1.OperationReplace, "Waiting Removing Failed"},
	}
	silence := func(m *member) {
		m.observation = notQueried()
		m.node = nil
	}
	situations := []struct {
		name  string
		apply func(*decision, *member)
	}{
		{"nothing happens", func(*decision, *member) {}},
		{"the machine is silent", func(_ *decision, m *member) { silence(m) }},
		{"it is silent for an hour", func(d *decision, m *member) {
			silence(m)
			d.now = d.now.Add(time.Hour)
		}},
		{"it is healthy for an hour", func(d *decision, _ *member) { d.now = d.now.Add(time.Hour) }},
		{"it is not ready for an hour", func(d *decision, m *member) {
			m.reported.Ready = false
			d.now = d.now.Add(time.Hour)
		}},
		{"it runs another configuration for an hour", func(d *decision, m *member) {
			m.running.hash = "other"
			d.now = d.now.Add(time.Hour)
		}},
		{"a week passes", func(d *decision, _ *member) { d.now = d.now.Add(requestLifetime) }},
		{"it has no configuration", func(_ *decision, m *member) { m.Status.Configuration = nil }},
		{"it is installed again", func(d *decision, m *member) { m.Status.Configuration.AppliedAt = &metav1.Time{Time: d.now.Add(1)} }},
		{"it is approved again", func(d *decision, m *member) {
			m.Status.Approval = &v1alpha1.MachineApproval{ApprovedAt: metav1.NewTime(d.now.Add(1))}
		}},
		{"its approval is withdrawn", func(_ *decision, m *member) { m.Spec.Approved = new(false) }},
		{"its approval is withdrawn after it has left", func(_ *decision, m *member) {
			m.Spec.Approved = new(false)
			silence(m)
		}},
		{"the configuration is corrected", func(_ *decision, m *member) { m.desired.hash = "other" }},
		{"the change is undone", func(_ *decision, m *member) { m.change = change{} }},
		{"another change needs the reboot", func(_ *decision, m *member) { m.Status.PendingConfigHash = "other" }},
		{"a live change waits", func(_ *decision, m *member) { m.change = change{needed: true, prepared: true} }},
		{"a live change may repair it after a failed upgrade", func(d *decision, m *member) {
			m.change = change{needed: true, prepared: true}
			m.reported.Ready = false
			talosProgress(d.cluster).Phase = v1alpha1.UpgradeFailed
		}},
		{"the target of the upgrade changes", func(d *decision, _ *member) { d.cluster.Spec.Upgrade.TalosVersion = oldTalos }},
		{"it runs the target", func(_ *decision, m *member) { m.reported.TalosVersion = newTalos }},
		{"the upgrade is resumed", func(d *decision, _ *member) { talosProgress(d.cluster).Step = string(v1alpha1.StepFailed) }},
	}

	var out strings.Builder
	runCase(t, "all", func(t *testing.T) {
		s := newSite(t, 1, 1, midTalos)
		s.start()
		s.pass(time.Minute)
		observed, err := s.options.withDefaults().inspect(t.Context(), types.NamespacedName{Namespace: namespace, Name: "c"}, nil)
		require.NoError(t, err)
		for _, situation := range situations {
			fmt.Fprintln(&out, situation.name)
			for _, operation := range operations {
				var ended []string
				for step := range strings.FieldsSeq(operation.steps) {
					d, m := withOperation(observed, operation.kind, v1alpha1.OperationStep(step))
					op := m.operation()
					situation.apply(d, m)
					if d.planOperation(m); m.operation() != op {
						ended = append(ended, step)
					}
				}
				if len(ended) > 0 {
					fmt.Fprintf(&out, "  %s: %s\n", operation.kind, strings.Join(ended, " "))
				}
			}
		}
		golden.Record(t, out.String())
	})
}

// withOperation returns a plan in which the worker has an operation that is still needed.
func withOperation(observed *observedState, kind v1alpha1.OperationType, step v1alpha1.OperationStep) (*decision, *member) {
	d := newDecision(observed)
	d.uptime = requestLifetime
	d.cluster.Spec.Upgrade.TalosVersion = newTalos
	d.cluster.Status.Upgrade = &v1alpha1.ClusterUpgradeStatus{
		Talos: &v1alpha1.UpgradeProgress{Version: newTalos, Phase: v1alpha1.UpgradeRunning},
	}
	m := d.members[1]
	m.Status.PendingConfigHash = m.desired.hash
	op := &v1alpha1.MachineOperation{Type: kind, Step: step, CreatedAt: metav1.NewTime(d.now)}
	switch kind {
	case v1alpha1.OperationUpgrade:
		op.Upgrade = &v1alpha1.MachineUpgrade{TalosVersion: newTalos}
	case v1alpha1.OperationConfigure:
		m.change.needed = true
		op.Change = &v1alpha1.MachineChange{ConfigHash: m.desired.hash, HealthyAt: new(op.CreatedAt)}
	case v1alpha1.OperationReboot:
		op.Change = &v1alpha1.MachineChange{ConfigHash: m.desired.hash}
	}
	m.Status.Operation = op
	return d, m
}
