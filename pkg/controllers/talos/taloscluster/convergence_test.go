package taloscluster

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
)

// declared returns the values of the constants in a file of the API whose declaration begins with a pattern.
func declared(t *testing.T, file, pattern string) (values []string) {
	source, err := os.ReadFile("../../../../apis/talos/v1alpha1/" + file)
	require.NoError(t, err)
	for _, match := range regexp.MustCompile(pattern+` += "(\w+)"`).FindAllStringSubmatch(string(source), -1) {
		values = append(values, match[1])
	}
	require.NotEmpty(t, values)
	return values
}

func conditionWith(kind string, status metav1.ConditionStatus, reason string) metav1.Condition {
	return metav1.Condition{Type: kind, Status: status, Reason: reason}
}

// convergenceAfter returns the state of a converged cluster with one machine, after an edit of the statuses.
func convergenceAfter(edit func(*v1alpha1.TalosClusterStatus, *v1alpha1.TalosMachineStatus)) convergence {
	cluster := &v1alpha1.TalosCluster{}
	cluster.Status.Conditions = []metav1.Condition{conditionWith(v1alpha1.ConditionBootstrapped, yes, v1alpha1.ReasonBootstrapped)}
	m := &v1alpha1.TalosMachine{
		Spec: v1alpha1.TalosMachineSpec{Approved: new(true)},
		Status: v1alpha1.TalosMachineStatus{
			Phase: v1alpha1.MachineRunning, Configuration: &v1alpha1.MachineConfiguration{AppliedAt: new(metav1.Now())},
			Conditions: []metav1.Condition{conditionWith(v1alpha1.ConditionUpToDate, yes, v1alpha1.ReasonUpToDate)},
		},
	}
	edit(&cluster.Status, &m.Status)
	s := &observedState{cluster: cluster, members: []*member{{TalosMachine: m}}}
	return s.clusterFinding(cluster.Status.Conditions).state
}

type (
	clusterStatus = *v1alpha1.TalosClusterStatus
	machineStatus = *v1alpha1.TalosMachineStatus
)

// A new reason fails this test until it is in convergenceByReason, or in the list of those that block no work.
//
// Req: T-21
func TestEveryReasonHasAConvergence(t *testing.T) {
	upToDate := strings.Fields("UpToDate RenderingChanged ManifestsNotApplied NotObserved")
	blockNoWork := strings.Fields(`AsExpected Ready Progressing Suspended Bootstrapped Applied Adopted
		BundleUnreadable NoRanges InvalidRanges RegistrationFailed
		BackedUp RetentionFailed FirstBackup BackupSecretInvalid SnapshotFailed TargetFailed
		WeakIdentity IdentityCollision IdentityClaimed SharesHardware SeveralEtcdClusters CertificateIssued
		NotReady NotRunning AwaitingBootstrap LeavingMaintenance InstallationFailed WaitingForTime ClockSkew
		ChangedOnTheMachine NodeNotFound OperationWaiting OperationStep OperationCompleted RemovalRequested ConsentChanged
		UnitMoves SeveralNodes SurplusEtcdMember RoleVolumeFailed Erased Replaced Restored`)
	failures := strings.Fields("RenderFailed Refused ChangeRefused ImagePullFailed RolledBack OperationFailed UpgradeFailed CannotUpgrade")

	for _, reason := range declared(t, "reasons.go", `\bReason\w+`) {
		want, listed := convergenceByReason()[reason]
		assert.NotEqual(t, listed, slices.Contains(slices.Concat(upToDate, blockNoWork), reason), "%s must be in one list", reason)
		if !listed {
			want = suspended
		}
		require.NotEqual(t, converged, want, reason)
		assert.Equal(t, slices.Contains(failures, reason), want == stalled, reason)
		expect := func(place string, want convergence, edit func(clusterStatus, machineStatus)) {
			assert.Equal(t, want, convergenceAfter(edit), "%s in %s", reason, place)
		}
		choose := func(exception bool, instead, otherwise convergence) convergence {
			if exception {
				return instead
			}
			return otherwise
		}
		set := func(conditions *[]metav1.Condition, kind string) {
			meta.SetStatusCondition(conditions, conditionWith(kind, no, reason))
		}
		blocker := v1alpha1.Blocker{Reason: reason}

		expect("UpToDate", choose(slices.Contains(upToDate, reason), converged, want), func(_ clusterStatus, m machineStatus) {
			set(&m.Conditions, v1alpha1.ConditionUpToDate)
		})
		expect("ApprovalLapsed", choose(reason == v1alpha1.ReasonRestored, suspended, converged), func(_ clusterStatus, m machineStatus) {
			m.Conditions = []metav1.Condition{conditionWith(v1alpha1.ConditionApprovalLapsed, yes, reason)}
		})
		expect("TaintsApplied", want, func(_ clusterStatus, m machineStatus) { set(&m.Conditions, v1alpha1.ConditionTaintsApplied) })
		expect("Bootstrapped", want, func(c clusterStatus, _ machineStatus) { set(&c.Conditions, v1alpha1.ConditionBootstrapped) })
		expect("BackedUp", converged, func(c clusterStatus, _ machineStatus) { set(&c.Conditions, v1alpha1.ConditionBackedUp) })
		expect("Configured", want, func(c clusterStatus, m machineStatus) {
			c.UnverifiedChange = &v1alpha1.UnverifiedChange{}
			*m = v1alpha1.TalosMachineStatus{Phase: v1alpha1.MachineFailed}
			set(&m.Conditions, v1alpha1.ConditionConfigured)
		})
		expect("an operation", want, func(_ clusterStatus, m machineStatus) {
			m.Operation = &v1alpha1.MachineOperation{Type: v1alpha1.OperationUpgrade, Step: v1alpha1.StepWaiting}
			m.Operation.Blockers = []v1alpha1.Blocker{blocker}
		})
		expect("an upgrade", want, func(c clusterStatus, _ machineStatus) {
			waiting := &v1alpha1.UpgradeProgress{Phase: v1alpha1.UpgradeWaiting, Blocker: &blocker}
			c.Upgrade = &v1alpha1.ClusterUpgradeStatus{Kubernetes: waiting}
		})
		needsApprover := reason == v1alpha1.ReasonNoControlPlane
		for phase, want := range map[v1alpha1.MachinePhase]convergence{
			v1alpha1.MachineRunning:    converged,
			v1alpha1.MachineInstalling: choose(needsApprover, suspended, progressing),
			v1alpha1.MachineFailed:     choose(needsApprover, suspended, stalled),
		} {
			expect("Ready with phase "+string(phase), want, func(_ clusterStatus, m machineStatus) {
				m.Phase = phase
				set(&m.Conditions, v1alpha1.ConditionReady)
			})
		}
	}
}

// Req: T-21
func TestEveryStepAndPhaseHasAConvergence(t *testing.T) {
	for _, kind := range declared(t, "types_operation.go", `\w+ +OperationType`) {
		for _, step := range declared(t, "types_operation.go", `\w+ +OperationStep`) {
			op := &v1alpha1.MachineOperation{Type: v1alpha1.OperationType(kind), Step: v1alpha1.OperationStep(step)}
			want := progressing
			switch {
			case kind == "Reboot", op.Removes() && !op.Underway():
				want = converged
			case step == "Failed":
				want = stalled
			}
			assert.Equal(t, want, convergenceAfter(func(_ clusterStatus, m machineStatus) { m.Operation = op }), "%s %s", kind, step)
		}
	}
	phases := map[string]convergence{
		"Running": progressing, "Waiting": progressing, "Paused": suspended, "Failed": stalled, "Complete": converged,
	}
	for _, phase := range declared(t, "types_upgrade.go", `\w+ +UpgradePhase`) {
		require.Contains(t, phases, phase)
		progress := &v1alpha1.UpgradeProgress{Phase: v1alpha1.UpgradePhase(phase)}
		for _, upgrade := range []*v1alpha1.ClusterUpgradeStatus{{Talos: progress}, {Kubernetes: progress}} {
			assert.Equal(t, phases[phase], convergenceAfter(func(c clusterStatus, _ machineStatus) { c.Upgrade = upgrade }), phase)
		}
	}
}

// readinessOf returns Ready, Progressing, Suspended or Stalled. It checks that the conditions agree.
func (s *site) readinessOf(cluster *v1alpha1.TalosCluster) string {
	conditions := cluster.Status.Conditions
	var states []string
	if meta.IsStatusConditionTrue(conditions, v1alpha1.ConditionReady) {
		states = append(states, "Ready")
	}
	if reconciling := meta.FindStatusCondition(conditions, v1alpha1.ConditionReconciling); reconciling != nil {
		states = append(states, reconciling.Reason)
	}
	if meta.FindStatusCondition(conditions, v1alpha1.ConditionStalled) != nil {
		states = append(states, "Stalled")
	}
	require.Len(s.t, states, 1, "%v", conditions)
	return states[0]
}

// recordReadiness returns a function that lists the states of the cluster from now on, without those of an outdated generation.
func (s *site) recordReadiness() func() []string {
	recording := kubekit.Record[*v1alpha1.TalosCluster](s.t, s.api.Fake.TalosV1alpha1().TalosClusters(namespace).Watch)
	s.pass(5 * time.Second)
	earlier := len(recording.All())
	return func() []string {
		var states []string
		for _, version := range recording.All()[earlier:] {
			if cluster := version.Object; cluster.Status.ObservedGeneration == cluster.Generation {
				states = append(states, s.readinessOf(cluster))
			}
		}
		return slices.Compact(states)
	}
}

// Each case disturbs worker 2. The resulting state must outlast a power failure of that machine and a restart of the server.
//
// Req: T-21
func TestClusterReadinessFollowsItsMachines(t *testing.T) {
	t.Parallel()
	const image = "r.example/kubelet:v1.35.2"
	patch := func(texts ...string) func(*site) {
		return func(s *site) {
			s.editSpec(2, func(spec *v1alpha1.TalosMachineSpec) {
				spec.ConfigPatches = nil
				for _, text := range texts {
					spec.ConfigPatches = append(spec.ConfigPatches, v1alpha1.ConfigPatch{Inline: text})
				}
			})
		}
	}
	upgradeWith := func(upgrade v1alpha1.ClusterUpgrade) func(*site) {
		return func(s *site) {
			s.setTalos(2, func(status *machine.Status) { status.TalosVersion = midTalos })
			upgrade.TalosVersion = newTalos
			s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Upgrade = upgrade })
		}
	}
	upgrade := upgradeWith(v1alpha1.ClusterUpgrade{})
	withdraw := func(s *site) { s.editSpec(2, func(spec *v1alpha1.TalosMachineSpec) { spec.Approved = new(false) }) }
	unconfigured := func(reason string) func(*site) {
		return func(s *site) {
			s.editStatus(2, func(status *v1alpha1.TalosMachineStatus) {
				configured := conditionWith(v1alpha1.ConditionConfigured, no, reason)
				configured.ObservedGeneration = 1
				*status = v1alpha1.TalosMachineStatus{Phase: v1alpha1.MachineFailed, Conditions: []metav1.Condition{configured}}
			})
		}
	}
	for title, c := range map[string]struct {
		disturb       func(*site)
		state, reason string
		repair        func(*site)
	}{
		"switched off": {func(s *site) { s.switchOff(2) }, "Ready", "Ready", func(*site) {}},
		"change for a machine that is off": {
			func(s *site) {
				s.switchOff(2)
				s.label(2, "a")
			}, "Progressing", "Unreachable", func(*site) {},
		},
		"reboot": {
			func(s *site) { s.changeNeedsReboot(2, "a") }, "Suspended", "RebootRequired",
			func(s *site) { s.request(2, v1alpha1.OperationReboot) },
		},
		"drift": {
			func(s *site) { s.changeByHand(2, "wipe: false", "wipe: true") }, "Suspended", "DriftNotAccepted",
			func(s *site) {
				s.editSpec(2, func(spec *v1alpha1.TalosMachineSpec) { spec.AcceptedDrift = s.machine(2).Status.Drift })
			},
		},
		"other Talos": {
			func(s *site) {
				s.setTalos(2, func(status *machine.Status) { status.TalosVersion = midTalos })
				patch("machine: {install: {image: 'r.example/installer:" + newTalos + "'}}")(s)
			}, "Suspended", "TalosDiffers", patch(),
		},
		"paused upgrade": {upgradeWith(v1alpha1.ClusterUpgrade{PauseBeforeNextMachine: true}), "Suspended", "UpgradePaused", upgrade},
		"closed window": {
			upgradeWith(v1alpha1.ClusterUpgrade{
				Windows: []v1alpha1.MaintenanceWindow{{Start: "12:00", Duration: scalar.Duration{Duration: time.Hour}}},
			}), "Suspended", "WindowClosed", upgrade,
		},
		"consent": {
			func(s *site) {
				s.addUnit("mixer", 2, "no other node")
				upgrade(s)
			}, "Suspended", "UnitNeedsMachine",
			func(s *site) { s.consent(2) },
		},
		"wiped": {func(s *site) { s.node(2).Fail(machine.OpDial, nodeerror.InMaintenance) }, "Suspended", "BackInMaintenance", withdraw},
		"blocked": {
			func(s *site) {
				unconfigured(v1alpha1.ReasonRefused)(s)
				s.pass(time.Minute)
				unconfigured(v1alpha1.ReasonFingerprintMismatch)(s)
				s.pass(time.Second)
				require.Equal(s.t, "Suspended", s.readinessOf(s.cluster()), "a new reason causes a reconcile")
			}, "Suspended", "FingerprintMismatch", withdraw,
		},
		"first configuration refused": {unconfigured(v1alpha1.ReasonRefused), "Stalled", "Refused", withdraw},
		"failed installation": {
			func(s *site) {
				s.switchOff(2)
				s.editStatus(2, func(status *v1alpha1.TalosMachineStatus) {
					status.Phase = v1alpha1.MachineInstalling
					status.Components = nil
				})
			}, "Stalled", "InstallationFailed", withdraw,
		},
		"invalid patch": {patch("machine: {unknown: 1}"), "Stalled", "RenderFailed", patch()},
		"missing image": {
			func(s *site) {
				s.node(2).SetMissingImages(image)
				patch("machine: {kubelet: {image: '" + image + "'}}")(s)
			}, "Stalled", "ImagePullFailed", patch(),
		},
		"failed upgrade": {
			func(s *site) {
				s.node(2).Fail(machine.OpInstall, nodeerror.Rejected)
				upgrade(s)
			}, "Stalled", "UpgradeFailed",
			func(s *site) {
				s.node(2).Recover(machine.OpInstall)
				s.resume()
			},
		},
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, 1, 1, newTalos)
			s.start()
			s.pass(time.Minute)
			require.Equal(t, "Ready", s.readinessOf(s.cluster()))
			c.disturb(s)
			s.pass(time.Minute)
			require.Equal(t, c.state, s.readinessOf(s.cluster()), s.clusterCondition(v1alpha1.ConditionReady))
			want := "^False " + c.reason + ": .*TalosMachine "
			if c.state == "Ready" {
				want = "^True Ready"
			}
			assert.Regexp(t, want, s.clusterCondition(v1alpha1.ConditionReady))

			history := s.recordReadiness()
			s.switchOff(2)
			s.pass(time.Minute)
			s.stop()
			s.start()
			s.pass(time.Minute)
			assert.Subset(t, []string{c.state}, history(), s.clusterCondition(v1alpha1.ConditionReady))

			s.switchOn(2)
			s.pass(time.Minute)
			c.repair(s)
			s.until("ready", func() bool { return s.readinessOf(s.cluster()) == "Ready" })
		})
	}
}

// Req: T-21
func TestRolloutIsProgressingUntilItsEnd(t *testing.T) {
	t.Parallel()
	for title, change := range map[string]func(*site){
		"change":                func(s *site) { s.patch(harmless("10"), goodFlag) },
		"change of one machine": func(s *site) { s.label(4, "a") },
		"upgrade":               (*site).upgrade,
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, 3, 1, midTalos)
			s.start()
			history := s.recordReadiness()
			change(s)
			s.pass(10 * time.Minute)
			assert.Equal(t, []string{"Progressing", "Ready"}, history())
		})
	}
}

// Req: T-21
func TestChangeOfOnlyAMachineClearsStalled(t *testing.T) {
	scenario(t, 3, 0, func(t *testing.T, s *site) {
		history := s.recordReadiness()
		s.editSpec(2, func(spec *v1alpha1.TalosMachineSpec) { spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: badFlag}} })
		s.pass(changeTimeout + time.Minute)
		assert.Regexp(t, "^True RolledBack: TalosMachine .*Correct the configuration", s.clusterCondition(v1alpha1.ConditionStalled))

		s.editSpec(2, func(spec *v1alpha1.TalosMachineSpec) { spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: goodFlag}} })
		s.pass(5 * time.Minute)
		assert.Equal(t, []string{"Progressing", "Stalled", "Progressing", "Ready"}, history())
	})
}

// Req: T-21
func TestAdoptedClusterIsReadyWithAnotherInstaller(t *testing.T) {
	t.Parallel()
	for installer, afterChange := range map[string]string{oldTalos: "Ready", newTalos: "Suspended"} {
		runCase(t, installer, func(t *testing.T) {
			s := newSite(t, 1, 0, midTalos)
			s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.InstallImage = "ghcr.io/siderolabs/installer:" + installer })
			s.editSpec(1, func(spec *v1alpha1.TalosMachineSpec) { spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustAdopt} })
			s.install(1)
			s.editStatus(1, func(status *v1alpha1.TalosMachineStatus) { status.Configuration.Hash = status.ConfigHash })
			s.start()
			s.pass(time.Minute)
			assert.Equal(t, "Ready", s.readinessOf(s.cluster()))
			s.label(1, "a")
			s.pass(5 * time.Minute)
			assert.Equal(t, afterChange, s.readinessOf(s.cluster()))
		})
	}
}

// Req: T-21
func TestPauseHidesAFailureOnlyWhileItLasts(t *testing.T) {
	scenario(t, 1, 0, func(t *testing.T, s *site) {
		history := s.recordReadiness()
		s.patch("machine: {unknown: 1}")
		s.pass(time.Minute)
		for _, paused := range []bool{true, false} {
			s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Paused = paused })
			s.pass(time.Minute)
		}
		assert.Equal(t, []string{"Stalled", "Ready", "Stalled"}, history())
	})
}

// Req: T-21
func TestDiscoveryCountsOnlyWithRanges(t *testing.T) {
	for reason, want := range map[string]convergence{
		v1alpha1.ReasonNoRanges: progressing, v1alpha1.ReasonPaused: progressing,
		v1alpha1.ReasonInvalidRanges: stalled, v1alpha1.ReasonRegistrationFailed: stalled,
	} {
		s := &observedState{cluster: &v1alpha1.TalosCluster{}}
		conditions := []metav1.Condition{conditionWith(v1alpha1.ConditionDiscoveryReady, no, reason)}
		assert.Equal(t, converged, s.clusterFinding(conditions).state, reason)
		s.cluster.Spec.Discovery.Addresses = []string{address(1)}
		assert.Equal(t, want, s.clusterFinding(conditions).state, reason)
	}
}
