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
	plan.Warnings = []v1alpha1.Blocker{{Reason: v1alpha1.ReasonWindowClosed, Message: "the window opens on Sunday"}}
	s := newSession(member(), oldCluster()).AnswerUpgrades(plan)
	s.Input = "y\n"
	runUpgrade(t, s, "upgrade plant --talos 1.13.9 --kubernetes v1.35.2").WantOK(t)

	assert.Equal(t, []string{`{"spec":{"kubernetesVersion":"v1.35.2","upgrade":{"talosVersion":"v1.13.9"}}}`}, stores(s))
	plugintest.WantText(t, s.Out, `Plan for TalosCluster plant in namespace site-a

These machines get Talos v1.13.9, one at a time. Each one is drained and rebooted.

1. mixer-1 (4c4c4544-004d-4b10-8056-b4c04f4a3133), worker, runs v1.12.4
* image: example.com/installer:v1.13.9
* needs consent: Unit site-a/mixing is Running
* these Units move to other nodes without a hold: site-a/filling

2. 5d5d5544-004d-4b10-8056-b4c04f4a3134, controlplane, runs v1.12.4
* image: example.com/installer:v1.13.9
* needs consent: about QuorumLoss

Kubernetes goes from v1.35.1 to v1.35.2. No machine reboots, and no Unit moves.
* Pull the images.

These objects of Talos's manifests change. Their pods may restart:
* Deployment coredns

Patches set these images, so the upgrade does not change them:
* kube-proxy:v1.34.0

No machine begins now: the window opens on Sunday.

Start the upgrade? [y/N]: The upgrade of taloscluster.talos.fieldplane.dev/plant was requested.
Follow it with: kubectl fieldplane -n site-a cluster status plant --wait
`)
}

// Req: L-01
func TestUpgradeDryRunChecksOnTheServer(t *testing.T) {
	s := runUpgrade(t, newSession(member(), oldCluster()).AnswerUpgrades(planForMember()), "upgrade plant --talos v1.13.9 --dry-run --wait")
	plugintest.WantContains(t, s.WantOK(t).Out, "site-a/mixing", "server dry run: nothing was stored")
	assert.Len(t, s.Writes(), 2, "want the plan and the patch")
	assert.Empty(t, stores(s))
}

// Req: L-01, L-02
func TestUpgradeRefuses(t *testing.T) {
	const talos = "upgrade plant --talos v1.13.9"
	blockedBy := func(reason string) func(*plugintest.Session) {
		return func(s *plugintest.Session) {
			s.AnswerUpgrades(v1alpha1.UpgradePlanStatus{Blockers: []v1alpha1.Blocker{{Reason: reason, Message: "the server's answer"}}})
		}
	}
	failPatch := func(err error) func(*plugintest.Session) {
		return func(s *plugintest.Session) {
			s.Client.PrependReactor("patch", "*", func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, err })
		}
	}
	for _, test := range []struct {
		name, arguments string
		prepare         func(*plugintest.Session)
		wants           []string
	}{
		{"no version", "upgrade plant", nil, []string{"the version is missing"}},
		{"no patch version", "upgrade plant --talos v1.13", nil, []string{`--talos "v1.13" is not a full version`}},
		{"unknown cluster", "upgrade other --talos v1.13.9", nil, []string{"there is no TalosCluster other"}},
		{"answer no", talos, func(s *plugintest.Session) { s.Input = "n\n" }, []string{"the answer was not yes"}},
		{"no terminal", talos, func(s *plugintest.Session) { s.NoTerminal = true }, []string{"--yes"}},
		{"Kubernetes needs the new Talos", talos + " --kubernetes v1.36.2", blockedBy(v1alpha1.ReasonTalosTooOld), []string{
			"Talos comes first: the server's answer", "--talos v1.13.9 --wait\n", "--kubernetes v1.36.2 --wait\n",
		}},
		{"problem of a machine", talos, blockedBy(v1alpha1.ReasonCannotUpgrade), []string{"the plan has problems"}},
		{"unknown reason", "upgrade plant --kubernetes v1.35.2", blockedBy("Other"), []string{"the plan has problems"}},
		{"missing right", talos, failPatch(apierrors.NewForbidden(v1alpha1.Resource("talosclusters"), "plant", errors.New("no"))), []string{
			"the verb patch on talosclusters, as", "can-i patch talosclusters.talos.fieldplane.dev/plant -n site-a", "the verb approve",
		}},
		{"cluster changes meanwhile", talos, func(s *plugintest.Session) {
			s.ThenCluster(t, func(c *v1alpha1.TalosCluster) { c.Spec.InstallImage = "example.com/other" })
			s.Client.PrependReactor("patch", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
				s.Steps[0]()
				return false, nil, nil
			})
		}, []string{"changed after it was shown"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(member(), oldCluster()).AnswerUpgrades(planForMember())
			s.Input = "y\n"
			if test.prepare != nil {
				test.prepare(s)
			}
			wantNothingStored(t, runUpgrade(t, s, test.arguments), test.wants...)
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
		want  string
	}{
		{"complete", []edit{talosUpgrade(v1alpha1.UpgradeWaiting, "a Unit runs"), plugintest.Upgraded}, terminal.ExitDone,
			"0s  Talos v1.13.9: waiting for the server\n0s  Talos v1.13.9: Waiting: 3 of 8 machines done. " +
				"mixer-1: Unit site-a/mixing is Running. " +
				"To continue: kubectl fieldplane -n site-a machine consent " + plugintest.UUID + "\n"},
		{"failed", []edit{talosUpgrade(v1alpha1.UpgradeFailed, "no image")}, terminal.ExitUnfinished,
			"error: Talos v1.13.9: Failed: 3 of 8 machines done. mixer-1: no image\n" +
				"Solve the problem, then run: kubectl fieldplane -n site-a cluster resume plant"},
		{"other version", []edit{func(c *v1alpha1.TalosCluster) { c.Spec.Upgrade.TalosVersion = "v1.13.10" }}, terminal.ExitUnfinished,
			"no longer has Talos v1.13.9"},
		{"timeout", nil, terminal.ExitUnfinished, "the upgrade is not complete after 10s"},
	} {
		t.Run(test.name, func(t *testing.T) {
			machine := member(plugintest.InOperation(v1alpha1.OperationUpgrade, v1alpha1.StepWaiting, plugintest.NeededByUnit))
			// The status of a former upgrade must not end the wait.
			former := oldCluster(func(c *v1alpha1.TalosCluster) { c.Spec.Upgrade.TalosVersion = "v1.12.4" }, plugintest.Upgraded)
			s := newSession(machine, former).AnswerUpgrades(planForMember())
			for _, step := range test.steps {
				s.ThenCluster(t, step)
			}
			runUpgrade(t, s, "upgrade plant --talos v1.13.9 --yes --wait --timeout 10s")
			assert.Equal(t, test.code, s.Code)
			assert.Contains(t, s.ErrOut, test.want)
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
		want  string
	}{
		"connection refused":  {errors.New("connection refused"), 600, ""},
		"server down":         {apierrors.NewServiceUnavailable("no endpoints"), 600, ""},
		"API not registered":  {apierrors.NewGenericServerResponse(http.StatusNotFound, "GET", clusters, "plant", "", 0, true), 600, ""},
		"roles not read yet":  {forbidden, 60, ""},
		"right is taken away": {forbidden, 600, "Reading clusters needs get"},
		"cluster is deleted":  {apierrors.NewNotFound(clusters, "plant"), 1, "there is no TalosCluster plant"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSession(oldCluster(talosUpgrade(v1alpha1.UpgradeRunning, ""))).ThenCluster(t, plugintest.Upgraded)
			reads := 0
			s.Client.PrependReactor("get", "talosclusters", func(clienttesting.Action) (bool, runtime.Object, error) {
				reads++
				return reads > 1 && reads <= 1+test.reads, nil, test.err
			})
			runUpgrade(t, s, "status plant --wait")
			if test.want != "" {
				wantNothingStored(t, s, test.want)
				return
			}
			assert.Contains(t, s.WantOK(t).Out, "is complete after")
			assert.Contains(t, s.ErrOut, "no answer from the server; trying again")
			assert.Equal(t, name == "connection refused", s.Disconnects > 0)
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
	plugintest.WantText(t, runUpgrade(t, s, "status plant").WantOK(t).Out, `Upgrades of TalosCluster plant in namespace site-a:
* Talos v1.13.9: Paused: 3 of 8 machines done. mixer-1

Upgrades are paused. To continue: kubectl fieldplane -n site-a cluster resume plant

MACHINE    ROLE           TALOS     KUBERNETES   OPERATION   STEP      SINCE
server-1   controlplane   v1.13.9   v1.35.1
mixer-1    worker         v1.12.4   v1.35.1      Upgrade     Waiting   60m
  Unit site-a/mixing is Running

mixer-1 (4c4c4544-004d-4b10-8056-b4c04f4a3133): Upgrade to Talos v1.13.9: Waiting
* Unit site-a/mixing is Running
* these Units move to other nodes without a hold: site-a/filling
To continue:
  kubectl fieldplane -n site-a machine consent 4c4c4544-004d-4b10-8056-b4c04f4a3133
`)
}

// Req: L-01
func TestPauseAndResumeChangeOnlyWhatIsNeeded(t *testing.T) {
	const pause, resume = `{"spec":{"upgrade":{"pauseBeforeNextMachine":true}}}`, `{"spec":{"upgrade":{"pauseBeforeNextMachine":null}}}`
	paused := func(c *v1alpha1.TalosCluster) { c.Spec.Upgrade.PauseBeforeNextMachine = true }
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
		{"paused and failed", "resume", oldCluster(paused, failed), []string{resume}},
		{"failed", "resume", oldCluster(failed), []string{pause, resume}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := runUpgrade(t, newSession(test.cluster, member()), test.verb+" plant").WantOK(t)
			if test.want == nil {
				assert.Empty(t, stores(s))
				assert.Contains(t, s.Out, "Nothing to do")
				return
			}
			assert.Equal(t, test.want, stores(s))
		})
	}
}
