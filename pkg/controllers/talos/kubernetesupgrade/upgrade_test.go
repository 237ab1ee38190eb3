package kubernetesupgrade_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/kubernetesupgrade"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

func roles(list ...v1alpha1.MachineRole) []v1alpha1.MachineRole { return list }

func patch(text string) []v1alpha1.ConfigPatch {
	return []v1alpha1.ConfigPatch{{Role: controlPlane, Inline: text}}
}

const removedGate = "cluster: {scheduler: {extraArgs: {feature-gates: HonorPVReclaimPolicy=true}}}"

// The Nodes stay ready with their previous kubelet for a while, and no restart is visible (talos#6976).
//
// Req: L-01
func TestComponentsAreUpgradedInOrder(t *testing.T) {
	scenario(t, nil, roles(controlPlane, controlPlane, controlPlane, worker, worker), func(t *testing.T, f *fixture) {
		f.upgradeTo(target)
		f.reach("APIServers", v1alpha1.UpgradeRunning)
		assert.Subset(t, pulled(f.node(5)), []string{render.Proxy.Image(target), render.Kubelet.Image(target)})
		assert.Len(t, pulled(f.node(3)), len(render.Components())+len(f.node(3).Calls(machine.OpTry)))

		f.until("the manifests", func() bool {
			if f.progress().Step == stepManifests {
				return true
			}
			changing := 0
			f.kubernetes.locked(func() {
				assert.Empty(t, f.kubernetes.applied)
				for _, kubelet := range f.kubernetes.kubelets {
					if kubelet.version() != kubelet.next {
						changing++
					}
				}
			})
			require.LessOrEqual(t, changing, 1, "kubelets that change at the same time")
			return false
		})
		began := time.Now()
		f.expectComplete(target)
		assert.Greater(t, time.Since(began), 25*time.Second, "the upgrade waits for kube-proxy")

		f.pass(2 * time.Minute)
		f.expectOrder()
		assert.Equal(t, []string{v1alpha1.ReasonOperationStep, v1alpha1.ReasonOperationCompleted}, f.upgradeEvents())
		assert.Equal(t, "talos-bootstrap-manifests-inventory", f.kubernetes.objects[proxyPath].GetAnnotations()[inventoryAnnotation])
	})
}

// Req: L-01, L-13
//
//test:extended
func TestUpgradeWorksInFormatOfTalos114(t *testing.T) {
	scenarioIn(t, "v1.14", nil, roles(controlPlane, controlPlane, controlPlane, worker, worker), func(t *testing.T, f *fixture) {
		f.upgradeTo(target)
		f.expectComplete(target)
		f.pass(2 * time.Minute)
		f.expectOrder()
	})
}

var allSteps = []string{stepChecks, stepImages, "APIServers", "ControllerManagers", "Schedulers", "Proxy", "Kubelets", stepManifests}

func pulled(node *machinetest.Node) []string {
	var names []string
	for _, call := range node.Calls(machine.OpPull) {
		names = append(names, call.Image.Name)
	}
	return names
}

// The server dies after each step and each claim of the lock that it stores. It is unavailable for longer than all time limits.
//
// Req: L-01
//
//test:extended
func TestUpgradeSurvivesKillAtEveryStep(t *testing.T) {
	scenario(t, nil, roles(controlPlane, controlPlane, worker), func(t *testing.T, f *fixture) {
		var dead atomic.Bool
		killed := errors.New("the server is dead")
		f.api.Before(func(context.Context, fakeapi.Call) error {
			if dead.Load() {
				return killed
			}
			return nil
		})
		// Each state kills once, so the upgrade can make progress.
		var seen sync.Map
		killOnce := func(state any) {
			if _, known := seen.LoadOrStore(state, true); !known {
				dead.Store(true)
			}
		}
		f.api.After(func(_ context.Context, call fakeapi.Call) error {
			switch {
			case call.Verb != "updatestatus":
			case call.Resource == "talosclusters":
				killOnce([2]string{f.progress().Step, f.progress().MachineName})
			default:
				for n := 1; n <= 3; n++ {
					if op := f.machine(n).Status.Operation; op.Underway() {
						killOnce([3]any{n, op.ConfigHash(), op.Step})
					}
				}
			}
			return nil
		})

		var steps []string
		f.upgradeTo(target)
		f.until("the first kill", dead.Load)
		for f.progress().Phase != v1alpha1.UpgradeComplete {
			steps = append(steps, f.progress().Step)
			require.NotEqual(t, v1alpha1.UpgradeFailed, f.progress().Phase, f.progress().Message)
			f.stop()
			absence := time.Hour
			for n := 1; n <= 3; n++ {
				if f.machine(n).Status.Trial != nil {
					absence = time.Minute // A trial that expires stops the upgrade.
				}
			}
			f.pass(absence)
			dead.Store(false)
			f.run()
			f.until("the next kill", dead.Load)
		}
		assert.Len(t, slices.Compact(steps), 8)
		f.expectComplete(target)
		f.expectOrder()
	})
}

// Req: L-01
//
//test:extended
func TestDeadMachineMakesEveryStepWait(t *testing.T) {
	scenario(t, nil, roles(controlPlane, controlPlane), func(t *testing.T, f *fixture) {
		// A write of the status names the step before its work begins.
		var seen sync.Map
		f.api.After(func(_ context.Context, call fakeapi.Call) error {
			if step := f.progress().Step; call.Verb == "updatestatus" && step != "" {
				if _, known := seen.LoadOrStore(step, true); !known {
					f.node(1).Fail(machine.OpDial, nodeerror.Unreachable)
				}
			}
			return nil
		})
		f.upgradeTo(target)
		for _, step := range allSteps {
			assert.Contains(t, f.reach(step, v1alpha1.UpgradeWaiting).Message, "TalosMachine "+name(1), step)
			sent := f.sent()
			f.pass(time.Minute)
			assert.Equal(t, step, f.progress().Step)
			assert.Equal(t, sent, f.sent(), step)
			f.node(1).Recover(machine.OpDial)
		}
		f.expectComplete(target)
		f.expectOrder()
	})
}

// Talos reports the machines as ready all the time.
//
// Req: L-01
//
//test:extended
func TestComponentThatDoesNotStartStopsUpgrade(t *testing.T) {
	scenario(t, nil, roles(controlPlane, controlPlane), func(t *testing.T, f *fixture) {
		crashing := []render.Component{render.APIServer, render.ControllerManager, render.Scheduler, render.Kubelet}
		crash := func(components []render.Component) {
			var images []string
			for _, component := range components {
				images = append(images, component.Image(target))
			}
			f.node(1).SetCrashingImages(images...)
			f.node(2).SetCrashingImages(images...)
		}
		crash(crashing)
		f.upgradeTo(target)
		for i, step := range []string{"APIServers", "ControllerManagers", "Schedulers", "Kubelets"} {
			progress := f.reach(step, v1alpha1.UpgradeFailed)
			assert.Contains(t, progress.Message, string(crashing[i])+" "+target+" does not run yet")
			assert.Contains(t, progress.Message, "TalosMachine "+progress.MachineName)
			assert.Contains(t, progress.Message, "resume the upgrade")
			sent := f.sent()
			assert.NotContains(t, sent, "1 "+string(crashing[i]))
			assert.NotContains(t, sent, "2 "+string(crashing[i]))

			// The recovery of the machine does not continue the upgrade.
			crash(crashing[i+1:])
			f.pass(2 * time.Minute)
			assert.Equal(t, sent, f.sent())
			assert.Equal(t, v1alpha1.UpgradeFailed, f.progress().Phase)
			f.retry()
		}
		f.expectComplete(target)
		f.expectOrder()
		assert.Len(t, f.upgradeEvents(), 2+len(crashing))
	})
}

// Req: L-01
func TestRefusedConfigurationStopsUpgrade(t *testing.T) {
	scenario(t, nil, roles(controlPlane), func(t *testing.T, f *fixture) {
		f.node(1).Fail(machine.OpTry, nodeerror.Rejected)
		f.upgradeTo(target)
		assert.Contains(t, f.reach("APIServers", v1alpha1.UpgradeFailed).Message, "refuses the new configuration")
		f.node(1).Recover(machine.OpTry)
		f.retry()
		f.expectComplete(target)
	})
}

// Req: L-01
func TestMistypedVersionChangesNoMachine(t *testing.T) {
	scenario(t, nil, roles(controlPlane, worker), func(t *testing.T, f *fixture) {
		f.node(2).SetMissingImages(render.Kubelet.Image("v1.36.33"))
		f.upgradeTo("v1.36.33")
		progress := f.reach(stepImages, v1alpha1.UpgradeFailed)
		assert.Equal(t, name(2), progress.MachineName)
		assert.Contains(t, progress.Message, "kubelet:v1.36.33 does not exist")
		f.pass(2 * time.Minute)
		assert.Empty(t, f.sent())

		f.upgradeTo(target)
		f.expectComplete(target)
		f.expectOrder()
	})
}

// Req: L-01
func TestRemovedFeatureGateStopsUpgrade(t *testing.T) {
	scenario(t, patch(removedGate), roles(controlPlane), func(t *testing.T, f *fixture) {
		f.upgradeTo(target)
		assert.Contains(t, f.reach(stepChecks, v1alpha1.UpgradeFailed).Message,
			"kube-scheduler of TalosMachine "+name(1)+" has the feature gate HonorPVReclaimPolicy")
		assert.Empty(t, pulled(f.node(1)))

		// A repair without new versions passes while the upgrade is stopped.
		f.edit(func(c *v1alpha1.TalosCluster) { c.Spec.ConfigPatches = nil })
		assert.Equal(t, []string{"1"}, f.sent())
		f.retry()
		f.expectComplete(target)
	})
}

// Req: L-01
func TestGatesThatKubernetes138LacksStopUpgrade(t *testing.T) {
	const document = "{apiVersion: v1alpha1, kind: %s, %s}"
	for name, tc := range map[string]struct{ kind, fields, want string }{
		"kept":         {"KubeletConfig", "config: {featureGates: {UserNamespacesSupport: true}}", ""},
		"kubelet file": {"KubeletConfig", "config: {featureGates: {A: true, NodeSwap: true}}", "NodeSwap"},
		"kubelet flag": {"KubeletConfig", "extraArgs: {feature-gates: RecursiveReadOnlyMounts=true}", "RecursiveReadOnlyMounts"},
		"second flag":  {"KubeSchedulerConfig", "extraArgs: {feature-gates: [A=true, WinDSR=true]}", "WinDSR"},
		"after beta":   {"KubeAPIServerConfig", "extraArgs: {feature-gates: 'A=true, JobManagedBy=true'}", "JobManagedBy"},
		"proxy file":   {"KubeProxyConfig", "config: {featureGates: {NFTablesProxyMode: true}}", "NFTablesProxyMode"},
		"proxy flag":   {"KubeProxyConfig", "extraArgs: {feature-gates: 'A=true, WinDSR=true'}", "WinDSR"},
		"proxy kept":   {"KubeProxyConfig", "config: {featureGates: {A: true}}", ""},
	} {
		t.Run(name, func(t *testing.T) {
			scenarioIn(t, "v1.15", patch(fmt.Sprintf(document, tc.kind, tc.fields)), roles(controlPlane), func(t *testing.T, f *fixture) {
				f.node(1).SetStatus(machine.Status{Stage: machine.StageRunning, Ready: true, TalosVersion: "v1.15.0"})
				f.pass(2 * time.Minute)
				outcome := f.work(stepChecks, "v1.37.0", "v1.38.0")
				if tc.want == "" {
					assert.Empty(t, outcome.Message())
				} else {
					assert.Contains(t, outcome.Message(), "has the feature gate "+tc.want+", which v1.38.0 no longer has")
					assert.Equal(t, tc.kind == "KubeProxyConfig", strings.Contains(outcome.Message(), "kube-proxy of"))
				}
			})
		})
	}
}

// Req: L-01
func TestChecksNeverPassWithoutChecking(t *testing.T) {
	scenario(t, nil, roles(controlPlane), func(t *testing.T, f *fixture) {
		assert.Empty(t, f.work(stepChecks, previous, target).Phase())

		f.kubernetes.fail(apiFaults{down: true})
		assert.Equal(t, v1alpha1.UpgradeWaiting, f.work(stepChecks, previous, target).Phase(), "without the Kubernetes API")
		assert.Empty(t, f.work(stepChecks, previous, "v1.35.4").Phase(), "a patch version needs no Kubernetes API")

		f.kubernetes.fail(apiFaults{})
		f.node(1).SetConfiguration(nil)
		assert.Contains(t, f.work(stepChecks, previous, target).Message(), "does not run kube-apiserver yet")
		assert.Contains(t, f.work(stepChecks, "v1.98.0", target).Message(), "no checks for the change from v1.98.0 to "+target)
	})
}

// Req: L-01
func TestGoingBackRestoresOnlyTheAPIServer(t *testing.T) {
	scenario(t, nil, roles(controlPlane, worker), func(t *testing.T, f *fixture) {
		f.node(1).SetCrashingImages(render.APIServer.Image(target))
		f.upgradeTo(target)
		f.reach("APIServers", v1alpha1.UpgradeFailed)
		f.upgradeTo(previous)
		f.expectComplete(previous)
		assert.Empty(t, f.sent(), "the machine has rolled back by itself")
		assert.Empty(t, f.kubernetes.applied)
	})
}

// Req: L-01
func TestReturnToUnfinishedVersionAppliesManifests(t *testing.T) {
	scenario(t, nil, roles(controlPlane), func(_ *testing.T, f *fixture) {
		f.node(1).SetMissingImages(render.Kubelet.Image("v1.36.33"))
		f.upgradeTo(target)
		f.reach("Kubelets", v1alpha1.UpgradeRunning)
		f.upgradeTo("v1.36.33")
		f.reach(stepImages, v1alpha1.UpgradeFailed)
		f.upgradeTo(target)
		f.expectComplete(target)
		f.expectOrder()
	})
}

// Req: L-01
func TestPauseAndWindowStopBeforeNextMachine(t *testing.T) {
	scenario(t, nil, roles(controlPlane, controlPlane), func(t *testing.T, f *fixture) {
		f.pause(true)
		f.upgradeTo(target)
		f.reach(stepChecks, v1alpha1.UpgradePaused)
		f.pause(false)
		f.until("the first API server", func() bool { return len(f.sent()) == 1 })
		f.pause(true)
		f.reach("APIServers", v1alpha1.UpgradePaused)
		f.pass(11 * time.Minute)
		assert.Len(t, f.sent(), 1)
		reasons := []string{}
		for n := 1; n <= 2; n++ {
			reasons = append(reasons, meta.FindStatusCondition(f.machine(n).Status.Conditions, v1alpha1.ConditionUpToDate).Reason)
		}
		assert.ElementsMatch(t, []string{v1alpha1.ReasonUpToDate, v1alpha1.ReasonWaitingForUpgrade}, reasons)

		opens := time.Now().UTC().Add(5 * time.Minute).Truncate(time.Minute)
		f.edit(func(c *v1alpha1.TalosCluster) {
			c.Spec.Upgrade = v1alpha1.ClusterUpgrade{Windows: []v1alpha1.MaintenanceWindow{
				{Start: opens.Format(v1alpha1.WindowStartLayout), Duration: scalar.Duration{Duration: time.Hour}},
			}}
		})
		assert.Contains(t, f.reach("APIServers", v1alpha1.UpgradeWaiting).Message, "the next maintenance window opens")
		f.pass(time.Until(opens) - time.Second)
		assert.Len(t, f.sent(), 1)
		f.expectComplete(target)
		f.expectOrder()
	})
}

// Req: L-01
func TestDriftedMachineMakesUpgradeWait(t *testing.T) {
	scenario(t, nil, roles(controlPlane, worker), func(t *testing.T, f *fixture) {
		original, _ := f.node(2).Configuration()
		changed := bytes.Replace(original, []byte("/dev/sda"), []byte("/dev/sdb"), 1)
		f.node(2).SetConfiguration(changed)
		f.pass(2 * time.Minute)
		f.upgradeTo(target)
		assert.Contains(t, f.reach(stepChecks, v1alpha1.UpgradeWaiting).Message, name(2)+" has drifted")

		f.node(2).SetConfiguration(original)
		f.reach("APIServers", v1alpha1.UpgradeRunning)
		f.node(2).SetConfiguration(changed)
		assert.Contains(t, f.reach("Kubelets", v1alpha1.UpgradeWaiting).Message,
			name(2)+" needs kubelet "+target+": the machine has drifted")
		f.node(2).SetConfiguration(original)
		f.expectComplete(target)
	})
}

// Req: L-01
func TestMachineThatJoinsMeanwhileIsUpgraded(t *testing.T) {
	scenario(t, nil, roles(controlPlane), func(t *testing.T, f *fixture) {
		f.upgradeTo(target)
		f.reach("APIServers", v1alpha1.UpgradeRunning)
		f.addMachine(worker)
		assert.Equal(t, render.Kubelet.Image(previous), f.node(2).KubeletImage())
		f.expectComplete(target)
		f.expectOrder()
	})
}

// Req: L-01
func TestPinnedImagesStayAndAreNamed(t *testing.T) {
	const image = "r.example/scheduler:" + previous
	scenario(t, patch("cluster: {scheduler: {image: '"+image+"'}}"), roles(controlPlane), func(t *testing.T, f *fixture) {
		f.upgradeTo(target)
		assert.Contains(t, f.reach("", v1alpha1.UpgradeComplete).Message, "Patches set these images: "+image)
		assert.Equal(t, []string{"1 kube-apiserver", "1 kube-controller-manager", "1 kube-proxy", "1 kubelet"}, f.sent())
		assert.Equal(t, previous, f.machine(1).Status.Components.Scheduler)
	})
}

// Req: L-01
func TestKubeletsNeverPassPinnedAPIServer(t *testing.T) {
	scenario(t, patch("cluster: {apiServer: {image: 'r.example/api:"+previous+"'}}"), roles(controlPlane), func(t *testing.T, f *fixture) {
		f.upgradeTo(target)
		assert.Contains(t, f.reach(stepChecks, v1alpha1.UpgradeFailed).Message, "a patch keeps kube-apiserver")
		assert.Empty(t, f.sent())
	})
}

// The new kube-proxy is ready at first, and then crashes (talos#11250).
//
// Req: L-01
//
//test:extended
func TestFailedManifestsStopUpgrade(t *testing.T) {
	scenario(t, nil, roles(controlPlane, worker), func(t *testing.T, f *fixture) {
		f.upgradeTo(target)
		for i, tc := range []struct {
			faults apiFaults
			want   string
		}{
			{apiFaults{refusesProxy: true}, "DaemonSet kube-system/kube-proxy: the Kubernetes API returns 422"},
			{apiFaults{proxyCrashes: true}, "DaemonSet kube-system/kube-proxy does not start: pod kube-proxy-x is in CrashLoopBackOff"},
			{apiFaults{proxyInitCrashes: true}, "pod kube-proxy-x is in CrashLoopBackOff"},
			{apiFaults{proxyHangs: true}, "after 12m0s: DaemonSet kube-system/kube-proxy: 1 of 2 pods are new and ready"},
		} {
			f.kubernetes.fail(tc.faults)
			if i > 0 {
				f.retry()
			}
			message := f.reach(stepManifests, v1alpha1.UpgradeFailed).Message
			assert.Contains(t, message, tc.want)
			assert.NotContains(t, message, "s3cr3t")
		}
		f.kubernetes.fail(apiFaults{})
		f.retry()
		f.expectComplete(target)
	})
}

// Req: L-01
func TestManifestsComeOnlyFromRealControlPlane(t *testing.T) {
	scenario(t, nil, roles(controlPlane, worker), func(t *testing.T, f *fixture) {
		config, _ := f.node(2).Configuration()
		f.node(1).SetConfiguration(config)
		assert.Contains(t, f.work(stepManifests, previous, target).Message(), "has no control plane keys")
		assert.Empty(t, f.kubernetes.applied)
	})
}

// Req: L-01
func TestObjectOfAnotherToolIsSkipped(t *testing.T) {
	scenario(t, nil, roles(controlPlane), func(t *testing.T, f *fixture) {
		f.kubernetes.objects[proxyPath].SetAnnotations(map[string]string{inventoryAnnotation: "other"})
		assert.Equal(t, v1alpha1.UpgradeComplete, f.work(stepManifests, previous, target).Phase())
		assert.Equal(t, []string{accountPath}, f.kubernetes.applied)
	})
}

// Req: L-01
func TestPlanShowsFindingsAndChangesNothing(t *testing.T) {
	patches := slices.Concat(patch(removedGate), patch("machine: {kubelet: {image: 'r.example/kubelet:"+previous+"'}}"))
	scenario(t, patches, roles(controlPlane, worker), func(t *testing.T, f *fixture) {
		plan := func(version string) *v1alpha1.KubernetesPlan {
			plan, _, err := kubernetesupgrade.Plan(t.Context(), f.options, f.cluster(),
				v1alpha1.UpgradePlanSpec{KubernetesVersion: version})
			require.NoError(t, err)
			return plan
		}
		problems := func(version string) []string {
			_, blockers, err := kubernetesupgrade.Plan(t.Context(), f.options, f.cluster(),
				v1alpha1.UpgradePlanSpec{KubernetesVersion: version})
			require.NoError(t, err)
			return v1alpha1.Messages(blockers)
		}
		writes := f.api.Writes()
		full := plan(target)
		assert.Len(t, full.Steps, len(allSteps))
		require.Len(t, problems(target), 1)
		assert.Contains(t, problems(target)[0], "HonorPVReclaimPolicy")
		assert.Equal(t, []string{"r.example/kubelet:" + previous}, full.PinnedImages)
		assert.Equal(t, []string{"DaemonSet kube-system/kube-proxy"}, full.Manifests)

		delete(f.kubernetes.objects, accountPath)
		assert.Contains(t, plan(target).Manifests, "ServiceAccount kube-system/kube-proxy")
		assert.Empty(t, plan(previous))
		assert.Empty(t, problems("v1.35.4"))
		assert.Contains(t, problems("v1.34.0")[0], "cannot be downgraded")
		f.kubernetes.fail(apiFaults{down: true})
		assert.Equal(t, []string{"the Kubernetes API does not respond"}, problems(target))

		assert.Equal(t, writes, f.api.Writes())
		assert.Empty(t, f.kubernetes.applied)
		assert.Empty(t, f.node(1).Calls(machine.OpPull, machine.OpTry, machine.OpApply))
	})
}

// Req: A-12, L-01
func TestPlanReportsThatTalosComesFirst(t *testing.T) {
	scenario(t, nil, roles(controlPlane, worker), func(t *testing.T, f *fixture) {
		f.stop()
		f.editMachine(2, func(m *v1alpha1.TalosMachine) { m.Status.TalosVersion = "v1.12.4" })
		for nextTalos, want := range map[string]string{
			"": v1alpha1.ReasonCannotUpgrade, "v1.12.9": v1alpha1.ReasonCannotUpgrade, "v1.13.9": v1alpha1.ReasonTalosTooOld,
		} {
			versions := v1alpha1.UpgradePlanSpec{KubernetesVersion: target, TalosVersion: nextTalos}
			_, blockers, err := kubernetesupgrade.Plan(t.Context(), f.options, f.cluster(), versions)
			require.NoError(t, err)
			require.Len(t, blockers, 1, nextTalos)
			assert.Equal(t, want, blockers[0].Reason, nextTalos)
			assert.Equal(t, f.machine(2).BlockerObject(), blockers[0].Object)
		}
	})
}

// A restore of the store withdraws approvals, but the machines keep running.
//
// Req: L-01
func TestUnapprovedAPIServerMakesUpgradeWait(t *testing.T) {
	scenario(t, nil, roles(controlPlane, worker), func(t *testing.T, f *fixture) {
		unapproved := f.machine(1)
		unapproved.Name = name(9)
		unapproved.Spec.Approved = nil
		unapproved.Spec.Identity.UUID = name(9)
		unapproved.Spec.Endpoint = "192.0.2.9"
		require.NoError(t, f.api.Fake.Tracker().Add(unapproved))
		f.upgradeTo(target)
		assert.Contains(t, f.reach(stepChecks, v1alpha1.UpgradeWaiting).Message, name(9)+" is not approved")
		f.pass(time.Minute)
		assert.Empty(t, f.sent())

		require.NoError(t, f.api.Fake.TalosV1alpha1().TalosMachines(namespace).Delete(t.Context(), name(9), metav1.DeleteOptions{}))
		f.expectComplete(target)
	})
}

// Req: L-01
//
//test:extended
func TestUnseenChangeOfMindReleasesAPIServerAgain(t *testing.T) {
	scenario(t, nil, roles(controlPlane, controlPlane), func(_ *testing.T, f *fixture) {
		f.upgradeTo(target)
		f.reach("APIServers", v1alpha1.UpgradeRunning)
		f.stop()
		f.upgradeTo(previous)
		f.upgradeTo(target)
		f.run()
		f.expectComplete(target)
	})
}

// runTarget gives all machines the target version without the server, like talosctl or the upgrade that a restored store has forgotten.
func (f *fixture) runTarget() {
	for i := range f.roles {
		upgraded := render.AfterUpgrade(f.cluster(), target)
		config, err := rendered(render.Input{Cluster: upgraded, Machine: f.machine(i + 1), Bundle: f.bundle})
		require.NoError(f.t, err)
		f.node(i + 1).SetConfiguration(config)
	}
	f.pass(10 * time.Minute)
	require.NotEmpty(f.t, f.machine(1).Status.Drift)
}

// Req: L-01
func TestSpecCatchesUpWithNewerMachines(t *testing.T) {
	scenario(t, nil, roles(controlPlane, worker), func(t *testing.T, f *fixture) {
		f.runTarget()
		f.upgradeTo(target)
		f.expectComplete(target)
		assert.Empty(t, f.sent())
		assert.Empty(t, f.machine(1).Status.Drift)
	})
}

// Req: L-01
func TestAcceptedDriftNeverDowngradesAPIServer(t *testing.T) {
	scenario(t, nil, roles(controlPlane), func(t *testing.T, f *fixture) {
		f.runTarget()
		f.editMachine(1, func(m *v1alpha1.TalosMachine) { m.Spec.AcceptedDrift = m.Status.Drift })
		f.pass(2 * time.Minute)
		assert.Empty(t, f.sent())
		assert.Contains(t, meta.FindStatusCondition(f.machine(1).Status.Conditions, v1alpha1.ConditionUpToDate).Message, "downgraded")
	})
}

// The permission to reboot must not include the permission to resume an upgrade.
//
// Req: L-01
func TestPausedUpgradeOffersNoReboot(t *testing.T) {
	scenario(t, nil, roles(controlPlane), func(t *testing.T, f *fixture) {
		f.stop()
		f.upgradeTo(target)
		f.edit(func(c *v1alpha1.TalosCluster) {
			c.Status.Upgrade.Components.APIServer = target
			c.Spec.Upgrade.PauseBeforeNextMachine = true
		})
		config, err := rendered(render.Input{Cluster: f.cluster(), Machine: f.machine(1), Bundle: f.bundle})
		require.NoError(t, err)
		f.editMachine(1, func(m *v1alpha1.TalosMachine) {
			m.Status.PendingConfigHash = render.HashOf(config)
		})
		f.run()
		f.pass(time.Minute)
		assert.Empty(t, f.machine(1).Status.PendingConfigHash)
	})
}

// Req: L-01
func TestMachineWithoutTargetEndsNoStep(t *testing.T) {
	scenario(t, nil, []v1alpha1.MachineRole{controlPlane}, func(t *testing.T, f *fixture) {
		ready := f.machine(1)
		f.upgradeTo(target)
		f.reach("APIServers", v1alpha1.UpgradeRunning)
		next := kubernetesupgrade.Next(kubernetesupgrade.Input{
			Cluster: f.cluster(), Machines: []kubernetesupgrade.Machine{{TalosMachine: ready}}, Now: time.Now(),
		})
		assert.Equal(t, "APIServers", next.Kubernetes.Step)
		assert.Contains(t, next.Kubernetes.Message, "a configuration that can be rendered")
	})
}
