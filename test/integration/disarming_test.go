package integration

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// disarming is a spec change that would disarm the Unit mixer.
type disarming struct {
	name, kind, object string
	change             func(spec fields)
}

func disarmings() []disarming {
	tag := func(change func(tag fields)) func(fields) {
		return func(spec fields) { change(spec["tags"].([]any)[1].(fields)) }
	}
	return []disarming{
		{"more time to stop", "Unit", "mixer", func(spec fields) { spec["safeWithin"] = "10m0s" }},
		{"loosening unknownHoldAfter", "Unit", "mixer", func(spec fields) { spec["unknownHoldAfter"] = "2m" }},
		{"switching unknownHoldAfter off", "Unit", "mixer", func(spec fields) { spec["unknownHoldAfter"] = "0s" }},
		{"moving the runtime", "Unit", "mixer", func(spec fields) { spec["nodeSelector"] = fields{"zone": "nowhere"} }},
		{"another unitRef", "ControlModule", "drive", func(spec fields) { spec["unitRef"] = fields{"name": "other"} }},
		{"removing a tag", "ControlModule", "drive", func(spec fields) { spec["tags"] = spec["tags"].([]any)[:1] }},
		{"a new tag", "ControlModule", "drive", func(spec fields) {
			added := fields{"name": "volume", "ioModuleRef": fields{"name": "tank"}, "channel": "level"}
			spec["tags"] = append(spec["tags"].([]any), added)
		}},
		{"another module for a tag", "ControlModule", "drive", tag(func(tag fields) { tag["ioModuleRef"] = fields{"name": "other"} })},
		{"another address for a tag", "ControlModule", "drive", tag(func(tag fields) { tag["address"] = "holding:0" })},
		{"another type for a tag", "ControlModule", "drive", tag(func(tag fields) { tag["dataType"] = "float32" })},
		{"another safe value", "ControlModule", "drive", func(spec fields) { spec["tags"].([]any)[0].(fields)["safeValue"] = "100" }},
		{"another Controller", "IOModule", "tank", func(spec fields) { spec["controllerRef"] = fields{"name": "other"} }},
		{"another protocol", "IOModule", "tank", func(spec fields) {
			spec["protocol"] = "modbus"
			spec["modbus"] = fields{"endpoint": "tcp://127.0.0.1:1", "wordOrder": "ABCD"}
		}},
		{"a shorter probe timeout", "IOModule", "tank", func(spec fields) { spec["probe"].(fields)["timeout"] = "50ms" }},
		{"a longer fault time", "IOModule", "tank", func(spec fields) { spec["faultTime"] = "20s" }},
		{"fewer successes asked for", "IOModule", "tank", func(spec fields) { spec["probe"].(fields)["successThreshold"] = int64(1) }},
	}
}

// editor creates a user who may write everything in the namespace except status, and may not override.
func editor(t *testing.T, namespace string) string {
	t.Helper()
	user := "editor." + namespace
	grant(t, namespace, user, rule("*", "units,controlmodules,iomodules,controllers"))
	return user
}

// clientAs returns a dynamic client for a kind in a namespace, with the identity of the user.
func clientAs(t testing.TB, user string, k kind, namespace string) dynamic.ResourceInterface {
	t.Helper()
	config, err := env.Cluster.UserConfig(user)
	require.NoError(t, err)
	client, err := dynamic.NewForConfig(config)
	require.NoError(t, err)
	return client.Resource(k.gvr()).Namespace(namespace)
}

// errUnchanged means that the server accepted a write that changed nothing.
var errUnchanged = errors.New("nothing was changed")

// Each change of P-16a is tried on every path, with and without an unlock, and again while the Unit is at rest.
//
// Req: P-16a, A-05, A-13
//
//test:extended
func TestDisarmingActiveUnitNeedsUnlockOnEveryPath(t *testing.T) {
	t.Parallel()
	for _, d := range disarmings() {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			e := newEquipment(t, false)
			user := editor(t, e.namespace)
			k := kindOf(d.kind)
			client := clientAs(t, user, k, e.namespace)
			e.run(t)
			e.waitForReferences(t)
			attempt := func(write write, dryRun bool) error {
				stored := get(t, k, e.namespace, d.object)
				before := toJSON(stored.Object["spec"])
				spec := stored.DeepCopy().Object["spec"].(fields)
				d.change(spec)
				answer, err := write.do(t, client, stored, fields{"spec": spec}, dryRun)
				after := toJSON(get(t, k, e.namespace, d.object).Object["spec"])
				if err != nil {
					assert.Equal(t, before, after, write.name)
				}
				// Server-side apply keeps list entries that belong to another field manager.
				if err == nil && write.name == "server-side apply" && toJSON(answer.Object["spec"]) == before {
					return errUnchanged
				}
				return err
			}
			revoke := grant(t, e.namespace, user, rule("override", "units/command"))
			for _, write := range writes() {
				for _, dryRun := range []bool{true, false} {
					err := attempt(write, dryRun)
					if errors.Is(err, errUnchanged) {
						continue
					}
					require.True(t, apierrors.IsForbidden(err), "%s, dry run %v: %v", write.name, dryRun, err)
					assert.ErrorContains(t, err, "kubectl fieldplane unlock mixer", "%s, dry run %v", write.name, dryRun)
					assert.ErrorContains(t, err, `Unit "mixer" is `, "%s, dry run %v", write.name, dryRun)
				}
			}
			revoke()
			// Changes that do not disarm the Unit need no unlock.
			_, err := client.Patch(t.Context(), d.object, types.MergePatchType, []byte(`{"metadata":{"labels":{"a":"b"}}}`),
				metav1.PatchOptions{})
			assert.NoError(t, err, "a label")
			env.Unlock(t, e.namespace, "mixer", user)
			for _, write := range writes() {
				if err := attempt(write, true); err != nil {
					assert.ErrorIs(t, err, errUnchanged, "%s with an unlock", write.name)
				}
			}
			end := &v1alpha1.OverrideRequest{Spec: v1alpha1.OverrideRequestSpec{Type: v1alpha1.OverrideUnlock, End: true}}
			_, err = env.Admin(t).PhysicalV1alpha1().Units(e.namespace).Override(t.Context(), "mixer", end, metav1.CreateOptions{})
			require.NoError(t, err)

			// In Idle the change is allowed. In Aborted the runtime still writes safe values.
			_, err = e.command(t, "", v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandAbort})
			require.NoError(t, err)
			e.waitForState(t, v1alpha1.UnitAborted)
			if d.name == "another safe value" {
				err := attempt(writes()[1], true)
				require.True(t, apierrors.IsForbidden(err), "another safe value in Aborted: %v", err)
				assert.ErrorContains(t, err, "needs an unlock", "another safe value in Aborted")
			}
			_, err = e.command(t, "", v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandReset})
			require.NoError(t, err)
			e.waitForState(t, v1alpha1.UnitIdle)
			for _, write := range writes() {
				if err := attempt(write, true); err != nil {
					assert.ErrorIs(t, err, errUnchanged, "%s, at rest", write.name)
				}
			}
			assert.NoError(t, attempt(writes()[1], false), "at rest")
		})
	}
}

// Req: P-16a, A-13
//
//test:extended
func TestDeletingEquipmentOfActiveUnitNeedsUnlock(t *testing.T) {
	t.Parallel()
	for _, d := range []disarming{
		{kind: "Unit", object: "mixer"}, {kind: "ControlModule", object: "drive"}, {kind: "IOModule", object: "tank"},
	} {
		t.Run(d.kind, func(t *testing.T) {
			t.Parallel()
			e := newEquipment(t, false)
			user := editor(t, e.namespace)
			k := kindOf(d.kind)
			client := clientAs(t, user, k, e.namespace)
			e.run(t)
			e.waitForReferences(t)
			foreground := metav1.DeletePropagationForeground
			orphan := metav1.DeletePropagationOrphan
			for name, remove := range map[string]func() error{
				"delete": func() error { return client.Delete(t.Context(), d.object, metav1.DeleteOptions{}) },
				"dry run": func() error {
					return client.Delete(t.Context(), d.object, metav1.DeleteOptions{DryRun: []string{metav1.DryRunAll}})
				},
				"in the foreground": func() error {
					return client.Delete(t.Context(), d.object, metav1.DeleteOptions{PropagationPolicy: &foreground})
				},
				"leaving orphans": func() error {
					return client.Delete(t.Context(), d.object, metav1.DeleteOptions{PropagationPolicy: &orphan})
				},
				"all of them": func() error {
					return client.DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{})
				},
				"at once": func() error { return client.Delete(t.Context(), d.object, *metav1.NewDeleteOptions(0)) },
			} {
				err := remove()
				require.True(t, apierrors.IsForbidden(err), "%s: %v", name, err)
				assert.ErrorContains(t, err, `Unit "mixer" is `, name)
				assert.ErrorContains(t, err, "delete "+d.kind, name)
			}
			object := get(t, k, e.namespace, d.object)
			require.Nil(t, object.GetDeletionTimestamp(), "it is being deleted")
			kubectlFails(t, "", []string{"delete", k.full(), d.object, "-n", e.namespace}, "Forbidden", "needs an unlock")
			env.Unlock(t, e.namespace, "mixer", "")
			output, err := env.Kubectl(t, "", "delete", k.full(), d.object, "-n", e.namespace, "--dry-run=server", "--warnings-as-errors")
			assert.Contains(t, output, `Warning: Unit "mixer" is `, "the administrator gets no warning: %v", err)

			// An object that was deleted while the Unit was at rest must not disappear when its last finalizer is
			// removed later.
			if d.kind != "Unit" {
				_, err := e.command(t, "", v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandAbort})
				require.NoError(t, err)
				e.waitForState(t, v1alpha1.UnitAborted)
				setFinalizers(t, k, e.namespace, d.object, "test.example/hold")
				require.NoError(t, client.Delete(t.Context(), d.object, metav1.DeleteOptions{}), "at rest")
				_, err = e.command(t, "", v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandReset})
				require.NoError(t, err)
				e.waitForState(t, v1alpha1.UnitIdle)
				e.run(t)
				_, err = client.Patch(t.Context(), d.object, types.MergePatchType, []byte(`{"metadata":{"finalizers":[]}}`),
					metav1.PatchOptions{})
				assert.True(t, apierrors.IsForbidden(err), "the last finalizer: %v", err)
			}
			env.Unlock(t, e.namespace, "mixer", user)
			if d.kind == "Unit" {
				assert.NoError(t, client.Delete(t.Context(), d.object, metav1.DeleteOptions{}), "with an unlock")
			} else if _, err := client.Patch(t.Context(), d.object, types.MergePatchType, []byte(`{"metadata":{"finalizers":[]}}`),
				metav1.PatchOptions{}); err != nil {
				t.Errorf("the last finalizer, with an unlock: %v", err)
			}
			_, err = objects(t, k, e.namespace).Get(t.Context(), d.object, metav1.GetOptions{})
			assert.True(t, apierrors.IsNotFound(err), "it is still there: %v", err)
		})
	}
}

// Req: S-05, A-13
func TestGarbageCollectorDeletesRunningUnitWithItsParts(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, false)
	configMaps := env.Host().CoreV1().ConfigMaps(e.namespace)
	owner, err := configMaps.Create(t.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "owner"}}, metav1.CreateOptions{})
	require.NoError(t, err)
	owned := []metav1.OwnerReference{{APIVersion: "v1", Kind: "ConfigMap", Name: owner.Name, UID: owner.UID}}
	patch := []byte(toJSON(fields{"metadata": fields{"ownerReferences": owned}}))
	_, err = clientAs(t, editor(t, e.namespace), kindOf("Unit"), e.namespace).Patch(t.Context(), "mixer", types.MergePatchType, patch,
		metav1.PatchOptions{})
	require.ErrorContains(t, err, `needs the verb "override"`)
	parts := map[string]string{"Unit": "mixer", "ControlModule": "drive"}
	for kind, name := range parts {
		_, err = objects(t, kindOf(kind), e.namespace).Patch(t.Context(), name, types.MergePatchType, patch, metav1.PatchOptions{})
		require.NoError(t, err)
	}
	e.run(t)
	require.NoError(t, configMaps.Delete(t.Context(), owner.Name, metav1.DeleteOptions{}))
	for kind, name := range parts {
		harness.Within(2*time.Minute).Until(t, func() string {
			if _, err := objects(t, kindOf(kind), e.namespace).Get(t.Context(), name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
				return "the " + kind + " is not collected: " + errorText(err)
			}
			return ""
		})
	}
}

// Req: P-16a, A-04
func TestTerminatingNamespaceDeletesItsRunningUnit(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, false)
	e.run(t)
	deleteNamespace(t, e.namespace)
	waitNamespaceDeleted(t, e.namespace)
}

// Req: P-16a. A manifest in Git that names what is stored is applied again and again, whatever the Unit does.
func TestReapplyingUnchangedManifestsNeedsNoUnlock(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, false)
	user := editor(t, e.namespace)
	e.run(t)
	for kind, name := range map[string]string{"Unit": "mixer", "ControlModule": "drive", "IOModule": "tank"} {
		k := kindOf(kind)
		stored := get(t, k, e.namespace, name)
		bare := &unstructured.Unstructured{
			Object: fields{
				"apiVersion": stored.GetAPIVersion(),
				"kind":       kind,
				"metadata":   fields{"name": name, "namespace": e.namespace},
				"spec":       stored.Object["spec"],
			},
		}
		for _, args := range [][]string{{"apply", "-f", "-"}, {"apply", "--server-side", "--force-conflicts", "-f", "-"}} {
			output, err := env.Kubectl(t, toJSON(bare.Object), append(args, "--as="+user)...)
			assert.NoError(t, err, "%s %s: %s", args, kind, output)
		}
	}
	assert.Equal(t, v1alpha1.UnitRunning, e.unit(t).Status.State)
}
