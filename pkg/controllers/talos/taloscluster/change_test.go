package taloscluster

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// scenario runs a test on a site whose server has started, in parallel and in virtual time.
func scenario(t *testing.T, controlPlanes, workers int, test func(*testing.T, *site)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, controlPlanes, workers, newTalos)
		s.start()
		test(t, s)
	})
}

func (s *site) label(n int, value string) {
	s.editSpec(n, func(spec *v1alpha1.TalosMachineSpec) { spec.NodeLabels = map[string]string{"line": value} })
}

// changeByHand changes the running configuration of a machine, like talosctl.
func (s *site) changeByHand(n int, from, to string) {
	running, _ := s.node(n).Configuration()
	require.Contains(s.t, string(running), from)
	s.node(n).SetConfiguration(bytes.Replace(running, []byte(from), []byte(to), 1))
}

// Req: T-18a, L-11, A-06
//
//test:extended
func TestKilledServerChangesEachMachineOnce(t *testing.T) {
	t.Parallel()
	atEachEffect(t, func(t *testing.T, arm func(*site, func())) {
		s := newSite(t, 1, 1, newTalos)
		arm(s, s.restartOnKill())
		s.patch(harmless("10"), goodFlag)
		s.untilUpToDate()
		s.pass(time.Minute)
		assert.Equal(t, []int{2, 1}, s.changes())
		assert.Empty(t, s.reboots())
		assert.Nil(t, s.cluster().Status.Lock)
	})
}

// Req: T-18a
func TestTwoLeadersChangeOneMachineAtATime(t *testing.T) {
	scenario(t, 3, 2, func(t *testing.T, s *site) {
		defer s.stop()
		s.start()
		s.patch(harmless("10"), goodFlag)
		s.untilUpToDate()
		assert.Equal(t, []int{4, 5, 1, 2, 3}, s.changes())
	})
}

// Req: L-11
func TestBadChangeReachesOneMachine(t *testing.T) {
	scenario(t, 3, 0, func(t *testing.T, s *site) {
		s.patch(badFlag)
		s.pass(30 * time.Minute)
		assert.Equal(t, []int{1}, s.changes())
		assert.Equal(t, v1alpha1.StepFailed, s.operation(1).Step)
		assert.Nil(t, s.cluster().Status.Lock)
		assert.Regexp(t, "False RolledBack.*kube-apiserver has failed: exit code 1", s.condition(1, v1alpha1.ConditionUpToDate))
		assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), "False ChangeUnverified")

		s.patch(goodFlag)
		s.untilUpToDate()
		assert.Equal(t, []int{1, 1, 2, 3}, s.changes())
	})
}

// Req: L-11
//
//test:extended
func TestUnrenderedChangeReachesOneMachine(t *testing.T) {
	scenario(t, 3, 0, func(t *testing.T, s *site) {
		for _, patches := range [][]string{{badPolicy}, {badPolicy, harmless("10")}} {
			s.patch(patches...)
			s.pass(changeTimeout + time.Minute)
			assert.NotContains(t, s.changes(), 2)
			assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "False RolledBack")
			assert.Contains(t, s.operation(1).Message, "has not rendered kube-apiserver")
		}
		s.patch(goodFlag)
		s.untilUpToDate()
	})
}

// Req: L-11
func TestBadRepairReachesOneAPIServer(t *testing.T) {
	scenario(t, 3, 0, func(t *testing.T, s *site) {
		for n := 1; n <= 3; n++ {
			s.setNodeReady(n, false)
		}
		s.patch(badFlag)
		s.pass(30 * time.Minute)
		assert.Equal(t, []int{1}, s.changes())
	})
}

// Req: L-11
func TestRepairsSupersedeAStuckChange(t *testing.T) {
	t.Parallel()
	for title, repair := range map[string]func(*site){
		"a correction": func(s *site) { s.patch() },
		"a reset":      func(s *site) { s.request(1, v1alpha1.OperationReset) },
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, 3, 0, newTalos)
			s.start()
			s.patch(badFlag)
			s.pass(time.Minute)
			require.Equal(t, v1alpha1.StepApplying, s.operation(1).Step)
			repair(s)
			s.pass(time.Minute)
			assert.Nil(t, s.machine(1).Status.Operation)
		})
	}
}

// Req: L-11
//
//test:extended
func TestBadChangeOutlastsItsMachine(t *testing.T) {
	t.Parallel()
	reset := func(s *site) { s.request(1, v1alpha1.OperationReset) }
	replace := func(s *site) {
		s.switchOff(1)
		s.request(1, v1alpha1.OperationReplace)
	}
	correct := func(s *site) { s.patch(goodFlag) }
	resume := func(s *site) {
		s.editClusterStatus(func(status *v1alpha1.TalosClusterStatus) { status.UnverifiedChange = nil })
	}
	for title, c := range map[string]struct {
		after           time.Duration
		remove, proceed func(*site)
	}{
		"reset while the previous pod is ready": {podDelay / 2, reset, correct},
		"reset after the failure":               {changeTimeout, reset, resume},
		"replaced before the failure":           {time.Minute, replace, resume},
		"replaced after the failure":            {changeTimeout, replace, correct},
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, 3, 0, newTalos)
			s.start()
			s.patch(badFlag)
			s.pass(c.after)
			c.remove(s)
			s.until("removed", func() bool { return !v1alpha1.IsConfigured(s.machine(1)) })
			s.label(2, "a")
			s.pass(30 * time.Minute)
			assert.Equal(t, []int{1}, s.changes())
			assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), "False ChangeUnverified")

			s.locked(func() { clear(s.restarting) })
			c.proceed(s)
			s.pass(time.Minute)
			assert.Contains(t, s.changes(), 2)
		})
	}
}

// Talos reports the previous pods as ready while the only API server is down.
//
// Req: L-11
func TestOnlyAPIServerIsRepairedBeforeWorkers(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		s.setAPIDown(true)
		s.setTalos(2, func(status *machine.Status) { status.Ready = false })
		s.patch(goodFlag)
		s.pass(time.Minute)
		assert.Equal(t, []int{1}, s.changes())
	})
}

// Talos goes on reporting its previous pods as ready, and no worker can be replaced without the Kubernetes API.
//
// Req: L-11
//
//test:extended
func TestCorrectionPassesWorkersWithoutKubernetesAPI(t *testing.T) {
	t.Parallel()
	for title, fault := range map[string]func(s *site, worker int){
		"ready":     func(*site, int) {},
		"not ready": func(s *site, worker int) { s.setTalos(worker, func(status *machine.Status) { status.Ready = false }) },
		"silent":    (*site).switchOff,
	} {
		for _, controlPlanes := range []int{1, 3} {
			runCase(t, fmt.Sprint(title, controlPlanes), func(t *testing.T) {
				s := newSite(t, controlPlanes, 1, newTalos)
				s.start()
				s.setAPIDown(true)
				fault(s, s.machines)
				s.patch(goodFlag)
				s.pass(changeTimeout + 2*time.Minute)
				assert.Contains(t, s.changes(), 1)
				assert.NotContains(t, slices.DeleteFunc(s.changes(), func(n int) bool { return n == s.machines }), 2)
			})
		}
	}
}

// Req: L-11
//
//test:extended
func TestDeadOnlyAPIServerGetsTheCorrection(t *testing.T) {
	t.Parallel()
	for _, delay := range []time.Duration{time.Minute, 2 * changeTimeout} {
		for _, showsCrash := range []bool{false, true} {
			runCase(t, fmt.Sprint(delay, showsCrash), func(t *testing.T) {
				s := newSite(t, 1, 1, newTalos)
				s.start()
				s.patch(badFlag)
				s.until("the crash", func() bool { return !s.node(1).Status().Ready })
				s.setAPIDown(true)
				s.switchOff(2)
				if !showsCrash {
					s.node(1).SetPrograms(machine.Programs{PodVersions: map[string]string{"kube-apiserver": "new"}})
					s.setTalos(1, func(status *machine.Status) { status.Ready = true })
				}
				s.pass(delay)
				s.patch(goodFlag)
				// The API stays down after the rollback.
				s.pass(max(2*controlPlaneTrialTimeout-delay, 0) + 2*time.Minute)
				assert.Equal(t, []int{2, 1, 1}, s.changes())
			})
		}
	}
}

// Req: L-11
func TestCrashesAfterOnlyAPIServerFailNoOperation(t *testing.T) {
	t.Parallel()
	for title, begin := range map[string]func(*site){
		"a change": func(s *site) {
			s.patch(schedulerFlag)
			s.until("the change", func() bool { return len(s.changes()) == 1 })
			s.pass(podDelay)
		},
		"a reboot before a change": func(s *site) {
			s.request(1, v1alpha1.OperationReboot)
			s.untilMessage(1, "waits for consent")
			s.consent(1)
			s.until("the reboot", func() bool { return len(s.reboots()) == 1 })
			s.label(1, "a")
		},
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, 1, 0, newTalos)
			s.start()
			begin(s)
			running, _ := s.node(1).Configuration()
			s.setTalos(1, func(status *machine.Status) { status.Ready = false })
			s.node(1).SetPrograms(machine.Programs{Failures: []machine.Failure{
				{Program: "kube-controller-manager", Cause: "exit code 1"}, {Program: "kube-scheduler", Cause: "exit code 1"},
			}})
			// The restart takes up to 165 s, and the kubelet waits 160 s after the fifth crash.
			s.pass(325 * time.Second)
			s.runAPIServer(1, running)
			s.untilUpToDate()
			assert.Empty(t, s.events.With(v1alpha1.ReasonOperationFailed))
		})
	}
}

// Req: L-11
func TestOutageOutlastsASupersededChange(t *testing.T) {
	scenario(t, 1, 0, func(t *testing.T, s *site) {
		s.patch(goodFlag)
		s.until("the change", func() bool { return len(s.changes()) == 1 })
		s.request(1, v1alpha1.OperationReboot)
		s.pass(podDelay / 2)
		assert.False(t, s.startUnit("mixer", 1))
		s.pass(2 * time.Minute)
		assert.Nil(t, s.cluster().Status.Lock)
	})
}

// Req: L-11
func TestUnseenPodIsNotHealthy(t *testing.T) {
	scenario(t, 3, 0, func(t *testing.T, s *site) {
		s.setAPIDown(true)
		s.patch(goodFlag)
		s.pass(changeTimeout + time.Minute)
		assert.Equal(t, []int{1}, s.changes())
		assert.Contains(t, s.operation(1).Message, "does not see the pod of kube-apiserver")
		s.setAPIDown(false)
		s.untilUpToDate()
	})
}

// Req: L-01, L-03, L-11
func TestOnlyAPIServerRestartsAfterUnitsOrConsent(t *testing.T) {
	t.Parallel()
	for title, c := range map[string]struct {
		members int
		patch   string
		allow   func(*site)
	}{
		"consent":             {1, goodFlag, func(s *site) { s.consent(1) }},
		"all Units at rest":   {1, goodFlag, func(s *site) { s.locked(func() { s.units = nil }) }},
		"the scheduler":       {1, schedulerFlag, func(s *site) { s.consent(1) }},
		"another API server":  {2, goodFlag, nil},
		"no pod is restarted": {1, harmless("10"), nil},
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, c.members, 0, newTalos)
			s.addUnit("mixer", 1, "no other node")
			s.start()
			s.patch(c.patch)
			if c.allow != nil {
				s.pass(3 * time.Minute)
				assert.Equal(t, []string{v1alpha1.ReasonHoldUnavailable}, reasonsOf(s.operation(1).Blockers))
				assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "False WaitingForUnits")
				assert.Empty(t, s.changes())
				c.allow(s)
			}
			s.untilUpToDate()
			assert.Len(t, s.changes(), c.members)
			assert.Nil(t, s.cluster().Outage())
			assert.Empty(t, s.held)
		})
	}
}

// Req: T-15, T-18, T-18a, L-09, L-11, A-12
//
//test:extended
func TestBlockedChangeIsNotSent(t *testing.T) {
	t.Parallel()
	const kubelet = "r.example/kubelet:v1.35.2"
	inline := func(text string) func(*site) { return func(s *site) { s.patch(text) } }
	for name, prepare := range map[string]func(*site){
		v1alpha1.ReasonRenderFailed:     inline("machine: {unknown: 1}"),
		v1alpha1.ReasonBundleRotated:    func(s *site) { s.rotateCAs() },
		v1alpha1.ReasonUnreachable:      func(s *site) { s.switchOff(1) },
		v1alpha1.ReasonDriftNotAccepted: func(s *site) { s.changeByHand(1, "wipe: false", "wipe: true") },
		v1alpha1.ReasonEndpointInvalid: func(s *site) {
			s.editSpec(1, func(spec *v1alpha1.TalosMachineSpec) {
				spec.Endpoint = address(99)
				spec.Network = &v1alpha1.MachineNetwork{Links: []v1alpha1.MachineLinkConfig{
					{PermanentMAC: "c4:00:ad:00:00:01", Addresses: []string{address(1) + "/24"}},
				}}
			})
		},
		v1alpha1.ReasonMachineBusy: func(s *site) { s.node(1).Fail(machine.OpTry, nodeerror.Busy) },
		v1alpha1.ReasonNoControlPlane: func(s *site) {
			ofWorker, _ := s.node(2).Configuration()
			s.node(1).SetConfiguration(ofWorker)
			s.editStatus(1, func(status *v1alpha1.TalosMachineStatus) { status.ConfigHash = s.machine(2).Status.ConfigHash })
		},
		v1alpha1.ReasonChangeRefused + " network": inline("cluster: {network: {dnsDomain: other.local}}"),
		v1alpha1.ReasonChangeRefused: func(s *site) {
			s.editSpec(1, func(spec *v1alpha1.TalosMachineSpec) { spec.Network = &v1alpha1.MachineNetwork{Hostname: "other"} })
		},
		v1alpha1.ReasonRefused: func(s *site) { s.node(1).Fail(machine.OpTry, nodeerror.Rejected) },
		v1alpha1.ReasonImagePullFailed: func(s *site) {
			s.node(1).SetMissingImages(kubelet)
			s.patch("machine: {kubelet: {image: '" + kubelet + "'}}")
		},
	} {
		runCase(t, name, func(t *testing.T) {
			reason, _, _ := strings.Cut(name, " ")
			s := newSite(t, 1, 1, newTalos)
			s.start()
			prepare(s)
			s.label(1, "a")
			s.pass(5 * time.Minute)
			assert.Equal(t, []string{reason}, reasonsOf(s.machine(1).Status.Blockers))
			assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "False "+reason)
			assert.Empty(t, s.node(1).Calls(machine.OpApply))
			assert.Nil(t, s.cluster().Status.Lock)
		})
	}
}

// Req: T-18a, L-02
func TestChangeWaitsForOtherMachines(t *testing.T) {
	t.Parallel()
	unready := func(numbers ...int) func(*site) {
		return func(s *site) {
			for _, n := range numbers {
				s.setTalos(n, func(status *machine.Status) { status.Ready = false })
			}
		}
	}
	withoutEtcd := func(n int) func(*site) {
		return func(s *site) { s.node(n).Fail(machine.OpEtcdMembers, nodeerror.NodeError) }
	}
	for title, c := range map[string]struct {
		target int
		fault  func(*site)
		sent   bool
	}{
		"another worker is not ready":               {4, unready(5), false},
		"a control plane does not respond":          {4, func(s *site) { s.switchOff(2) }, false},
		"a Node is not ready":                       {1, func(s *site) { s.setNodeReady(5, false) }, false},
		"another etcd does not respond":             {1, withoutEtcd(2), false},
		"the target's etcd does not respond":        {1, withoutEtcd(1), true},
		"one mistake has broken two workers":        {4, unready(4, 5), true},
		"one mistake has broken all machines":       {1, unready(1, 2, 3, 4, 5), true},
		"a worker cannot recover before the others": {4, unready(1, 4), false},
		"the cluster is paused": {4, func(s *site) {
			s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Paused = true })
		}, false},
		"the approval is withdrawn during the dry run": {4, func(s *site) {
			s.node(4).After(machine.OpTry, func(context.Context, machinetest.Call) error {
				time.Sleep(time.Second)
				return nil
			})
			s.timers.Go(func() {
				time.Sleep(time.Second / 2)
				s.writeSpec(4, func(spec *v1alpha1.TalosMachineSpec) { spec.Approved = nil })
			})
		}, false},
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, 3, 2, newTalos)
			s.start()
			c.fault(s)
			s.label(c.target, "a")
			s.pass(2 * time.Minute)
			assert.Equal(t, c.sent, len(s.changes()) == 1)
		})
	}
}

// Req: L-09
func TestAcceptanceOfDriftIsValidOnce(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		for i := range 2 {
			s.changeByHand(2, "wipe: false", "wipe: true")
			s.pass(time.Minute)
			assert.Contains(t, s.condition(2, v1alpha1.ConditionDrifted), "machine.install.wipe")
			assert.Len(t, s.changes(), i)
			drift := s.machine(2).Status.Drift
			s.editSpec(2, func(spec *v1alpha1.TalosMachineSpec) { spec.AcceptedDrift = drift })
			s.pass(time.Minute)
			assert.Len(t, s.changes(), i+1)
			assert.Contains(t, s.condition(2, v1alpha1.ConditionDrifted), "False AsExpected")
		}
	})
}

// Req: L-09
func TestStagedConfigurationIsDrift(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		running, _ := s.node(2).Configuration()
		session, err := s.net.Dial(t.Context(), address(2)+":50000", machine.Access{Bundle: s.bundle, Role: machine.RoleAdmin})
		require.NoError(t, err)
		staged := bytes.Replace(running, []byte("wipe: false"), []byte("wipe: true"), 1)
		_, err = session.Apply(t.Context(), staged, machine.ModeStaged, false)
		require.NoError(t, err)
		s.label(2, "a")
		s.pass(time.Minute)
		assert.Contains(t, s.condition(2, v1alpha1.ConditionDrifted), "for its next boot")
		assert.Empty(t, s.changes())
	})
}

// An edit between the reads of the running and the staged configuration first appears as staged.
//
// Req: L-09
func TestDriftHashIdentifiesTheEdit(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		stage := func(config []byte) { s.applyByHand(2, config, machine.ModeStaged, false) }
		run := func(config []byte) { s.node(2).SetConfiguration(config) }
		driftAfter := func(change func([]byte), config []byte) string {
			change(config)
			s.pass(time.Minute)
			require.NotEmpty(t, s.machine(2).Status.Drift)
			return s.machine(2).Status.Drift
		}
		edit := bytes.Replace(s.running(2), []byte("wipe: false"), []byte("wipe: true"), 1)
		another := bytes.Replace(edit, []byte("10.96.0.0/12"), []byte("10.200.0.0/16"), 1)
		first := driftAfter(stage, edit)
		assert.Equal(t, first, driftAfter(run, edit))
		assert.NotEqual(t, first, driftAfter(stage, another))
		assert.NotEqual(t, first, driftAfter(run, another))
	})
}

// The machine changes after the last observation, when the step is stored.
//
// Req: T-18, L-09
func TestSendingConnectionIsCheckedAgain(t *testing.T) {
	t.Parallel()
	for title, change := range map[string]func(*site){
		"a user changes the configuration": func(s *site) { s.changeByHand(2, "wipe: false", "wipe: true") },
		"another machine gets the address": func(s *site) { s.node(2).SetHardware(maintenance.Hardware{UUID: name(9)}) },
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, 1, 1, newTalos)
			done := false
			s.onEffect = func() {
				if !done && s.operation(2).Step == v1alpha1.StepApplying {
					done = true
					change(s)
				}
			}
			s.start()
			s.label(2, "a")
			s.pass(5 * time.Minute)
			assert.True(t, done)
			assert.Empty(t, s.node(2).Calls(machine.OpApply))
		})
	}
}

// Req: T-18a, A-06
func TestChangeWithoutResponseIsRepeatedOnlyIfLost(t *testing.T) {
	t.Parallel()
	lost := &nodeerror.Error{Class: nodeerror.OutcomeUnknown}
	for _, taken := range []bool{false, true} {
		runCase(t, fmt.Sprint(taken), func(t *testing.T) {
			s := newSite(t, 1, 1, newTalos)
			if taken {
				s.node(2).After(machine.OpApply, func(context.Context, machinetest.Call) error { return lost })
			} else {
				s.node(2).Fail(machine.OpApply, nodeerror.OutcomeUnknown)
			}
			s.start()
			s.label(2, "a")
			s.pass(minHealthyDuration / 2)
			require.Len(t, s.node(2).Calls(machine.OpApply), 1)
			s.node(2).Before(machine.OpApply, nil)
			s.untilUpToDate()
			assert.Equal(t, taken, s.modes(2) == "[TRY NO_REBOOT]")
		})
	}
}

// Req: L-11
func TestErrorOfAChangeEndsItsOutage(t *testing.T) {
	t.Parallel()
	for _, class := range []nodeerror.Class{nodeerror.Rejected, nodeerror.Denied, nodeerror.NodeError} {
		runCase(t, fmt.Sprint(class), func(t *testing.T) {
			s := newSite(t, 1, 0, newTalos)
			s.node(1).Fail(machine.OpApply, class)
			s.start()
			s.patch(goodFlag)
			s.pass(arrivalTimeout / 2)
			assert.Equal(t, v1alpha1.StepFailed, s.operation(1).Step)
			assert.Nil(t, s.cluster().Outage())
		})
	}
}

// Req: L-11
func TestSlowPullDoesNotStopTheObservation(t *testing.T) {
	scenario(t, 1, 2, func(t *testing.T, s *site) {
		s.node(2).Before(machine.OpPull, func(ctx context.Context, _ machinetest.Call) error {
			<-ctx.Done()
			return ctx.Err()
		})
		s.patch("machine: {kubelet: {image: 'r.example/kubelet:v1.35.2'}}")
		s.switchOff(3)
		s.pass(restInterval)
		require.Len(t, s.node(2).Calls(machine.OpPull), 1)
		assert.Contains(t, s.condition(3, v1alpha1.ConditionReady), "Unknown Unreachable")
	})
}

// A new version of the server that renders differently changes no machine until a user edits it (omni#1095).
//
// Req: L-09
func TestNewRenderingAloneSendsNothing(t *testing.T) {
	scenario(t, 1, 0, func(t *testing.T, s *site) {
		s.stop()
		s.rendersMore = true
		s.start()
		s.pass(5 * time.Minute)
		assert.Empty(t, s.changes())
		assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "True RenderingChanged")
		s.label(1, "a")
		s.untilUpToDate()
	})
}

// Req: T-18a
func TestChangeKeepsDocumentsOfNewerTalos(t *testing.T) {
	scenario(t, 1, 0, func(t *testing.T, s *site) {
		const document = "apiVersion: v1alpha1\nkind: FutureConfig\nname: a\n"
		running, _ := s.node(1).Configuration()
		s.node(1).SetConfiguration([]byte(string(running) + "---\n" + document))
		s.label(1, "a")
		s.untilUpToDate()
		running, _ = s.node(1).Configuration()
		assert.Contains(t, string(running), document)
	})
}

// The site checks each change and each reboot: the lock, one machine at a time, the quorum, and the Units.
//
// Req: L-02, L-03, L-11
//
//test:extended
func TestInvariantsHoldForRandomEvents(t *testing.T) {
	t.Parallel()
	for seed := range testkit.Cases[uint64](2, 20) {
		runCase(t, fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 2))
			s := newSite(t, 1+2*random.IntN(2), 1+random.IntN(2), midTalos)
			s.installerFollows = true
			s.start()
			var switchedOff atomic.Int64
			events := []func(n int){
				func(n int) { s.label(n, fmt.Sprint(random.IntN(2))) },
				func(int) { s.patch([]string{harmless("10"), goodFlag, badFlag, schedulerFlag}[random.IntN(4)]) },
				func(int) { s.upgrade() },
				func(n int) { s.startUnit(fmt.Sprint("unit-", random.Uint32()), n) },
				func(int) { s.locked(func() { s.units = nil }) },
				func(n int) {
					if s.machine(n).Status.Operation == nil {
						s.request(n, v1alpha1.OperationReboot)
					}
				},
				func(n int) {
					if op := s.machine(n).Status.Operation; op.In(v1alpha1.StepWaiting) && op.RequiredConsent != nil {
						s.consent(n)
					}
				},
				func(n int) {
					if off := int(switchedOff.Load()); off != 0 {
						s.switchOn(off)
						switchedOff.Store(0)
					} else if !s.machine(n).Status.Operation.Underway() {
						s.switchOff(n)
						switchedOff.Store(int64(n))
					}
				},
				func(int) {
					s.stop()
					s.start()
				},
			}
			s.onDown = func(n int) {
				off := int(switchedOff.Load())
				assert.False(t, n <= s.controlPlanes && off != 0 && off <= s.controlPlanes, "machine %d reboots without machine %d", n, off)
			}
			for range 40 {
				events[random.IntN(len(events))](1 + random.IntN(s.machines))
				s.pass(time.Duration(random.IntN(40)) * time.Second)
				broken := 0
				for n := 1; n <= s.controlPlanes; n++ {
					if running, _ := s.node(n).Configuration(); crashes(running) {
						broken++
					}
				}
				require.LessOrEqual(t, broken, 1, "API servers with the bad change")
			}
		})
	}
}

func TestRunReturnsAfterCurrentUpdate(t *testing.T) {
	scenario(t, 1, 0, func(t *testing.T, s *site) {
		began, ended := make(chan struct{}), make(chan struct{}, 1)
		s.node(1).Before(machine.OpApply, func(context.Context, machinetest.Call) error {
			close(began)
			time.Sleep(time.Second)
			ended <- struct{}{}
			return nil
		})
		s.label(1, "a")
		<-began
		s.stop()
		assert.Len(t, ended, 1)
		assert.Equal(t, v1alpha1.StepApplying, s.operation(1).Step)
	})
}
