package taloscluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// Req: T-18a, L-11
func TestPhaseAndReadinessFollowTheMachine(t *testing.T) {
	t.Parallel()
	const (
		running    = v1alpha1.MachineRunning
		installing = v1alpha1.MachineInstalling
		failed     = v1alpha1.MachineFailed
	)
	type step = func(*site)
	pass := func(d time.Duration) step { return func(s *site) { s.pass(d) } }
	stage := func(stage string) step {
		return func(s *site) { s.node(1).SetStatus(machine.Status{Stage: stage, TalosVersion: newTalos}) }
	}
	fails := func(class nodeerror.Class) step { return func(s *site) { s.node(1).Fail(machine.OpDial, class) } }
	certificate := func(fingerprint string) step {
		return func(s *site) {
			s.node(1).Before(machine.OpDial, func(context.Context, machinetest.Call) error {
				return &nodeerror.Error{Class: nodeerror.InMaintenance, Fingerprint: fingerprint}
			})
		}
	}
	first, second := strings.Repeat("A", 43)+"=", strings.Repeat("B", 42)+"A="
	etcdCrashes := func(s *site) {
		s.node(1).SetPrograms(machine.Programs{Failures: []machine.Failure{{Program: "etcd", Cause: `exit code 2 (last log "no flag")`}}})
	}
	noTime := func(s *site) { s.node(1).SetStatus(machine.Status{Stage: machine.StageBooting, WaitsForTime: true}) }
	otherMachine := func(s *site) { s.node(1).SetHardware(maintenance.Hardware{UUID: name(9)}) }
	// The first step of a case comes before the start of the server.
	for title, c := range map[string]struct {
		isNew bool
		steps []step
		phase v1alpha1.MachinePhase
		ready string
	}{
		"ready":         {false, []step{pass(0)}, running, "True Ready"},
		"not ready":     {false, []step{stage("running")}, running, "False NotReady"},
		"rebooting":     {false, []step{stage("rebooting")}, running, "False NotRunning"},
		"silent":        {false, []step{fails(nodeerror.Unreachable)}, running, "Unknown Unreachable"},
		"no time":       {false, []step{noTime}, running, "False WaitingForTime"},
		"wrong clock":   {false, []step{fails(nodeerror.ClockSkew)}, running, "Unknown ClockSkew"},
		"other cluster": {false, []step{fails(nodeerror.Untrusted)}, running, "Unknown Untrusted"},
		"other machine": {false, []step{otherMachine}, running, "Unknown IdentityMismatch"},
		"wiped":         {false, []step{pass(0), certificate(second)}, failed, "False BackInMaintenance"},
		"etcd crashes":  {false, []step{stage("booting"), etcdCrashes}, running, `etcd has failed: exit code 2 (last log "no flag")`},

		"installs":          {true, []step{stage("installing")}, installing, "False NotRunning: the machine installs Talos"},
		"waits for etcd":    {true, []step{stage("booting")}, running, "False AwaitingBootstrap"},
		"no first time":     {true, []step{noTime}, running, "False WaitingForTime"},
		"first etcd fails":  {true, []step{stage("booting"), etcdCrashes}, running, "False NotReady"},
		"closes its API":    {true, []step{fails(nodeerror.Unreachable)}, installing, "which is normal while Talos installs"},
		"never starts":      {true, []step{fails(nodeerror.Unreachable), pass(firstStartTimeout)}, failed, "False InstallationFailed"},
		"pulls":             {true, []step{certificate(second), pass(10 * time.Minute)}, installing, "Unknown LeavingMaintenance"},
		"loses its network": {true, []step{fails(nodeerror.Unreachable), certificate(first)}, installing, "Unknown LeavingMaintenance"},
		"installer fails":   {true, []step{fails(nodeerror.Unreachable), certificate(second)}, failed, "False InstallationFailed"},

		"next step after a wipe":        {false, []step{pass(0), certificate(second)}, failed, "reinstalled. " + v1alpha1.HowToRenew},
		"next step after the installer": {true, []step{fails(nodeerror.Unreachable), certificate(second)}, failed, v1alpha1.HowToRenew},
		"disk that may not boot":        {true, []step{fails(nodeerror.Unreachable), certificate(second)}, failed, v1alpha1.HowToWipe},
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, 1, 0, newTalos)
			if c.isNew {
				s.forgetEtcd()
				s.editStatus(1, func(status *v1alpha1.TalosMachineStatus) {
					*status = v1alpha1.TalosMachineStatus{
						Phase: installing, Configuration: &v1alpha1.MachineConfiguration{AppliedAt: new(metav1.Now()), Fingerprint: first},
					}
				})
				s.node(1).Fail(machine.OpBootstrap, nodeerror.Busy)
			}
			for i, step := range c.steps {
				step(s)
				if i == 0 {
					s.start()
				}
				s.pass(time.Minute)
			}
			assert.Equal(t, c.phase, s.machine(1).Status.Phase)
			assert.Contains(t, s.condition(1, v1alpha1.ConditionReady), c.ready)
		})
	}
}

// Req: T-18a
func TestWorkerReportsTheMissingControlPlane(t *testing.T) {
	for want, approved := range map[string]bool{"False NoControlPlane": false, "False AwaitingControlPlane": true} {
		runCase(t, want, func(t *testing.T) {
			s := newSite(t, 1, 1, newTalos)
			s.forgetEtcd()
			s.editSpec(1, func(spec *v1alpha1.TalosMachineSpec) { spec.Approved = &approved })
			s.editStatus(2, func(status *v1alpha1.TalosMachineStatus) { status.Phase = v1alpha1.MachineInstalling })
			s.node(1).Fail(machine.OpDial, nodeerror.Unreachable)
			s.node(2).Fail(machine.OpDial, nodeerror.Unreachable)
			s.start()
			s.pass(firstStartTimeout + time.Minute)
			assert.Equal(t, v1alpha1.MachineInstalling, s.machine(2).Status.Phase)
			assert.Contains(t, s.condition(2, v1alpha1.ConditionReady), want)

			s.editClusterStatus(func(status *v1alpha1.TalosClusterStatus) {
				status.Bootstrap = &v1alpha1.ClusterBootstrap{CompletedAt: new(metav1.Now())}
				status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionBootstrapped, Status: metav1.ConditionTrue}}
			})
			s.pass(firstStartTimeout - time.Minute)
			assert.Equal(t, v1alpha1.MachineInstalling, s.machine(2).Status.Phase, "its time begins with the bootstrap")
			s.pass(5 * time.Minute)
			assert.Contains(t, s.condition(2, v1alpha1.ConditionReady), "False InstallationFailed")
			assert.NotContains(t, s.condition(2, v1alpha1.ConditionReady), "clock")
		})
	}
}

// Req: L-10
func TestSurplusEtcdMemberIsNamedAtRest(t *testing.T) {
	scenario(t, 3, 0, func(t *testing.T, s *site) {
		s.pass(time.Minute)
		assert.Empty(t, s.machine(1).Status.Warnings)

		s.switchOff(3)
		s.editSpec(3, func(spec *v1alpha1.TalosMachineSpec) { spec.Approved = new(false) })
		s.pass(time.Minute)
		warning := v1alpha1.FindBlocker(s.machine(1).Status.Warnings, v1alpha1.ReasonSurplusEtcdMember)
		require.NotNil(t, warning)
		assert.Contains(t, warning.Message, "etcd remove-member 0000000000000003")

		s.editSpec(3, func(spec *v1alpha1.TalosMachineSpec) { spec.Approved = new(true) })
		s.pass(time.Minute)
		assert.Empty(t, s.machine(1).Status.Warnings)
	})
}

// forgetEtcd makes the cluster one that is not bootstrapped. Call it before the start.
func (s *site) forgetEtcd() {
	s.editClusterStatus(func(status *v1alpha1.TalosClusterStatus) { *status = v1alpha1.TalosClusterStatus{} })
	for n := 1; n <= s.controlPlanes; n++ {
		s.node(n).SetEtcd()
	}
}

func (s *site) clusterCondition(kind string) string {
	return describeCondition(s.cluster().Status.Conditions, kind)
}

// Req: A-06, L-11
func TestBootstrapNamesTheServiceThatFails(t *testing.T) {
	runCase(t, "etcd", func(t *testing.T) {
		s := newSite(t, 1, 0, newTalos)
		s.forgetEtcd()
		s.node(1).SetStatus(machine.Status{Stage: machine.StageBooting})
		s.node(1).After(machine.OpBootstrap, func(context.Context, machinetest.Call) error {
			s.node(1).Fail(machine.OpEtcdMembers, nodeerror.NodeError)
			s.node(1).SetPrograms(machine.Programs{Failures: []machine.Failure{{Program: "etcd", Cause: "exit code 2"}}})
			return nil
		})
		s.start()
		s.pass(time.Minute)
		assert.Contains(t, s.clusterCondition(v1alpha1.ConditionBootstrapped), "etcd has failed: exit code 2")

		s.node(1).Recover(machine.OpEtcdMembers).SetPrograms(machine.Programs{})
		s.pass(time.Minute)
		assert.Contains(t, s.clusterCondition(v1alpha1.ConditionBootstrapped), "True Bootstrapped")
		assert.Len(t, s.node(1).Calls(machine.OpBootstrap), 1)
	})
}

// Req: T-12, T-18a
func TestPausedAndUnapprovedMachinesAreNotAsked(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		s.editSpec(2, func(spec *v1alpha1.TalosMachineSpec) {
			spec.Approved = nil
			spec.NodeTaints = []v1alpha1.NodeTaint{specOf(corev1.Taint{Key: "own", Effect: corev1.TaintEffectNoSchedule})}
		})
		s.node(2).ForgetCalls()
		version := s.machine(2).ResourceVersion
		s.patch(harmless("10"))
		s.pass(time.Minute)
		assert.Empty(t, s.node(2).Calls())
		assert.Empty(t, s.kubeNode(nodeName(2)).Spec.Taints)
		assert.Equal(t, version, s.machine(2).ResourceVersion)
		assert.Equal(t, v1alpha1.MachineCounts{Total: 2, Pending: 1, Approved: 1, Running: 2}, s.cluster().Status.Machines)

		s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Paused = true })
		s.node(1).ForgetCalls()
		s.pass(10 * time.Minute)
		assert.Empty(t, s.node(1).Calls())
		assert.Empty(t, s.condition(1, v1alpha1.ConditionReady))
		assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "Unknown NotObserved")
		assert.Contains(t, s.clusterCondition(v1alpha1.ConditionReady), "True Paused")
	})
}

// Req: T-16
func TestBundleReadyFollowsTheSecret(t *testing.T) {
	scenario(t, 1, 0, func(t *testing.T, s *site) {
		expect := func(want string) {
			t.Helper()
			s.pass(restInterval + time.Second)
			assert.Contains(t, s.clusterCondition(v1alpha1.ConditionBundleReady), want)
		}
		expect("True AsExpected")
		hash := s.cluster().Status.BundleHash

		failures := 1
		// The controller already runs, and PrependReactor takes no lock.
		s.kube.Lock()
		s.kube.PrependReactor("get", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
			fails := false
			s.locked(func() {
				failures--
				fails = failures >= 0
			})
			return fails, nil, errors.New("down")
		})
		s.kube.Unlock()
		expect("True AsExpected")
		s.locked(func() { failures = 1000 })
		expect("Unknown BundleUnreadable")
		s.locked(func() { failures = 0 })

		s.switchOff(1)
		s.editStatus(1, func(status *v1alpha1.TalosMachineStatus) { status.Configuration.BundleHash = "other" })
		s.editClusterStatus(func(status *v1alpha1.TalosClusterStatus) { status.BundleHash = "other" })
		expect("True BundleRotated")

		require.NoError(t, s.kube.CoreV1().Secrets(serverNamespace).Delete(t.Context(), "b", metav1.DeleteOptions{}))
		expect("False BundleNotFound")
		assert.Equal(t, "Stalled", s.readinessOf(s.cluster()))
		assert.Equal(t, hash, s.cluster().Status.BundleHash)
		assert.Contains(t, s.condition(1, v1alpha1.ConditionReady), "Unknown BundleNotFound")
		assert.Len(t, s.events.With("have other secrets"), 1)
	})
}

// Req: P-03
func TestMachineIsBoundToItsOnlyNode(t *testing.T) {
	scenario(t, 1, 0, func(t *testing.T, s *site) {
		twin := s.kubeNode(nodeName(1))
		twin.Name = "twin"
		require.NoError(t, s.kube.Tracker().Add(twin))
		s.pass(time.Second)
		assert.Empty(t, s.machine(1).Status.NodeName)
		assert.Equal(t, []string{v1alpha1.ReasonSeveralNodes}, reasonsOf(s.machine(1).Status.Warnings))

		s.pass(time.Minute)
		require.NoError(t, s.kube.CoreV1().Nodes().Delete(t.Context(), nodeName(1), metav1.DeleteOptions{}))
		s.pass(time.Second)
		assert.Equal(t, "twin", s.machine(1).Status.NodeName)
		assert.Empty(t, s.machine(1).Status.Warnings)
		assert.Len(t, s.events.WithReason(v1alpha1.ReasonSeveralNodes), 1)
	})
}

// Req: T-15
func TestSecretsAppearNowhere(t *testing.T) {
	t.Parallel()
	for _, op := range []machine.Op{
		machine.OpDial, machine.OpStatus, machine.OpPrograms, machine.OpConfiguration, machine.OpTry, machine.OpApply,
	} {
		for _, class := range []nodeerror.Class{"", nodeerror.Rejected, nodeerror.ClockSkew, nodeerror.NodeError} {
			runCase(t, fmt.Sprint(op, class), func(t *testing.T) {
				s := newSite(t, 1, 0, newTalos)
				secret := s.bundle.TrustdInfo.Token
				s.start()
				s.setTalos(1, func(status *machine.Status) {
					status.Ready = false
					status.Unmet = []string{secret}
				})
				s.node(1).Before(op, func(context.Context, machinetest.Call) error {
					if class == "" {
						return errors.New(secret)
					}
					return &nodeerror.Error{Class: class, Detail: secret}
				})
				s.label(1, "a")
				s.pass(20 * time.Second)
				shown := fmt.Sprint(s.machine(1).Status.String(), s.cluster().Status.String(), s.events.Lines())
				for _, value := range render.BundleMaterial(s.bundle) {
					assert.NotContains(t, shown, value)
				}
			})
		}
	}
}

func TestPlanDoesNotChangeItsInput(t *testing.T) {
	runCase(t, "upgrade and change", func(t *testing.T) {
		s := newSite(t, 3, 1, midTalos)
		s.start()
		s.patch(goodFlag)
		s.upgrade()
		for range 30 {
			s.pass(5 * time.Second)
			observed, err := s.options.withDefaults().observe(t.Context(), types.NamespacedName{Namespace: namespace, Name: "c"}, nil)
			require.NoError(t, err)
			describe := func() string { return fmt.Sprint(observed.cluster, objectsOf(observed.members)) }
			before := describe()
			first, second := plan(observed), plan(observed)
			assert.Equal(t, before, describe())
			assert.Equal(t, objectsOf(first.members), objectsOf(second.members))
		}
	})
}

// Req: L-09
func TestEditsNeverChangeTaintsOfAdministrators(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		taint := func(key, value string) corev1.Taint {
			return corev1.Taint{Key: key, Value: value, Effect: corev1.TaintEffectNoSchedule}
		}
		want := func(taints ...corev1.Taint) {
			s.editSpec(2, func(spec *v1alpha1.TalosMachineSpec) {
				spec.NodeTaints = nil
				for _, one := range taints {
					spec.NodeTaints = append(spec.NodeTaints, specOf(one))
				}
			})
			s.pass(time.Minute)
		}
		expect := func(condition string, taints ...corev1.Taint) {
			t.Helper()
			assert.ElementsMatch(t, taints, s.kubeNode(nodeName(2)).Spec.Taints)
			assert.Contains(t, s.condition(2, v1alpha1.ConditionTaintsApplied), condition)
		}
		admin := taint("admin", "a")
		s.editNode(2, func(node *corev1.Node) { node.Spec.Taints = []corev1.Taint{admin} })
		s.kube.PrependReactor("patch", "nodes", func(action clienttesting.Action) (bool, runtime.Object, error) {
			if strings.Contains(string(action.(clienttesting.PatchAction).GetPatch()), "own") {
				assert.Contains(t, s.machine(2).Status.ManagedTaints, "own", "the Node changes before the status has the key")
			}
			return false, nil, nil
		})

		want(taint("own", "1"), admin)
		expect("True Applied", admin, taint("own", "1"))
		want(taint("own", "2"), taint("admin", "b"))
		expect("False TaintConflict", admin, taint("own", "2"))

		s.editNode(2, func(node *corev1.Node) { node.Spec.Taints = []corev1.Taint{admin} })
		s.pass(time.Minute)
		expect("False TaintConflict", admin, taint("own", "2"))

		s.setAPIDown(true)
		want()
		expect("Unknown Unreachable", admin, taint("own", "2"))
		s.setAPIDown(false)
		s.pass(time.Minute)
		assert.Equal(t, []corev1.Taint{admin}, s.kubeNode(nodeName(2)).Spec.Taints)
		assert.Empty(t, s.condition(2, v1alpha1.ConditionTaintsApplied))
	})
}

func TestEveryReasonIsDocumented(t *testing.T) {
	manual, err := os.ReadFile("../../../../docs/reference/conditions.md")
	require.NoError(t, err)
	files, err := os.ReadDir(".")
	require.NoError(t, err)
	reason := regexp.MustCompile(`v1alpha1\.Reason(\w+)`)
	for _, file := range files {
		if file.IsDir() {
			continue
		}
		source, err := os.ReadFile(file.Name())
		require.NoError(t, err)
		for _, match := range reason.FindAllSubmatch(source, -1) {
			assert.True(t, strings.Contains(string(manual), "`"+string(match[1])+"`"), "%s: %s", file.Name(), match[1])
		}
	}
}

// Req: L-11
func TestHangingHostStopsNeitherCountsNorObservation(t *testing.T) {
	scenario(t, 1, 2, func(t *testing.T, s *site) {
		s.locked(func() { s.hostHangs = true })
		s.pass(restInterval + time.Second)
		s.editSpec(2, func(spec *v1alpha1.TalosMachineSpec) { spec.Approved = nil })
		s.pass(2 * time.Second)
		assert.Equal(t, v1alpha1.MachineCounts{Total: 3, Pending: 1, Approved: 2, Running: 3}, s.cluster().Status.Machines)

		s.locked(func() { s.hostHangs = false })
		s.switchOff(3)
		s.pass(time.Minute)
		assert.Contains(t, s.condition(3, v1alpha1.ConditionReady), "Unknown Unreachable")
	})
}

func TestEveryMachineErrorHasAReason(t *testing.T) {
	data, err := bundleYAML()
	require.NoError(t, err)
	secrets, err := render.ParseBundle(data)
	require.NoError(t, err)
	for _, c := range []struct {
		class   nodeerror.Class
		reason  string
		refusal bool
	}{
		{nodeerror.Unreachable, v1alpha1.ReasonUnreachable, false},
		{nodeerror.NotTalos, v1alpha1.ReasonNodeError, false},
		{nodeerror.InMaintenance, v1alpha1.ReasonBackInMaintenance, false},
		{nodeerror.Untrusted, v1alpha1.ReasonUntrusted, false},
		{nodeerror.ClockSkew, v1alpha1.ReasonClockSkew, false},
		{nodeerror.Denied, v1alpha1.ReasonUntrusted, true},
		{nodeerror.IdentityAbsent, v1alpha1.ReasonNodeError, false},
		{nodeerror.NotBootstrapped, v1alpha1.ReasonNodeError, false},
		{nodeerror.AlreadyBootstrapped, v1alpha1.ReasonNodeError, false},
		{nodeerror.Busy, v1alpha1.ReasonNodeError, false},
		{nodeerror.Rejected, v1alpha1.ReasonNodeError, true},
		{nodeerror.OutcomeUnknown, v1alpha1.ReasonUnreachable, false},
		{nodeerror.NodeError, v1alpha1.ReasonNodeError, true},
		{nodeerror.InvalidAccess, v1alpha1.ReasonBundleInvalid, false},
		{"", v1alpha1.ReasonNodeError, false},
	} {
		found := explainContact(netip.MustParseAddr(address(1)), &nodeerror.Error{Class: c.class}, secrets)
		assert.Equal(t, c.reason, found.Reason, "%q", c.class)
		assert.Equal(t, c.refusal, isRefusal(c.class), "%q", c.class)
	}
}

// Req: L-13
func TestNewerTalosCausesOneWarning(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		s.setTalos(1, func(status *machine.Status) { status.TalosVersion = "v1.15.0" })
		s.setTalos(2, func(status *machine.Status) { status.TalosVersion = "v1.16.0-beta.1" })
		s.pass(5 * time.Minute)
		assert.Equal(t, []string{v1alpha1.WarningNewerTalos}, reasonsOf(s.machine(2).Status.Warnings))
		assert.Len(t, s.events.With(v1alpha1.WarningNewerTalos), 1)

		planned, err := NewInspector(s.options).PlanUpgrade(t.Context(), s.cluster(), v1alpha1.UpgradePlanSpec{TalosVersion: "v1.16.1"})
		require.NoError(t, err)
		assert.Equal(t, []string{v1alpha1.WarningNewerTalos}, reasonsOf(planned.Warnings))
	})
}
