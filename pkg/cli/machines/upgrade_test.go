package machines

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// oldCluster returns the cluster with the versions of member.
func oldCluster(edits ...func(*v1alpha1.TalosCluster)) *v1alpha1.TalosCluster {
	cluster := plugintest.PlantCluster(edits...)
	cluster.Spec.KubernetesVersion = "v1.35.1"
	return cluster
}

func talosUpgrade(phase v1alpha1.UpgradePhase, message string) func(*v1alpha1.TalosCluster) {
	return func(c *v1alpha1.TalosCluster) {
		c.Spec.Upgrade.TalosVersion = "v1.13.9"
		c.Status.Upgrade = &v1alpha1.ClusterUpgradeStatus{Talos: &v1alpha1.UpgradeProgress{
			Version: "v1.13.9", Phase: phase, MachineName: plugintest.UUID, Done: 3, Total: 8, Message: message,
		}}
	}
}

func planForMember() v1alpha1.UpgradePlanStatus {
	var operation v1alpha1.MachineOperation
	plugintest.NeededByUnit(&operation)
	return v1alpha1.UpgradePlanStatus{Machines: []v1alpha1.PlannedMachine{{
		Name: plugintest.UUID, Role: v1alpha1.RoleWorker, TalosVersion: "v1.12.4", Image: "example.com/installer:v1.13.9",
		Assessment: operation.Assessment,
	}}}
}

func runUpgrade(t *testing.T, s *plugintest.Session, arguments string) *plugintest.Session {
	t.Helper()
	return s.Run(t, strings.Fields("cluster "+arguments)...)
}

// Req: L-01, L-02
func TestUpgradeShowsThePlanAndSetsVersions(t *testing.T) {
	plan := planForMember()
	plan.Machines = append(plan.Machines, v1alpha1.PlannedMachine{
		Name: plugintest.SecondUUID, Role: v1alpha1.RoleControlPlane, TalosVersion: "v1.12.4", Image: "example.com/installer:v1.13.9",
		Assessment: needing(v1alpha1.Consent{AcceptQuorumLoss: true}, v1alpha1.ReasonQuorumLoss),
	})
	plan.Kubernetes = &v1alpha1.KubernetesPlan{
		Steps: []string{"Pull the images."}, PinnedImages: []string{"kube-proxy:v1.34.0"}, Manifests: []string{"Deployment coredns"},
	}
	plan.Warnings = []v1alpha1.Blocker{
		{Reason: v1alpha1.WarningTalosChanges, Message: "the new Talos moves a port. Open it"},
		{Reason: v1alpha1.ReasonWindowClosed, Message: "the window opens on Sunday"},
	}
	s := newSession(member(), oldCluster()).HandleUpgrades(plan)
	s.Input = "y\n"
	runUpgrade(t, s, "upgrade plant --talos-version 1.13.9 --kubernetes-version v1.35.2").WantOK(t)

	assert.Equal(t, []string{`{"spec":{"kubernetesVersion":"v1.35.2","upgrade":{"talosVersion":"v1.13.9"}}}`}, stores(s))
}

// Req: L-01
func TestUpgradeDryRunChecksOnTheServer(t *testing.T) {
	s := runUpgrade(t, newSession(member(), oldCluster()).HandleUpgrades(planForMember()),
		"upgrade plant --talos-version v1.13.9 --dry-run --wait")
	assert.Len(t, s.WantOK(t).Writes(), 2, "want the plan and the patch")
	assert.Empty(t, stores(s))
}

// Req: L-01, L-02
func TestUpgradeRefuses(t *testing.T) {
	const talos = "upgrade plant --talos-version v1.13.9"
	blockedBy := func(reason string) func(*plugintest.Session) {
		return func(s *plugintest.Session) {
			s.HandleUpgrades(v1alpha1.UpgradePlanStatus{Blockers: []v1alpha1.Blocker{{Reason: reason, Message: "the server's answer"}}})
		}
	}
	failPatch := func(err error) func(*plugintest.Session) {
		return func(s *plugintest.Session) {
			s.Fail("patch", "*", err)
		}
	}
	for _, test := range []struct {
		name, arguments string
		prepare         func(*plugintest.Session)
	}{
		{"no version", "upgrade plant", nil},
		{"no patch version", "upgrade plant --talos-version v1.13", nil},
		{"unknown cluster", "upgrade other --talos-version v1.13.9", nil},
		{"answer no", talos, func(s *plugintest.Session) { s.Input = "n\n" }},
		{"no terminal", talos, func(s *plugintest.Session) { s.NoTerminal = true }},
		{"Kubernetes needs the new Talos", talos + " --kubernetes-version v1.36.2", blockedBy(v1alpha1.ReasonTalosTooOld)},
		{"problem of a machine", talos, blockedBy(v1alpha1.ReasonCannotUpgrade)},
		{"unknown reason", "upgrade plant --kubernetes-version v1.35.2", blockedBy("Other")},
		{"missing right", talos, failPatch(apierrors.NewForbidden(v1alpha1.Resource("talosclusters"), "plant", errors.New("no")))},
		{"cluster changes meanwhile", talos, func(s *plugintest.Session) {
			s.ThenCluster(t, func(c *v1alpha1.TalosCluster) { c.Spec.InstallImage = "example.com/other" })
			s.Client.PrependReactor("patch", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
				s.Steps[0]()
				return false, nil, nil
			})
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(member(), oldCluster()).HandleUpgrades(planForMember())
			s.Input = "y\n"
			if test.prepare != nil {
				test.prepare(s)
			}
			wantNothingStored(t, runUpgrade(t, s, test.arguments))
		})
	}
}

// Req: L-01
func TestUpgradeWaitShowsEachEnd(t *testing.T) {
	type edit = func(*v1alpha1.TalosCluster)
	for _, test := range []struct {
		name  string
		steps []edit
		code  int
	}{
		{"complete", []edit{talosUpgrade(v1alpha1.UpgradeWaiting, "a Unit runs"), plugintest.Upgraded}, terminal.ExitDone},
		{"failed", []edit{talosUpgrade(v1alpha1.UpgradeFailed, "no image")}, terminal.ExitUnfinished},
		{"other version", []edit{func(c *v1alpha1.TalosCluster) { c.Spec.Upgrade.TalosVersion = "v1.13.10" }}, terminal.ExitUnfinished},
		{"timeout", nil, terminal.ExitUnfinished},
	} {
		t.Run(test.name, func(t *testing.T) {
			machine := member(plugintest.InOperation(v1alpha1.OperationUpgrade, v1alpha1.StepWaiting, plugintest.NeededByUnit))
			// The status of a previous upgrade must not end the wait.
			previous := oldCluster(func(c *v1alpha1.TalosCluster) { c.Spec.Upgrade.TalosVersion = "v1.12.4" }, plugintest.Upgraded)
			s := newSession(machine, previous).HandleUpgrades(planForMember())
			for _, step := range test.steps {
				s.ThenCluster(t, step)
			}
			runUpgrade(t, s, "upgrade plant --talos-version v1.13.9 --yes --wait --timeout 10s")
			assert.Equal(t, test.code, s.Code)
		})
	}
}

// Req: L-01
func TestWaitSurvivesTheLossOfTheAPI(t *testing.T) {
	clusters := v1alpha1.Resource("talosclusters")
	forbidden := apierrors.NewForbidden(clusters, "plant", errors.New("no roles yet"))
	for name, test := range map[string]struct {
		err   error
		reads int
		ends  bool
	}{
		"connection refused":  {errors.New("connection refused"), 600, false},
		"server down":         {apierrors.NewServiceUnavailable("no endpoints"), 600, false},
		"API not registered":  {apierrors.NewGenericServerResponse(http.StatusNotFound, "GET", clusters, "plant", "", 0, true), 600, false},
		"roles not read yet":  {forbidden, 60, false},
		"right is taken away": {forbidden, 600, true},
		"cluster is deleted":  {apierrors.NewNotFound(clusters, "plant"), 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSession(oldCluster(talosUpgrade(v1alpha1.UpgradeRunning, ""))).ThenCluster(t, plugintest.Upgraded)
			reads := 0
			s.Client.PrependReactor("get", "talosclusters", func(clienttesting.Action) (bool, runtime.Object, error) {
				reads++
				return reads > 1 && reads <= 1+test.reads, nil, test.err
			})
			runUpgrade(t, s, "status plant --wait")
			if test.ends {
				wantNothingStored(t, s)
				return
			}
			s.WantOK(t)
		})
	}
}

// Req: L-01, L-03
func TestUpgradeStatusShowsWhatMachinesWaitFor(t *testing.T) {
	s := newSession(
		member(plugintest.InOperation(v1alpha1.OperationUpgrade, v1alpha1.StepWaiting, plugintest.NeededByUnit)),
		plugintest.SpareMachine(plugintest.Member, func(m *v1alpha1.TalosMachine) {
			m.Spec.Role = v1alpha1.RoleControlPlane
			m.Spec.Network.Hostname = "server-1"
			m.Status.TalosVersion = "v1.13.9"
		}),
		oldCluster(talosUpgrade(v1alpha1.UpgradePaused, ""),
			func(c *v1alpha1.TalosCluster) { c.Spec.Upgrade.PauseBeforeNextMachine = true }))
	runUpgrade(t, s, "status plant").WantOK(t)
}

// Req: T-22
func TestClusterStatusShowsWarningsOfMachines(t *testing.T) {
	warned := member(func(m *v1alpha1.TalosMachine) {
		m.Status.Warnings = []v1alpha1.Blocker{{Reason: v1alpha1.ReasonRoleVolumeFailed, Message: "the volume has failed"}}
	})
	runUpgrade(t, newSession(warned, oldCluster()), "status plant").WantOK(t)
	runUpgrade(t, newSession(warned, oldCluster()), "status plant -o yaml").WantOK(t)
}

// Req: L-01
func TestResumeNamesThePauseOfTheWholeCluster(t *testing.T) {
	cluster := oldCluster(func(c *v1alpha1.TalosCluster) { c.Spec.Paused = true })
	runUpgrade(t, newSession(cluster, member()), "resume plant").WantRefused(t)
}

func TestPauseAndResumeChangeOnlyWhatIsNeeded(t *testing.T) {
	const pause, resume = `{"spec":{"upgrade":{"pauseBeforeNextMachine":true}}}`, `{"spec":{"upgrade":{"pauseBeforeNextMachine":null}}}`
	paused := func(c *v1alpha1.TalosCluster) { c.Spec.Upgrade.PauseBeforeNextMachine = true }
	rolledBack := func(c *v1alpha1.TalosCluster) {
		c.Status.UnverifiedChange = &v1alpha1.UnverifiedChange{RolledBack: true}
		c.Status.Lock = &v1alpha1.ClusterLock{}
	}
	failed := talosUpgrade(v1alpha1.UpgradeFailed, "")
	for _, test := range []struct {
		name, verb string
		cluster    *v1alpha1.TalosCluster
		want       []string
	}{
		{"pause", "pause", oldCluster(), []string{pause}},
		{"second pause", "pause", oldCluster(paused), nil},
		{"resume", "resume", oldCluster(paused), []string{resume}},
		{"second resume", "resume", oldCluster(), nil},
		{"rolled back", "resume", oldCluster(rolledBack), []string{pause, resume}},
		{"paused and failed", "resume", oldCluster(paused, failed), []string{resume}},
		{"failed", "resume", oldCluster(failed), []string{pause, resume}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := runUpgrade(t, newSession(test.cluster, member()), test.verb+" plant").WantOK(t)
			if test.want == nil {
				assert.Empty(t, stores(s))
				return
			}
			assert.Equal(t, test.want, stores(s))
		})
	}
}

// Req: L-01
func TestUpgradeWithoutQuestionNamesItsEffects(t *testing.T) {
	plan := planForMember()
	s := newSession(member(), oldCluster()).HandleUpgrades(plan)
	s.RunUnrecorded("cluster", "upgrade", "plant", "--talos-version", "v1.13.9", "--yes").WantOK(t)
	assert.Contains(t, s.ErrOut, plan.Machines[0].Blockers[0].Message)
}

func TestTimeoutNamesTheLastStep(t *testing.T) {
	s := newSession(member(), oldCluster()).HandleUpgrades(planForMember())
	s.ThenCluster(t, talosUpgrade(v1alpha1.UpgradeWaiting, "the window opens on Sunday"))
	s.RunUnrecorded("cluster", "upgrade", "plant", "--talos-version", "v1.13.9", "--yes", "--wait", "--timeout", "10s")
	assert.Equal(t, terminal.ExitUnfinished, s.Code)
	assert.Contains(t, s.ErrOut, "the window opens on Sunday")
}
