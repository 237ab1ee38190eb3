package taloscluster

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

func reasonsOf(blockers []v1alpha1.Blocker) []string {
	var reasons []string
	for _, blocker := range blockers {
		reasons = append(reasons, blocker.Reason)
	}
	return reasons
}

// Req: A-12, L-03
//
//test:extended
func TestDryRunPredictsWhatRebootWaitsFor(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	sometimes := func() bool { return random.IntN(3) == 0 }
	for i := range testkit.Cases(8, 24) {
		runCase(t, fmt.Sprint(i), func(t *testing.T) {
			members := 1 + random.IntN(3)
			s := newSite(t, members, 1, newTalos)
			s.start()
			s.changeNeedsReboot(1, "a")
			hasServer, hasUnit, apiDown, workerOff := sometimes(), !sometimes(), sometimes(), sometimes()
			var want []string
			if workerOff {
				s.switchOff(s.machines)
				want = append(want, v1alpha1.ReasonWaitingForHealth)
			}
			if apiDown {
				s.setAPIDown(true)
				want = append(want, v1alpha1.ReasonDrainImpossible)
			}
			if members < 3 {
				want = append(want, v1alpha1.ReasonQuorumLoss)
			}
			if hasServer {
				s.addServer(1)
			}
			if hasUnit {
				s.addUnit("mixer", 1, "no other node")
				if hasServer || members < 3 {
					want = append(want, v1alpha1.ReasonHoldUnavailable)
				}
				want = append(want, v1alpha1.ReasonUnitNeedsMachine)
			}

			predicted, err := NewInspector(s.options).CheckReboot(t.Context(), namespace, name(1))
			require.NoError(t, err)
			assert.Equal(t, want, reasonsOf(predicted.Blockers))
			s.request(1, v1alpha1.OperationReboot)
			s.pass(time.Minute)
			assert.Equal(t, predicted, s.operation(1).Assessment)
			assert.Equal(t, len(want) == 0, len(s.reboots()) == 1)
			if predicted.RequiredConsent != nil {
				s.consent(1)
				s.pass(time.Minute)
				assert.Equal(t, !workerOff, len(s.reboots()) == 1, "consent overrides exactly the overridable blockers")
			}
		})
	}
}

// Req: A-12, L-03
func TestQueuedMachineShowsWhatNeedsConsent(t *testing.T) {
	runCase(t, "closed window", func(t *testing.T) {
		s := newSite(t, 3, 1, midTalos)
		for i := range 2 * maxListed {
			s.addUnit(fmt.Sprint("unit-", i), 4, "no other node")
		}
		s.start()
		s.editCluster(func(spec *v1alpha1.TalosClusterSpec) {
			spec.Upgrade = v1alpha1.ClusterUpgrade{TalosVersion: newTalos, Windows: []v1alpha1.MaintenanceWindow{{Start: "12:00"}}}
		})
		s.pass(time.Minute)
		blockers := s.operation(4).Blockers
		require.Len(t, blockers, 2+maxListed)
		assert.Equal(t, "64 more Units need the machine", blockers[1+maxListed].Message)
		assert.Equal(t, v1alpha1.ReasonWindowClosed, blockers[0].Reason)
		assert.Equal(t, &blockers[0], s.progress().Blocker)
		assert.Equal(t, &v1alpha1.BlockerObject{Kind: "Unit", Namespace: namespace, Name: "unit-0"}, blockers[1].Object)
		assert.True(t, blockers[1].Overridable)

		s.consent(4)
		s.pass(time.Minute)
		assert.Equal(t, blockers[:1], s.operation(4).Blockers)
		assert.Equal(t, blockers[1:], s.operation(4).Warnings)
		assert.Empty(t, s.events.WithReason(v1alpha1.ReasonOperationWaiting))
	})
}

// Req: A-12
func TestRebootShowsPauseAndLock(t *testing.T) {
	for reason, prepare := range map[string]func(*site){
		v1alpha1.ReasonPaused: func(s *site) { s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Paused = true }) },
		v1alpha1.ReasonWaitingForLock: func(s *site) {
			s.addPod("default", "protected", 3, nil)
			s.request(3, v1alpha1.OperationReset)
			s.untilMessage(3, "default/protected")
		},
	} {
		runCase(t, reason, func(t *testing.T) {
			s := newSite(t, 1, 2, newTalos)
			s.start()
			s.changeNeedsReboot(2, "a")
			prepare(s)
			predicted, err := NewInspector(s.options).CheckReboot(t.Context(), namespace, name(2))
			require.NoError(t, err)
			assert.Equal(t, []string{reason}, reasonsOf(predicted.Blockers))
			s.request(2, v1alpha1.OperationReboot)
			s.pass(time.Minute)
			assert.Equal(t, predicted, s.operation(2).Assessment)
		})
	}
}
