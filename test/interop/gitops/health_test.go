//go:build extended

package gitops

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

func condition(kind, status, reason string) []any {
	return []any{map[string]any{"type": kind, "status": status, "reason": reason, "message": "a message"}}
}

// readyBut returns the conditions of a ready object, with one more.
func readyBut(kind, status, reason string) []any {
	return append(condition(kind, status, reason), condition(v1alpha1.ConditionReady, "True", "Any")...)
}

func outdated(reason string) []any { return readyBut(talos.ConditionUpToDate, "False", reason) }

// inStep returns the status of a machine with an operation.
func inStep(step talos.OperationStep, conditions []any) map[string]any {
	return map[string]any{"operation": map[string]any{"step": string(step), "message": "a message"}, "conditions": conditions}
}

// Req: A-13, T-21
func TestArgoCDShowsTheHealthOfThePlant(t *testing.T) {
	t.Parallel()
	env.MustKubectl(t, "", "create", "namespace", "argocd")
	env.MustKubectl(t, "", "create", "configmap", "argocd-cm", "-n", "argocd")
	shell(t, docs.Open(t, repo+"/docs/howto/gitops.md").Block("argocd-cm"))
	config, err := env.Host().CoreV1().ConfigMaps("argocd").Get(t.Context(), "argocd-cm", metav1.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, shippedConfig(t), config.Data)

	namespace := env.Namespace(t)
	admin := newClient(t, env.Cluster.Kubeconfig())
	app := startArgo(t, argoSettings{Kubeconfig: account(t, namespace, "fieldplane-device-scanner"), Namespace: namespace})
	s := newStation(t, namespace)
	others := allKinds(t, namespace).with("TalosCluster/plant", "spec.paused", true)
	machine := "TalosMachine/" + others[len(others)-1].GetName()
	ready := condition(talos.ConditionReady, "True", "Any")
	notReady := condition(talos.ConditionReady, "False", "Any")
	manifests := append(s.manifests.without("pump-2").with("Unit/pump-1", "spec.safeWithin", "3s"), others...)
	health := func(object *unstructured.Unstructured) string {
		response, err := app.call("health", commit{object})
		require.NoError(t, err)
		return response.Health.Status + ": " + response.Health.Message
	}
	expect := func(name, prefix string) {
		t.Helper()
		harness.Within(waitLimit).Until(t, func() string {
			got := health(stored(t, admin, manifests.find(name)))
			return testkit.Unless(strings.HasPrefix(got, prefix), "%s is %q, want %q", name, got, prefix)
		})
	}

	require.NoError(t, app.sync(manifests, false), "without waves, a sync does not depend on health")
	for name, want := range map[string]string{
		"Unit/pump-1": "Healthy", "ControlModule/pump-1": "Healthy", "IOModule/pump-1": "Healthy",
		"Unit/line": "Degraded", "IOModule/meter": "Degraded", "Controller/edge": "Degraded", "DeviceScan/hall": "Degraded",
		"TalosCluster/plant": "Suspended", machine: "Suspended",
	} {
		expect(name, want)
	}
	// These states are short or hard to reach, so they are set in copies of real objects.
	for _, c := range []struct {
		name, path string
		value      any
		want       string
	}{
		{"Unit/pump-1", "metadata.generation", int64(9), "Progressing"},
		{"Unit/pump-1", "status.state", string(v1alpha1.UnitAborted), "Degraded"},
		{"Unit/pump-1", "status.failedStop", map[string]any{}, "Degraded"},
		{"Unit/pump-1", "status.conditions", condition(v1alpha1.ConditionSafeState, "Unknown", v1alpha1.ReasonPending), "Progressing"},
		{"Unit/pump-1", "status.conditions", condition(v1alpha1.ConditionReconcileFailed, "True", "Any"), "Degraded"},
		{"Unit/pump-1", "status.conditions", condition(v1alpha1.ConditionReady, "Unknown", "ModuleNotMeasured"), "Progressing"},
		{"DeviceScan/hall", "status.phase", string(v1alpha1.ScanRunning), "Progressing"},
		{"Unit/pump-1", "status.conditions", readyBut(v1alpha1.ConditionWatchdogFailed, "True", "Any"), "Degraded"},
		{"Unit/pump-1", "status.conditions", readyBut(v1alpha1.ConditionTransientStateTimeout, "True", "Any"), "Degraded"},
		{"IOModule/pump-1", "status.conditions", readyBut(v1alpha1.ConditionDeviceReplaced, "True", "Any"), "Degraded"},
		{"IOModule/pump-1", "status.health", string(v1alpha1.HealthFailure), "Degraded"},
		{"IOModule/pump-1", "status.reason", string(driver.ReasonProgramStopped), "Degraded"},
		{"IOModule/pump-1", "status", map[string]any{"reason": string(driver.ReasonServerNotRunning), "conditions": ready}, "Degraded"},
		{"TalosCluster/plant", "spec", map[string]any{"upgrade": map[string]any{"pauseBeforeNextMachine": true}}, "Healthy"},
		{"TalosCluster/plant", "spec.paused", false, "Healthy"},
		{machine, "status", map[string]any{"phase": string(talos.MachineInstalling), "conditions": notReady}, "Progressing"},
		{
			machine, "status",
			map[string]any{"phase": "Running", "conditions": condition(talos.ConditionReady, "False", talos.ReasonAwaitingBootstrap)},
			"Progressing",
		},
		{machine, "status", map[string]any{"phase": string(talos.MachineRunning), "conditions": notReady}, "Degraded"},
		{machine, "status", map[string]any{"phase": string(talos.MachineConfiguring), "conditions": notReady}, "Progressing"},
		{machine, "status", inStep(talos.StepRebooting, notReady), "Progressing"},
		{machine, "status", inStep(talos.StepFailed, outdated(talos.ReasonWaitingForUpgrade)), "Degraded"},
		{machine, "status.conditions", outdated(talos.ReasonRolledBack), "Degraded"},
		{machine, "status.conditions", outdated(talos.ReasonChangeRefused), "Degraded"},
		{machine, "status.conditions", outdated(talos.ReasonUpdating), "Progressing"},
		{machine, "status.conditions", outdated(talos.ReasonRebootRequired), "Suspended"},
		{machine, "status.conditions", outdated(talos.ReasonManifestsNotApplied), "Healthy"},
		{machine, "status.conditions", readyBut(talos.ConditionTaintsApplied, "False", talos.ReasonRefused), "Degraded"},
	} {
		edited := commit{stored(t, admin, manifests.find(c.name))}.with(c.name, c.path, c.value)
		assert.Regexp(t, "^"+c.want, health(edited[0]), "%s with %s %v", c.name, c.path, c.value)
	}
	for _, manifest := range others.without("meter") {
		if created := manifest.DeepCopy(); created.GetKind() != "TalosMachine" {
			created.SetName("new")
			require.NoError(t, admin.Create(t.Context(), created, client.DryRunAll))
			assert.Regexp(t, "^Progressing", health(created), "a new %s", created.GetKind())
		}
	}

	s.start()
	expect("Unit/pump-1", "Healthy")
	s.send(v1alpha1.CommandHold)
	expect("Unit/pump-1", "Degraded: The Unit is Held")
	s.send(v1alpha1.CommandStop)
	s.waitFor(v1alpha1.UnitStopped)
	expect("Unit/pump-1", "Healthy")
	s.jammed.Store(true)
	expect("Unit/pump-1", "Degraded: The safe state is not confirmed")

	s.devices["well"].Stop()
	expect("IOModule/well", "Degraded")
	waves := manifests.with("Unit/line", "metadata.annotations", map[string]any{"argocd.argoproj.io/sync-wave": "1"})
	waves = waves.without("plant").without(others[len(others)-1].GetName())
	require.ErrorContains(t, app.sync(waves, false), "IOModule/"+namespace+"/well: ", "the wave must fail, so that Argo CD retries")
}

// The wait blocks the commit that would correct the device's address.
//
// Req: A-13
func TestFluxWaitsBrieflyForAnAbsentDevice(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	f := startFlux(t, account(t, namespace), namespace)
	require.NoError(t, f.sync(commit{allKinds(t, namespace).find("IOModule/meter")}, false))
	require.Less(t, f.spec.timeout(), time.Minute)
	assert.ErrorContains(t, f.wait(), "InProgress")
}

// Req: A-13
func TestHealthChecksAreAPatchForKustomize(t *testing.T) {
	t.Parallel()
	patch, err := os.ReadFile(argoPatch)
	require.NoError(t, err)
	dir := t.TempDir()
	for name, text := range map[string]string{
		"kustomization.yaml": "resources: [argocd.yaml]\npatches: [{path: patch.yaml}]",
		"argocd.yaml":        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: argocd-cm}",
		"patch.yaml":         string(patch),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	data, _, _ := unstructured.NestedStringMap(parse(t, "", env.MustKubectl(t, "", "kustomize", dir))[0].Object, "data")
	assert.Equal(t, shippedConfig(t), data)
}
