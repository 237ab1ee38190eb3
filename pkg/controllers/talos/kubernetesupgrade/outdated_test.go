package kubernetesupgrade_test

import (
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

const (
	otherMode = "cluster: {proxy: {mode: ipvs}}"
	noProxy   = "cluster: {proxy: {disabled: true}}"
)

func (f *fixture) setPatches(patches ...v1alpha1.ConfigPatch) {
	f.edit(func(c *v1alpha1.TalosCluster) { c.Spec.ConfigPatches = patches })
}

func (f *fixture) upToDate(n int) metav1.Condition {
	return *meta.FindStatusCondition(f.machine(n).Status.Conditions, v1alpha1.ConditionUpToDate)
}

// reachReason waits for a reason of the first machine's condition UpToDate, which must not be True before.
func (f *fixture) reachReason(reason string) metav1.Condition {
	f.t.Helper()
	f.until(reason, func() bool {
		found := f.upToDate(1)
		require.True(f.t, found.Reason == reason || found.Status != metav1.ConditionTrue, "the machine is up to date too early")
		return found.Reason == reason
	})
	return f.upToDate(1)
}

func (f *fixture) setProxyOwner(owner string) {
	f.kubernetes.locked(func() { f.kubernetes.objects[proxyPath].SetAnnotations(map[string]string{inventoryAnnotation: owner}) })
}

// Req: L-11
func TestChangedManifestsAreNotUpToDateUntilApplied(t *testing.T) {
	for name, tc := range map[string]struct {
		patch   string
		resolve func(*fixture)
	}{
		"undo":             {otherMode, func(f *fixture) { f.setPatches() }},
		"upgrade":          {otherMode, func(f *fixture) { f.upgradeTo(target) }},
		"another owner":    {otherMode, func(f *fixture) { f.setProxyOwner("helm") }},
		"deletion":         {noProxy, func(f *fixture) { f.kubernetes.locked(func() { delete(f.kubernetes.objects, proxyPath) }) }},
		"own installation": {noProxy, func(f *fixture) { f.setProxyOwner("") }},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, nil, []v1alpha1.MachineRole{controlPlane, worker}, func(t *testing.T, f *fixture) {
				f.setProxyOwner(constants.KubernetesBootstrapManifestsInventoryName)
				f.setPatches(v1alpha1.ConfigPatch{Inline: tc.patch})
				assert.Contains(t, f.reachReason(v1alpha1.ReasonManifestsNotApplied).Message, "DaemonSet kube-system/kube-proxy.")
				assert.Equal(t, metav1.ConditionTrue, f.upToDate(2).Status, "a worker has no manifests")

				f.stop()
				f.kubernetes.fail(apiFaults{down: true})
				f.run()
				f.reachReason(v1alpha1.ReasonNotObserved)
				f.kubernetes.fail(apiFaults{})
				f.reachReason(v1alpha1.ReasonManifestsNotApplied)
				f.kubernetes.locked(func() { assert.Empty(t, f.kubernetes.applied) })

				tc.resolve(f)
				f.reachReason(v1alpha1.ReasonUpToDate)
				assert.False(t, f.machine(1).Status.ManifestsChanged)
			})
		})
	}
}

func TestOtherChangesIgnoreEditedObjects(t *testing.T) {
	scenario(t, nil, []v1alpha1.MachineRole{controlPlane}, func(t *testing.T, f *fixture) {
		f.kubernetes.locked(func() { f.kubernetes.objects[proxyPath].SetLabels(map[string]string{"edited": "yes"}) })
		f.setPatches(v1alpha1.ConfigPatch{Inline: `machine: {sysctls: {vm.swappiness: "10"}}`})
		f.pass(time.Minute)
		assert.Len(t, f.sent(), 1)
		assert.Equal(t, metav1.ConditionTrue, f.upToDate(1).Status)
	})
}
