package integration

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: L-01, L-10, T-13
func TestUpgradeNeedsApproveOnEveryPath(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	m.approved(t)
	m.grant(t, "get,create,patch,delete", "talosclusters,talosclusters/status")
	clusters := env.As(t, m.user).TalosV1alpha1().TalosClusters(m.namespace)
	patch := func(text string, subresource ...string) error {
		_, err := clusters.Patch(t.Context(), "cluster", types.MergePatchType, []byte(text), metav1.PatchOptions{}, subresource...)
		return err
	}
	const start = `{"spec":{"upgrade":{"talosVersion":"v1.13.9"}}}`
	m.checkForbidden(t, "start", patch(start), "spec.upgrade.talosVersion")
	revoke := m.grant(t, "approve", "talosmachines/approval")
	require.NoError(t, patch(start))
	require.NoError(t, patch(`{"spec":{"upgrade":{"pauseBeforeNextMachine":true}}}`))
	revoke()

	m.checkForbidden(t, "end of the cluster's pause", patch(`{"spec":{"paused":false}}`), "spec.paused")
	m.checkForbidden(t, "resume", patch(`{"spec":{"upgrade":{"pauseBeforeNextMachine":null}}}`), "spec.upgrade.pauseBeforeNextMachine")
	assert.ErrorContains(t, patch(`{"status":{"upgrade":null}}`, "status"), "written only by the server")
	assert.ErrorContains(t, clusters.Delete(t.Context(), "cluster", metav1.DeleteOptions{}), "approved machines")

	plan := &v1alpha1.UpgradePlan{Spec: v1alpha1.UpgradePlanSpec{TalosVersion: "v1.13"}}
	_, err := clusters.PlanUpgrade(t.Context(), "cluster", plan, metav1.CreateOptions{})
	assert.True(t, apierrors.IsForbidden(err), err)
	m.grant(t, "create", "talosclusters/upgradeplan")
	_, err = clusters.PlanUpgrade(t.Context(), "cluster", plan, metav1.CreateOptions{})
	assert.True(t, apierrors.IsInvalid(err), err)
	// The cluster has no secrets bundle, so the server cannot ask its machines.
	plan.Spec.TalosVersion = "v1.13.9"
	_, err = clusters.PlanUpgrade(t.Context(), "cluster", plan, metav1.CreateOptions{})
	assert.ErrorContains(t, err, "could not plan the upgrade")
}

// Req: L-06, L-07, A-03
func TestRemovalNeedsItsOwnPermission(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	name := m.approved(t).Name
	request := &v1alpha1.RemovalRequest{Spec: v1alpha1.RemovalRequestSpec{Confirm: name}}
	m.grant(t, "create,update,delete,approve", "talosmachines,talosmachines/approval,talosmachines/reboot,talosmachines/consent")
	_, err := m.alice.RequestReplace(t.Context(), name, request, metav1.CreateOptions{})
	assert.True(t, apierrors.IsForbidden(err), err)

	m.grant(t, "create", "talosmachines/replace")
	_, err = m.alice.RequestReset(t.Context(), name, request, metav1.CreateOptions{})
	assert.True(t, apierrors.IsForbidden(err), err)
	_, err = m.alice.RequestReplace(t.Context(), name, request, metav1.CreateOptions{})
	assert.True(t, apierrors.IsConflict(err), err)
	assert.ErrorContains(t, err, "no configuration")
}

// Req: L-03, A-03
func TestConsentNeedsOverrideWhereTheUnitsAre(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	units := env.Namespace(t)
	name := m.approved(t).Name
	writeStatus(t, m.kind, m.namespace, name, fields{"pendingConfigHash": "h2"})
	m.grant(t, "create,override", "talosmachines/reboot,talosmachines/consent,units/command")
	_, err := m.alice.RequestReboot(t.Context(), name, &v1alpha1.RebootRequest{}, metav1.CreateOptions{})
	require.NoError(t, err)
	operation := m.read(t, name).Status.Operation
	require.NotNil(t, operation)
	consent := func() error {
		_, err := m.alice.GiveConsent(t.Context(), name, &v1alpha1.ConsentRequest{Spec: v1alpha1.ConsentRequestSpec{
			OperationID: operation.ID, Consent: v1alpha1.Consent{Namespaces: []string{m.namespace, units}, Reason: "agreed"},
		}}, metav1.CreateOptions{})
		return err
	}
	const refusal = `needs the verb "override" on resource "units/command"`
	assert.ErrorContains(t, consent(), refusal)
	assert.Nil(t, m.read(t, name).Status.Operation.Consent)

	revoke := grant(t, units, m.user, rule("override", "units/command"))
	require.NoError(t, consent())
	assert.Equal(t, &v1alpha1.Consent{Namespaces: []string{m.namespace, units}, Reason: "agreed", User: m.user},
		m.read(t, name).Status.Operation.Consent)
	events, err := env.Host().CoreV1().Events(m.namespace).List(t.Context(),
		metav1.ListOptions{FieldSelector: "reason=" + v1alpha1.ReasonConsentChanged})
	require.NoError(t, err)
	require.Len(t, events.Items, 1)
	assert.Contains(t, events.Items[0].Message, m.user)

	revoke()
	assert.ErrorContains(t, consent(), refusal)
}

// Req: A-14, L-01
func TestKubectlAndThePluginGetEachWarningOnce(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	name := m.approved(t).Name
	writeStatus(t, m.kind, m.namespace, name, fields{"configuration": fields{"appliedAt": "2026-01-01T00:00:00Z"}})
	patch := func(upgrade string) string {
		return env.MustKubectl(t, "", "-n", m.namespace, "patch", "taloscluster/cluster", "--type=merge", "-p",
			`{"spec":{"upgrade":`+upgrade+`}}`)
	}
	apply := func(upgrade string) string {
		manifest := `{"apiVersion":"talos.fieldplane.dev/v1alpha1","kind":"TalosCluster","metadata":{"name":"cluster"},` +
			`"spec":{"upgrade":` + upgrade + `}}`
		return env.MustKubectl(t, manifest, "-n", m.namespace, "apply", "--server-side", "--force-conflicts", "-f", "-")
	}

	// The cluster has no secrets bundle, so the server cannot ask its machines.
	const start = `{"talosVersion":"v1.13.9","pauseBeforeNextMachine":false}`
	assert.Contains(t, apply(start), "Warning: this starts an upgrade")
	assert.NotContains(t, apply(start), "Warning")
	assert.NotContains(t, apply(`{"pauseBeforeNextMachine":false}`), "Warning")
	assert.Contains(t, patch(`{"pauseBeforeNextMachine":true}`), "Warning: the manifest of cluster sets spec.upgrade.pauseBefore")

	const keepsRunning = "Warning: the withdrawal removes nothing"
	assert.Contains(t, env.MustKubectl(t, "", "-n", m.namespace, "patch", "talosmachine", name, "--subresource=approval", "--type=merge",
		"-p", `{"spec":{"approved":false}}`, "--dry-run=server"), keepsRunning)
	// The withdrawal fails if a controller has written the status since the plugin has read the machine.
	harness.Within(stepLimit).Until(t, func() string {
		output, err := env.Plugin(t.Context(), m.namespace, "machine", "withdraw", name, "--yes").CombinedOutput()
		assert.Equal(t, 1, strings.Count(string(output), keepsRunning), string(output))
		return testkit.Unless(err == nil, "%s", output)
	})
}
