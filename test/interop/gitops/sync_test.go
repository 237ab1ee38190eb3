//go:build extended

package gitops

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/uuid"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
)

// allKinds returns an object of each kind that users declare. The last one is the TalosMachine.
func allKinds(t *testing.T, namespace string) commit {
	t.Helper()
	text, err := os.ReadFile("testdata/kinds.yaml")
	require.NoError(t, err)
	return parse(t, namespace, strings.ReplaceAll(string(text), "00000000-0000-4000-8000-000000000001", string(uuid.NewUUID())))
}

// stored returns the object of a manifest, or nil if there is none.
func stored(t *testing.T, admin client.Client, manifest *unstructured.Unstructured) *unstructured.Unstructured {
	t.Helper()
	object := &unstructured.Unstructured{}
	object.SetGroupVersionKind(manifest.GroupVersionKind())
	err := admin.Get(t.Context(), client.ObjectKeyFromObject(manifest), object)
	if apierrors.IsNotFound(err) {
		return nil
	}
	require.NoError(t, err)
	return object
}

// declared returns the parts of the stored objects that controllers do not write.
func declared(t *testing.T, admin client.Client, c commit) (parts []any) {
	t.Helper()
	for _, manifest := range c {
		object := stored(t, admin, manifest)
		managers := slices.DeleteFunc(object.GetManagedFields(), func(entry metav1.ManagedFieldsEntry) bool {
			return !strings.HasSuffix(entry.Manager, "-controller")
		})
		require.NotEmpty(t, managers)
		parts = append(parts, object.GetUID(), object.GetGeneration(), object.GetAnnotations(), managers, object.Object["spec"])
	}
	return parts
}

// Req: A-13
func TestSecondSyncChangesNothing(t *testing.T) {
	t.Parallel()
	admin := newClient(t, env.Cluster.Kubeconfig())
	for _, version := range []string{v1alpha1.SchemeGroupVersion.String(), talos.SchemeGroupVersion.String()} {
		served, err := env.Host().Discovery().ServerResourcesForGroupVersion(version)
		require.NoError(t, err)
		for _, resource := range served.APIResources {
			if slices.Contains(resource.Verbs, "create") && !strings.Contains(resource.Name, "/") && resource.Kind != "Alarm" {
				hasKind := func(object *unstructured.Unstructured) bool { return object.GetKind() == resource.Kind }
				assert.True(t, slices.ContainsFunc(allKinds(t, ""), hasKind), "kinds.yaml has no %s", resource.Kind)
			}
		}
	}
	forEachTool(t, func(t *testing.T, name string, start starter) {
		namespace := env.Namespace(t)
		tool := start(t, account(t, namespace, "fieldplane-device-scanner", "fieldplane-approver"), namespace)
		manifests := allKinds(t, namespace).writtenFor(name)
		require.NoError(t, tool.sync(manifests, false))
		expectInSync(t, tool, manifests)
		before := declared(t, admin, manifests)
		require.NoError(t, tool.sync(manifests, false))
		assert.Equal(t, before, declared(t, admin, manifests))
		expectInSync(t, tool, manifests)

		changed := manifests.labelled().with("Unit/line", "spec.safeWithin", "2m")
		differences, err := tool.diff(changed)
		require.NoError(t, err)
		assert.Len(t, differences, len(changed))
		require.NoError(t, tool.sync(changed, false))
		expectInSync(t, tool, changed)

		// A DeviceProfile can be deleted only after its IOModule, so a tool may have to retry.
		harness.Within(waitLimit).NoError(t, func() error { return tool.sync(nil, false) })
		for _, manifest := range manifests {
			harness.Within(waitLimit).For(t, manifest.GetKind()+" is pruned", func() bool { return stored(t, admin, manifest) == nil })
		}
	})
}

// Req: A-13
func TestSyncKeepsTheEditsOfThePlugin(t *testing.T) {
	t.Parallel()
	admin := newClient(t, env.Cluster.Kubeconfig())
	forEachTool(t, func(t *testing.T, name string, start starter) {
		namespace := env.Namespace(t)
		drive, err := devices.Start(devices.Options{Protocol: v1alpha1.ProtocolModbus, Points: []v1alpha1.DataType{v1alpha1.DataTypeInt16}})
		require.NoError(t, err)
		t.Cleanup(drive.Close)
		press, err := opcuatest.New(opcuatest.Options{Address: "127.0.0.1:0", Name: "press"})
		require.NoError(t, err)
		require.NoError(t, press.Start())
		t.Cleanup(press.Stop)
		const module = "---\napiVersion: physical.fieldplane.dev/v1alpha1\nkind: IOModule\nmetadata: {name: %s}\n" +
			"spec: {protocol: %s, %[2]s: {endpoint: %q}}\n"
		manifests := parse(t, namespace,
			fmt.Sprintf(module, "drive", "modbus", drive.Spec().Modbus.Endpoint)+fmt.Sprintf(module, "press", "opcua", press.Endpoint()))
		cluster := allKinds(t, namespace).find("TalosCluster/plant")
		unstructured.RemoveNestedField(cluster.Object, "spec", "configPatches")
		unstructured.RemoveNestedField(cluster.Object, "spec", "upgrade")
		manifests = append(manifests, cluster).writtenFor(name)
		tool := start(t, account(t, namespace), namespace)
		require.NoError(t, tool.sync(manifests, false))

		modules := env.Admin(t).PhysicalV1alpha1().IOModules(namespace)
		harness.GetUntil(t, waitLimit, "drive", modules.Get, func(module *v1alpha1.IOModule) string {
			return testkit.Unless(module.Status.Baseline != nil, "has no baseline")
		})
		require.NoError(t, drive.Replace(1))
		harness.GetUntil(t, waitLimit, "drive", modules.Get, func(module *v1alpha1.IOModule) string {
			replaced := meta.IsStatusConditionTrue(module.Status.Conditions, v1alpha1.ConditionDeviceReplaced)
			return testkit.Unless(replaced, "is not replaced")
		})
		plugin(t, namespace, "device", "accept", "drive", "--yes")
		plugin(t, namespace, "device", "trust", "press", "--yes")
		plugin(t, namespace, "cluster", "pause", "plant")
		env.MustKubectl(t, "", "patch", "iomodule", "drive", "-n", namespace, "--type=merge", "-p", `{"spec":{"description":"by hand"}}`)

		require.NoError(t, tool.sync(manifests.labelled(), false))
		expectInSync(t, tool, manifests.labelled())
		has := func(object string, path ...string) bool {
			_, found, _ := unstructured.NestedFieldNoCopy(stored(t, admin, manifests.find(object)).Object, path...)
			return found
		}
		assert.True(t, has("IOModule/drive", "spec", "allowedIdentities"), "device accept")
		assert.True(t, has("IOModule/press", "spec", "opcua", "trustedThumbprint"), "device trust")
		paused, _, _ := unstructured.NestedBool(stored(t, admin, cluster).Object, "spec", "upgrade", "pauseBeforeNextMachine")
		assert.True(t, paused, "cluster pause")
		assert.Equal(t, name != fluxName, has("IOModule/drive", "spec", "description"), "kubectl patch")
	})
}
