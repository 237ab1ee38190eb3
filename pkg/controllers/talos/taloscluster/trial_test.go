package taloscluster

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/gen/xslices"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// afterTrial is the time in which a machine rolls back and recovers.
const afterTrial = controlPlaneTrialTimeout + 2*time.Minute

func (s *site) running(n int) []byte {
	config, _ := s.node(n).Configuration()
	return config
}

// modes returns the modes of the configurations that a machine has got.
func (s *site) modes(n int) string {
	return fmt.Sprint(xslices.Map(s.node(n).Calls(machine.OpApply), func(sent machinetest.Call) machine.Mode { return sent.Mode }))
}

func (s *site) untilChanged() {
	s.until("the change", func() bool { return len(s.changes()) > 0 })
}

// repeatChange resumes the cluster like the registry.
func (s *site) repeatChange() {
	s.editClusterStatus(func(status *v1alpha1.TalosClusterStatus) {
		status.UnverifiedChange = nil
		status.ResumeCount++
	})
}

func (s *site) applyByHand(n int, config []byte, mode machine.Mode, dryRun bool) {
	session, err := s.net.Dial(s.t.Context(), address(n)+":50000", machine.Access{Bundle: s.bundle, Role: machine.RoleAdmin})
	require.NoError(s.t, err)
	_, err = session.Apply(s.t.Context(), config, mode, dryRun)
	require.NoError(s.t, err)
}

func (s *site) expectRollback(n int, previous []byte) {
	s.t.Helper()
	assert.True(s.t, bytes.Equal(previous, s.running(n)), "machine %d has not rolled back", n)
	assert.Contains(s.t, s.condition(n, v1alpha1.ConditionUpToDate), "False RolledBack")
	assert.Equal(s.t, v1alpha1.StepFailed, s.operation(n).Step)
	assert.Empty(s.t, s.events.With(v1alpha1.ReasonChangedOnTheMachine))
	assert.Nil(s.t, s.cluster().Status.Lock)
	require.NotNil(s.t, s.cluster().Status.UnverifiedChange, "new machines would get the change")
	assert.True(s.t, s.cluster().Status.UnverifiedChange.RolledBack)
}

// Req: L-14
func TestConfirmationHasTheBytesOfTheTrial(t *testing.T) {
	scenario(t, 1, 0, func(t *testing.T, s *site) {
		s.patch(goodFlag)
		s.untilChanged()
		s.label(1, "a")
		s.untilUpToDate()
		s.pass(afterTrial)
		require.Equal(t, "[TRY NO_REBOOT TRY NO_REBOOT]", s.modes(1))
		sent := s.node(1).Calls(machine.OpApply)
		assert.Equal(t, sent[0].Config, sent[1].Config)
		assert.Equal(t, sent[2].Config, s.running(1))
		assert.Empty(t, s.events.With(v1alpha1.ReasonChangedOnTheMachine))
	})
}

// Req: L-14, A-06
//
//test:extended
func TestKilledServerNeverRepeatsABadChange(t *testing.T) {
	t.Parallel()
	for _, absence := range []time.Duration{3 * time.Second, afterTrial} {
		t.Run(absence.String(), func(t *testing.T) {
			t.Parallel()
			atEachEffect(t, func(t *testing.T, arm func(*site, func())) {
				s := newSite(t, 1, 0, newTalos)
				previous := s.running(1)
				arm(s, s.restartAfter(absence))
				s.patch(badFlag)
				s.pass(absence + afterTrial)
				s.expectRollback(1, previous)
				assert.LessOrEqual(t, len(s.changes()), 1)
			})
		})
	}
}

// Req: L-14
//
//test:extended
func TestNoEventKeepsABadChange(t *testing.T) {
	t.Parallel()
	approve := func(s *site, approved bool) {
		s.editSpec(1, func(spec *v1alpha1.TalosMachineSpec) { spec.Approved = &approved })
	}
	for title, c := range map[string]struct {
		event func(*site)
		modes string
	}{
		"another edit": {func(s *site) { s.label(1, "a") }, "[TRY TRY]"},
		"a repetition during the recovery": {func(s *site) {
			s.untilMessage(1, "has rolled back")
			s.repeatChange()
		}, "[TRY TRY]"},
		"a reboot": {func(s *site) { s.request(1, v1alpha1.OperationReboot) }, "[TRY]"},
		"a power cut": {func(s *site) {
			s.node(1).Reboot()
			s.runAPIServer(1, s.running(1))
		}, "[TRY]"},
		"a lost network": {func(s *site) {
			s.switchOff(1)
			s.pass(afterTrial)
			s.switchOn(1)
		}, "[TRY]"},
		"a withdrawn approval": {func(s *site) {
			approve(s, false)
			s.pass(afterTrial)
			approve(s, true)
		}, "[TRY]"},
		"a new rendering": {func(s *site) {
			s.stop()
			s.rendersMore = true
			s.start()
		}, "[TRY]"},
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, 3, 0, newTalos)
			previous := s.running(1)
			s.start()
			s.patch(badFlag)
			s.pass(time.Minute)
			c.event(s)
			s.pass(2 * afterTrial)
			s.expectRollback(1, previous)
			assert.Equal(t, c.modes, s.modes(1))
			assert.Equal(t, "[][]", s.modes(2)+s.modes(3))
		})
	}
}

// Req: L-14
func TestUndoneChangeNeedsNoTimeout(t *testing.T) {
	scenario(t, 1, 0, func(t *testing.T, s *site) {
		s.patch(badFlag)
		s.pass(time.Minute)
		s.patch()
		s.pass(time.Minute)
		assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "True UpToDate")
		assert.Nil(t, s.cluster().Status.UnverifiedChange)
		assert.Empty(t, s.events.With(v1alpha1.ReasonOperationFailed))
	})
}

// Req: L-14
func TestRebootKeepsAGoodChange(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		s.label(2, "a")
		s.untilChanged()
		s.request(2, v1alpha1.OperationReboot)
		s.untilUpToDate()
		assert.Equal(t, "[TRY NO_REBOOT]", s.modes(2))
		assert.Equal(t, []int{2}, s.reboots())
	})
}

// Req: L-11, L-14
func TestNoUnitStartsBeforeARollbackEnds(t *testing.T) {
	scenario(t, 1, 0, func(t *testing.T, s *site) {
		s.patch(goodFlag)
		s.untilChanged()
		s.node(1).Fail(machine.OpApply, nodeerror.Busy)
		for range (controlPlaneTrialTimeout + podDelay) / time.Second {
			require.False(t, s.startUnit("mixer", 1))
			s.pass(time.Second)
		}
		assert.Contains(t, s.operation(1).Message, "the confirmation has failed")
		s.pass(time.Minute)
		assert.Nil(t, s.cluster().Outage())

		s.node(1).Before(machine.OpApply, nil)
		s.repeatChange()
		s.untilUpToDate()
	})
}

// Req: L-14
func TestMachineWithoutItsTimerGetsARepair(t *testing.T) {
	scenario(t, 3, 0, func(t *testing.T, s *site) {
		s.patch(badFlag)
		s.untilChanged()
		s.applyByHand(1, s.running(1), machine.ModeAuto, true)
		s.pass(afterTrial)
		assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "False OperationFailed")
		s.patch(goodFlag)
		s.untilUpToDate()
		assert.Equal(t, "[TRY NO_REBOOT]", s.modes(1))
		assert.Equal(t, []int{1, 1, 2, 3}, s.changes())
	})
}

// Req: L-09, L-14
func TestChangeByHandDuringATrialIsDrift(t *testing.T) {
	t.Parallel()
	for _, mode := range []machine.Mode{machine.ModeNoReboot, machine.ModeStaged} {
		runCase(t, string(mode), func(t *testing.T) {
			s := newSite(t, 1, 1, newTalos)
			s.start()
			s.label(2, "a")
			s.untilChanged()
			s.applyByHand(2, bytes.Replace(s.running(2), []byte("wipe: false"), []byte("wipe: true"), 1), mode, false)
			s.pass(afterTrial)
			assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), "False DriftNotAccepted")
			assert.Len(t, s.node(2).Calls(machine.OpApply), 2)
			assert.Nil(t, s.cluster().Status.Lock)
		})
	}
}

// Req: L-14
func TestChangeThatEnablesTheBootstrapStays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 0, newTalos)
		s.forgetEtcd()
		s.node(1).Fail(machine.OpBootstrap, nodeerror.Busy)
		s.setTalos(1, func(status *machine.Status) { status.Ready = false })
		s.start()
		s.patch("machine: {time: {servers: [192.0.2.123]}}")
		s.untilChanged()
		changed := s.running(1)
		s.pass(minHealthyDuration / 2)
		s.editClusterStatus(func(status *v1alpha1.TalosClusterStatus) {
			status.Bootstrap = &v1alpha1.ClusterBootstrap{CompletedAt: new(metav1.Now())}
		})
		s.pass(afterTrial)
		assert.True(t, bytes.Equal(changed, s.running(1)), "the machine has lost its time server")
	})
}

// Req: L-14
func TestCorrectionFreesNewMachinesFromADeadOne(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		s.patch(harmless("10"))
		s.untilChanged()
		s.switchOff(2)
		s.pass(afterTrial)
		require.NotNil(t, s.cluster().Status.UnverifiedChange)
		s.patch()
		s.pass(time.Minute)
		assert.Nil(t, s.cluster().Status.UnverifiedChange)
	})
}
