package view

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate/statetest"
)

func swept(name string, found *talos.DiscoveryStatus, conditions ...metav1.Condition) *talos.TalosCluster {
	return &talos.TalosCluster{ObjectMeta: named(name), Status: talos.TalosClusterStatus{Discovery: found, Conditions: conditions}}
}

// Req: U-03
func TestEachFindingOfSweepHasRow(t *testing.T) {
	machine := plugintest.PendingMachine()
	machine.Spec.Endpoint = "192.0.2.1"
	weak := []talos.WeakCandidate{{Address: "192.0.2.7", Missing: []string{"uuid", "serial"}}}
	collisions := []talos.IdentityCollision{
		{Address: "192.0.2.7", Reason: talos.FindingIdentityCollision, MachineName: machine.Name, Identity: machine.Spec.Identity},
		{Address: "192.0.2.8", Reason: talos.FindingIdentityClaimed},
		{Address: "192.0.2.1", Reason: talos.FindingSharesHardware, Identity: talos.MachineIdentity{UUID: machine.Name}},
		{Address: "192.0.2.9", Reason: talos.FindingSharesHardware, Identity: talos.MachineIdentity{UUID: "deleted"}},
	}
	s := plantOf(machine,
		swept("a", &talos.DiscoveryStatus{Weak: weak, Collisions: collisions}),
		swept("b", &talos.DiscoveryStatus{Weak: weak}))
	assert.Equal(t, []string{
		machine.Name + " It has the serial number or a MAC address of another machine.",
		"192.0.2.7 It has no usable UUID or serial number.",
		"192.0.2.7-2 It has the UUID of 7MK1J33 at 192.0.2.1.",
		"192.0.2.8 It belongs to another cluster.",
		"192.0.2.9 It has the serial number or a MAC address of another machine.",
		"192.0.2.7-3 It has no usable UUID or serial number.",
	}, names(machineRows(s), func(row MachineRow) string { return row.Name + " " + row.Finding }))
}

// Req: U-03
func TestSweepsShowProgressResultAndProblem(t *testing.T) {
	notReady := func(reason, message string) metav1.Condition {
		return metav1.Condition{Type: talos.ConditionDiscoveryReady, Status: metav1.ConditionFalse, Reason: reason, Message: message}
	}
	at := plugintest.Ago(time.Minute)
	s := plantOf(
		swept("done", &talos.DiscoveryStatus{StartedAt: at, CompletedAt: at, Candidates: 254, Answered: 6}),
		swept("empty", nil, notReady(talos.ReasonNoRanges, "")),
		swept("paused", nil, notReady(talos.ReasonPaused, "spec.paused stops discovery")),
		swept("running", &talos.DiscoveryStatus{StartedAt: at, Candidates: 254, Asked: 30}))
	assert.Equal(t, []Sweep{
		{Cluster: "done", What: "6 of 254 addresses responded in maintenance mode.", Ended: at.UnixMilli()},
		{Cluster: "paused", Problem: "The search failed: spec.paused stops discovery."},
		{Cluster: "running", What: "A search has probed 30 of 254 addresses."},
	}, sweepsOf(s))
}

// Req: U-02
func TestRowsShowEachMachineState(t *testing.T) {
	for _, tc := range statetest.Cases() {
		t.Run(tc.Name, func(t *testing.T) {
			row := machineRows(plantOf(tc.Machine))[0]
			assert.Equal(t, tc.Phase, row.Phase)
			if operation, _, found := strings.Cut(tc.Reason, ":"); found {
				assert.Equal(t, row.Operation.State, row.State)
				assert.Contains(t, row.State, operation)
			} else {
				assert.Equal(t, strings.TrimSuffix(tc.Phase+": "+tc.Reason, ": "), row.State)
				assert.Contains(t, row.Problem, strings.ReplaceAll(tc.NextStep, "remove spec.rejected", "withdraw the rejection"))
			}
			if advice := strings.ToLower(row.Problem); strings.Contains(advice, "approve it") || strings.Contains(advice, "approve this") {
				assert.NotEmpty(t, row.Offer, "the page has no form for: %s", row.Problem)
				assert.True(t, row.MayAct)
			}
			assert.Equal(t, milliseconds(&tc.Since), row.Since)
			assert.Equal(t, tc.NeedsUser, row.NeedsUser)
			assert.Equal(t, machinestate.AwaitsApproval(tc.Machine), row.WaitsFor == WaitsForApproval, "as in machine list --pending")
		})
	}
}
