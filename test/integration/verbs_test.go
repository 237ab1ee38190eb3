package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: A-01
//
//test:extended
func TestKubectlVerbsWorkOnEveryKind(t *testing.T) {
	t.Parallel()
	forEveryKind(t, checkKubectlVerbs)
}

// Req: A-01
func TestKubectlVerbsWorkOnTalosMachines(t *testing.T) {
	t.Parallel()
	checkKubectlVerbs(t, kindOf("TalosMachine"), env.Namespace(t))
}

func checkKubectlVerbs(t *testing.T, k kind, namespace string) {
	kubectl := func(input string, args ...string) string {
		t.Helper()
		return env.MustKubectl(t, input, append(args, "-n", namespace)...)
	}
	one := k.name(1)
	two := k.name(2)
	manifest := toJSON(k.object(namespace, one).Object)
	value := func(name string) string {
		t.Helper()
		return kubectl("", "get", k.full(), name, "-o", "jsonpath="+k.jsonPath())
	}
	becomes := func(name string, want any) {
		t.Helper()
		assert.Equal(t, fmt.Sprint(want), value(name), name)
	}

	kubectl(manifest, "create", "-f", "-")
	kubectlFails(t, manifest, []string{"create", "-f", "-"}, "AlreadyExists")

	// get and list, with each name of the kind.
	for _, name := range []string{k.kind, k.shortName} {
		have := kubectl("", "get", name, one, "-o", "name")
		assert.Equal(t, strings.ToLower(k.kind)+"."+k.gv.Group+"/"+one+"\n", have, "get %s %s", name, one)
	}
	assert.Equal(t, 1, strings.Count(kubectl("", "get", k.full(), "-o", "name"), "\n"))
	kubectlFails(t, "", []string{"get", k.full(), two, "-n", namespace}, "NotFound")

	// watch, and each way to change an object.
	lines := startKubectl(t, "get", k.full(), "-n", namespace, "--watch", "--output-watch-events", "-o",
		"jsonpath={.type}/{.object.metadata.name}"+
			strings.Replace(k.jsonPath(), "{", "/{.object", 1)+"{\"\\n\"}")
	awaitLine(t, lines, fmt.Sprintf("ADDED/%s/%v", one, k.first))

	kubectl("", "patch", k.full(), one, "--type=merge", "-p", k.patch(k.second))
	awaitLine(t, lines, fmt.Sprintf("MODIFIED/%s/%v", one, k.second))
	kubectl("", "patch", k.full(), one, "--type=json", "-p", toJSON([]fields{
		{"op": "test", "path": "/" + strings.Join(k.path, "/"), "value": k.second},
		{"op": "replace", "path": "/" + strings.Join(k.path, "/"), "value": k.first},
	}))
	becomes(one, k.first)
	kubectl("", "patch", k.full(), one, "--type=strategic", "-p", k.patch(k.second))
	becomes(one, k.second)

	output, err := edit(t, fmt.Sprintf("s/%[1]s:.*%[2]v/%[1]s:\\ %[3]v/", k.path[len(k.path)-1], k.second, k.first), "edit", k.full(),
		one, "-n", namespace)
	assert.NoError(t, err, "edit: %s", output)
	becomes(one, k.first)

	kubectlRetryOnConflict(t, toJSON(k.changed(namespace, one).Object), "replace", "-f", "-", "-n", namespace)
	becomes(one, k.second)

	// Client-side apply adopts the created object, changes it, and reports when nothing changes.
	kubectl(manifest, "apply", "-f", "-")
	becomes(one, k.first)
	assert.Contains(t, kubectl(manifest, "apply", "-f", "-"), "unchanged", "applied again")

	// wait, describe, auth can-i.
	if k.status != nil {
		patch := []string{"patch", k.full(), one, "--subresource=status", "--type=merge", "-p", toJSON(fields{"status": k.status})}
		if k.serverWritesStatus {
			kubectlFails(t, "", append(patch, "-n", namespace), "Forbidden", "written only by the server's controllers")
			patch = append(patch, "--as="+env.ServerConfig().Impersonate.UserName,
				"--as-group="+env.ServerConfig().Impersonate.Groups[0])
		}
		kubectl("", patch...)
	}
	kubectl("", "wait", k.full()+"/"+one, "--for=jsonpath="+k.reached, "--timeout=20s")
	if k.condition != "" {
		kubectl("", "wait", k.full()+"/"+one, "--for=condition="+k.condition, "--timeout=20s")
	}
	have := kubectl("", "describe", k.full(), one)
	assert.Contains(t, have, "Kind:         "+k.kind, "describe says")
	assert.Contains(t, have, "Status:", "describe says")
	assert.Equal(t, "yes\n", kubectl("", "auth", "can-i", "deletecollection", k.full()), "can-i deletecollection")
	kubectlFails(t, "", []string{"auth", "can-i", "list", k.full(), "-n", namespace, "--as=stranger"}, "no")
	kubectlFails(t, "", []string{"get", k.full(), "-n", namespace, "--as=stranger"}, "Forbidden", "stranger")

	// delete one object, then all others.
	kubectl("", "delete", k.full(), one)
	awaitLine(t, lines, "DELETED/"+one)
	for n := 1; n <= 3; n++ {
		create(t, k, k.object(namespace, k.name(n)))
	}
	setFinalizers(t, k, namespace, one, "test.example/hold")
	kubectl("", "delete", k.full(), "--all", "--wait=false")
	kubectlFails(t, "", []string{"wait", k.full() + "/" + one, "--for=delete", "-n", namespace, "--timeout=300ms"})
	setFinalizers(t, k, namespace, one)
	kubectl("", "wait", k.full()+"/"+one, "--for=delete", "--timeout=20s")
	assert.Empty(t, kubectl("", "get", k.full(), "-o", "name"))
}

// setFinalizers replaces all finalizers of an object.
func setFinalizers(t testing.TB, k kind, namespace, name string, finalizers ...string) {
	t.Helper()
	patch := []byte(nested(append([]string{}, finalizers...), "metadata", "finalizers"))
	_, err := objects(t, k, namespace).Patch(t.Context(), name, types.MergePatchType, patch, metav1.PatchOptions{})
	require.NoError(t, err)
}

// Req
func TestExplainDescribesEveryKind(t *testing.T) {
	t.Parallel()
	for _, k := range kinds() {
		t.Run(k.kind, func(t *testing.T) {
			t.Parallel()
			output := env.MustKubectl(t, "", "explain", k.full(), "--recursive")
			for _, want := range append([]string{
				"GROUP:      " + k.gv.Group, "KIND:       " + k.kind, "conditions\t<[]Condition>", "metadata\t<ObjectMeta>",
			}, k.path[:2]...) {
				assert.Contains(t, output, want)
			}
			// Every field needs a description.
			leaf := env.MustKubectl(t, "", "explain", k.resource+"."+strings.Join(k.path[:2], "."))
			_, description, found := strings.Cut(leaf, "DESCRIPTION:")
			require.True(t, found)
			assert.NotContains(t, description, "<empty>")
		})
	}
}

// Req
//
//test:extended
func TestServerSideApplyTracksFieldOwners(t *testing.T) {
	t.Parallel()
	forEveryKind(t, func(t *testing.T, k kind, namespace string) {
		name := k.name(1)
		apply := func(manager string, object *unstructured.Unstructured, args ...string) (string, error) {
			return env.Kubectl(t, toJSON(object.Object),
				append([]string{"apply", "--server-side", "--field-manager=" + manager, "-f", "-"}, args...)...)
		}
		must := func(output string, err error) {
			t.Helper()
			require.NoError(t, err, output)
		}
		first := k.object(namespace, name)
		first.SetLabels(map[string]string{"first": "yes"})
		must(apply("one", first))
		unchangedBy(t, k, namespace, name, func() { must(apply("one", first)) })

		second := k.changed(namespace, name)
		output, err := apply("two", second)
		assert.Error(t, err, "applied by a second manager")
		assert.Contains(t, output, `conflict with "one"`, "applied by a second manager")
		assert.Contains(t, output, strings.Join(k.path, "."), "applied by a second manager")
		assert.Equal(t, k.first, valueAt(get(t, k, namespace, name), k.path...))
		must(apply("two", second, "--force-conflicts"))
		assert.Equal(t, k.second, valueAt(get(t, k, namespace, name), k.path...))
		output, err = apply("one", first)
		assert.Error(t, err, "applied by the manager that lost")
		assert.Contains(t, output, `conflict with "two"`, "applied by the manager that lost")

		// Fields that their only manager omits are removed.
		second.SetLabels(nil)
		must(apply("one", second))
		assert.Empty(t, get(t, k, namespace, name).GetLabels()["first"], "a label that its manager left out is still there")
	})
}

// unchangedBy checks that calling do keeps the object's resourceVersion. It tries again if a controller writes the
// status in between.
func unchangedBy(t testing.TB, k kind, namespace, name string, do func()) {
	t.Helper()
	harness.Within(stepLimit).Until(t, func() string {
		before := get(t, k, namespace, name)
		do()
		after := get(t, k, namespace, name)
		require.Equal(t, toJSON(after.Object["spec"]), toJSON(before.Object["spec"]), "the spec has changed")
		unchanged := before.GetResourceVersion() == after.GetResourceVersion()
		return testkit.Unless(unchanged, "%s %s gets a new resourceVersion every time", k.kind, name)
	})
}

// Req
//
//test:extended
func TestDryRunStoresNothing(t *testing.T) {
	t.Parallel()
	forEveryKind(t, func(t *testing.T, k kind, namespace string) {
		dryRun := func(input string, args ...string) *unstructured.Unstructured {
			t.Helper()
			output := kubectlRetryOnConflict(t, input, append(args, "-n", namespace, "--dry-run=server", "-o", "json")...)
			object := &unstructured.Unstructured{}
			// kubectl prints warnings before the object.
			require.NoError(t, object.UnmarshalJSON([]byte(output[max(0, strings.Index(output, "{")):])), "kubectl %v: %s", args, output)
			return object
		}
		one := k.name(1)
		two := k.name(2)
		manifest := toJSON(k.object(namespace, two).Object)
		change := toJSON(k.changed(namespace, one).Object)
		bad := k.object(namespace, two)
		if k.kind != "TalosMachine" {
			bad = merged(t, bad, k.invalid)
		} else {
			bad = merged(t, bad, `{"spec":{"approved":true}}`)
		}
		create(t, k, k.object(namespace, one))

		for _, tc := range []struct {
			name string
			args []string
		}{
			{"create", []string{"create", "-f", "-"}},
			{"apply", []string{"apply", "-f", "-"}},
			{"server-side apply", []string{"apply", "--server-side", "-f", "-"}},
		} {
			preview := dryRun(manifest, tc.args...)
			assert.NotEmpty(t, preview.GetUID(), tc.name)
			if k.defaulted != nil {
				assert.Equal(t, k.filledIn, valueAt(preview, k.defaulted...), tc.name)
			}
			output, err := env.Kubectl(t, toJSON(bad.Object), append(tc.args, "--dry-run=server")...)
			assert.Error(t, err, "%s of a bad object is admitted: %s", tc.name, output)
		}
		assert.Equal(t, 1, strings.Count(env.MustKubectl(t, "", "get", k.full(), "-n", namespace, "-o", "name"), "\n"))

		unchangedBy(t, k, namespace, one, func() {
			for _, tc := range []struct {
				name  string
				input string
				args  []string
			}{
				{"apply", change, []string{"apply", "-f", "-"}},
				{"server-side apply", change, []string{"apply", "--server-side", "--force-conflicts", "-f", "-"}},
				{"merge patch", "", []string{"patch", k.full(), one, "--type=merge", "-p", k.patch(k.second)}},
				{"replace", change, []string{"replace", "-f", "-"}},
			} {
				assert.Equal(t, k.second, valueAt(dryRun(tc.input, tc.args...), k.path...), tc.name)
			}
			env.MustKubectl(t, "", "delete", k.full(), one, "-n", namespace, "--dry-run=server")
			env.MustKubectl(t, "", "delete", k.full(), "--all", "-n", namespace, "--dry-run=server")
		})
		kubectlFails(t, "", []string{"patch", k.full(), one, "-n", namespace, "--type=merge", "-p", k.invalid, "--dry-run=server"},
			k.refusal)
		err := objects(t, k, namespace).DeleteCollection(t.Context(), metav1.DeleteOptions{DryRun: []string{metav1.DryRunAll}},
			metav1.ListOptions{})
		assert.NoError(t, err, "deletecollection")
		get(t, k, namespace, one)
	})
}

// merged returns a copy of the object with a merge patch applied to the top level of its spec.
func merged(t testing.TB, object *unstructured.Unstructured, patch string) *unstructured.Unstructured {
	t.Helper()
	change := &unstructured.Unstructured{}
	require.NoError(t, change.UnmarshalJSON([]byte(strings.Replace(patch, "{", `{"apiVersion":"v1","kind":"Patch",`, 1))))
	object = object.DeepCopy()
	spec := object.Object["spec"].(fields)
	for member, value := range change.Object["spec"].(fields) {
		if value == nil {
			delete(spec, member)
		} else {
			spec[member] = value
		}
	}
	return object
}

// Req: A-01, T-13
func TestWriteToOldVersionConflicts(t *testing.T) {
	t.Parallel()
	forEveryKind(t, func(t *testing.T, k kind, namespace string) {
		name := k.name(1)
		old := create(t, k, k.object(namespace, name))
		client := objects(t, k, namespace)
		_, err := client.Patch(t.Context(), name, types.MergePatchType, []byte(k.patch(k.second)), metav1.PatchOptions{})
		require.NoError(t, err)
		kubectlFails(t, toJSON(old.Object), []string{"replace", "-f", "-"}, "Conflict", "the object has been modified")
		for _, patch := range []struct {
			kind types.PatchType
			body string
		}{
			{types.MergePatchType, `{"metadata":{"resourceVersion":"` + old.GetResourceVersion() + `","labels":{"a":"b"}}}`},
			{types.StrategicMergePatchType, `{"metadata":{"resourceVersion":"` + old.GetResourceVersion() + `","labels":{"a":"b"}}}`},
			{
				types.JSONPatchType,
				`[{"op":"replace","path":"/metadata/resourceVersion","value":"` + old.GetResourceVersion() +
					`"},{"op":"add","path":"/metadata/labels","value":{"a":"b"}}]`,
			},
		} {
			_, err := client.Patch(t.Context(), name, patch.kind, []byte(patch.body), metav1.PatchOptions{})
			assert.True(t, apierrors.IsConflict(err), "%s: %v", patch.kind, err)
		}
		unseen := get(t, k, namespace, name)
		unseen.SetResourceVersion("")
		_, err = client.Update(t.Context(), unseen, metav1.UpdateOptions{})
		require.True(t, apierrors.IsInvalid(err), "an update without a resourceVersion: %v", err)
		assert.ErrorContains(t, err, "metadata.resourceVersion", "an update without a resourceVersion")
		version := old.GetResourceVersion()
		err = client.Delete(t.Context(), name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{ResourceVersion: &version}})
		assert.True(t, apierrors.IsConflict(err), "a delete of an old version: %v", err)
	})
}

// Req: A-01
func TestStrictValidationRefusesUnknownAndDuplicateFields(t *testing.T) {
	t.Parallel()
	forEveryKind(t, func(t *testing.T, k kind, namespace string) {
		client := rest(t, k)
		unknown := merged(t, k.object(namespace, k.name(1)), `{"spec":{"nonsense":"x"}}`)
		kubectlFails(t, toJSON(unknown.Object), []string{"create", "--validate=strict", "-f", "-"}, "unknown field", "nonsense")

		member := k.path[1]
		value := toJSON(k.object("", k.name(1)).Object["spec"].(fields)[k.path[1]])
		double := strings.Replace(toJSON(k.object(namespace, k.name(1)).Object), `"`+member+`":`, `"`+member+`":`+value+`,"`+member+`":`, 1)
		for _, tc := range []struct{ name, validation, refusal string }{
			{"strict", "Strict", fmt.Sprintf(`duplicate field "spec.%s"`, member)},
			{"warn", "Warn", ""},
			{"ignore", "Ignore", ""},
		} {
			result := client.Post().AbsPath(k.url(namespace)).Param("fieldValidation", tc.validation).Param("dryRun", "All").
				SetHeader("Content-Type", "application/json").Body([]byte(double)).Do(t.Context())
			err := result.Error()
			if tc.refusal == "" {
				assert.NoError(t, err, "duplicate field, %s", tc.name)
			}
			assert.False(t, tc.refusal != "" && (!apierrors.IsBadRequest(err) || !strings.Contains(err.Error(), tc.refusal)),
				"duplicate field, %s: %v", tc.name, err)
			warned := strings.Contains(fmt.Sprint(result.Warnings()), "duplicate field")
			assert.Equal(t, tc.validation == "Warn", warned, "duplicate field, %s", tc.name)
		}

		create(t, k, k.object(namespace, k.name(1)))
		_, err := objects(t, k, namespace).Patch(t.Context(), k.name(1), types.MergePatchType, []byte(`{"spec":{"nonsense":"x"}}`),
			metav1.PatchOptions{FieldValidation: metav1.FieldValidationStrict})
		assert.False(t, !apierrors.IsInvalid(err) && !apierrors.IsBadRequest(err), "patch with an unknown field: %v", err)
		assert.ErrorContains(t, err, `unknown field "spec.nonsense"`, "patch with an unknown field")
	})
}

// Req: A-01
func TestListsArePaginated(t *testing.T) {
	t.Parallel()
	forEveryKind(t, func(t *testing.T, k kind, namespace string) {
		for n := 1; n <= 5; n++ {
			create(t, k, k.object(namespace, k.name(n)))
		}
		output := env.MustKubectl(t, "", "get", k.full(), "-n", namespace, "--chunk-size=2", "-o", "name")
		assert.Equal(t, 5, strings.Count(output, "\n"), "in chunks of two")
		client := objects(t, k, namespace)
		seen := map[string]bool{}
		options := metav1.ListOptions{Limit: 2}
		for _, want := range []struct {
			items, remaining int64
			more             bool
		}{{2, 3, true}, {2, 1, true}, {1, 0, false}} {
			list, err := client.List(t.Context(), options)
			require.NoError(t, err)
			remaining := int64(0)
			if list.GetRemainingItemCount() != nil {
				remaining = *list.GetRemainingItemCount()
			}
			assert.Equal(t, want.items, int64(len(list.Items)))
			assert.Equal(t, want.remaining, remaining)
			assert.Equal(t, want.more, list.GetContinue() != "")
			for _, item := range list.Items {
				assert.False(t, seen[item.GetName()])
				seen[item.GetName()] = true
			}
			options.Continue = list.GetContinue()
		}
		options.Continue = "nonsense"
		_, err := client.List(t.Context(), options)
		assert.True(t, apierrors.IsBadRequest(err), "an invalid continue token: %v", err)
	})
}

// Req: A-01
func TestWatchFromOldVersionMissesNothing(t *testing.T) {
	t.Parallel()
	forEveryKind(t, func(t *testing.T, k kind, namespace string) {
		client := objects(t, k, namespace)
		before, err := client.List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		name := k.name(1)
		create(t, k, k.object(namespace, name))
		_, err = client.Patch(t.Context(), name, types.MergePatchType, []byte(k.patch(k.second)), metav1.PatchOptions{})
		require.NoError(t, err)
		require.NoError(t, client.Delete(t.Context(), name, metav1.DeleteOptions{}))
		seconds := int64(10)
		watch, err := client.Watch(t.Context(), metav1.ListOptions{ResourceVersion: before.GetResourceVersion(), TimeoutSeconds: &seconds})
		require.NoError(t, err)
		defer watch.Stop()
		var have []string
		for event := range watch.ResultChan() {
			object := event.Object.(*unstructured.Unstructured)
			line := fmt.Sprintf("%s %v", event.Type, valueAt(object, k.path...))
			// Ignore status updates by controllers.
			if len(have) == 0 || have[len(have)-1] != line {
				have = append(have, line)
			}
			if event.Type == "DELETED" {
				break
			}
		}
		want := fmt.Sprintf("[ADDED %[1]v MODIFIED %[2]v DELETED %[2]v]", k.first, k.second)
		modified := fmt.Sprintf("[ADDED %[1]v MODIFIED %[1]v MODIFIED %[2]v DELETED %[2]v]", k.first, k.second)
		if fmt.Sprint(have) != want && fmt.Sprint(have) != modified {
			t.Errorf("the watch shows %v, not %s", have, want)
		}
	})
}

// Req
func TestDiscoveryListsVerbsAndSubresources(t *testing.T) {
	t.Parallel()
	host := env.Host().Discovery()
	// Clients that request everything get the aggregated format. Clients that request one version get the older format.
	// Both must agree.
	_, aggregated, err := host.ServerGroupsAndResources()
	require.NoError(t, err)
	together := map[string]string{}
	for _, list := range aggregated {
		for _, resource := range list.APIResources {
			together[list.GroupVersion+"/"+resource.Name] = toJSON([]any{
				resource.Verbs, resource.ShortNames, resource.Categories, resource.Kind, resource.Namespaced,
			})
		}
	}
	for _, k := range kinds() {
		list, err := host.ServerResourcesForGroupVersion(k.gv.String())
		require.NoError(t, err)
		verbs := map[string]string{}
		for _, resource := range list.APIResources {
			verbs[resource.Name] = fmt.Sprint(resource.Verbs)
			alone := toJSON([]any{resource.Verbs, resource.ShortNames, resource.Categories, resource.Kind, resource.Namespaced})
			have := together[k.gv.String()+"/"+resource.Name]
			assert.Equal(t, alone, have, "%s is %s in the aggregated discovery, and %s in the other", resource.Name, have, alone)
			if resource.Name == k.resource {
				assert.Equal(t, k.kind, resource.Kind)
				assert.Equal(t, strings.ToLower(k.kind), resource.SingularName, k.kind)
				assert.Equal(t, "["+k.shortName+"]", fmt.Sprint(resource.ShortNames), k.kind)
				assert.Equal(t, "[fieldplane]", fmt.Sprint(resource.Categories), k.kind)
				assert.True(t, resource.Namespaced, k.kind)
				assert.NotEmpty(t, resource.StorageVersionHash, k.kind)
			}
		}
		want := map[string]string{
			k.resource:             "[create delete deletecollection get list patch update watch]",
			k.resource + "/status": "[get patch update]",
		}
		switch k.kind {
		case "TalosMachine":
			want[k.resource+"/approval"] = "[get patch update]"
			want[k.resource+"/endpoint"] = "[get patch update]"
			want[k.resource+"/config"] = "[get]"
			for _, request := range []string{"reboot", "consent", "reset", "replace"} {
				want[k.resource+"/"+request] = "[create]"
			}
		case "TalosCluster":
			want[k.resource+"/discover"] = "[create]"
			want[k.resource+"/backup"] = "[create]"
			want[k.resource+"/upgradeplan"] = "[create]"
			want[k.resource+"/kubeconfig"] = "[create]"
			want[k.resource+"/talosconfig"] = "[create]"
		case "IOModule":
			want[k.resource+"/channels"] = "[get]"
			want[k.resource+"/override"] = "[create]"
		case "Unit":
			want[k.resource+"/command"] = "[create]"
			want[k.resource+"/override"] = "[create]"
			want[k.resource+"/tags"] = "[get update watch]"
		}
		for name, verbsWanted := range want {
			assert.Equal(t, verbsWanted, verbs[name], name)
		}
		for name := range verbs {
			if _, known := want[name]; strings.HasPrefix(name, k.resource+"/") && !known {
				t.Errorf("%s is served and no test knows it", name)
			}
		}
	}
}

// Req: A-01
func TestClusterAndMachineCanBeAppliedTogether(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	dir := t.TempDir()
	cluster := kindOf("TalosCluster")
	machine := kindOf("TalosMachine")
	declared := cluster.object(namespace, "cluster", fields{"discovery": fields{"addresses": []any{"192.0.2.7"}}})
	inside := machine.object(namespace, machine.name(1), fields{"endpoint": "192.0.2.7"})
	for name, object := range map[string]*unstructured.Unstructured{"1-cluster.json": declared, "2-machine.json": inside} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(toJSON(object.Object)), 0o600))
	}
	// The user may not update talosmachines/endpoint, so the admission plugin must already know the new cluster.
	grant(t, namespace, "gitops", rule("*", "talosclusters,talosmachines"))
	env.MustKubectl(t, "", "apply", "-f", dir, "--as=gitops")
	harness.Within(20*time.Second).Until(t, func() string {
		return strings.TrimPrefix(env.MustKubectl(t, "", "diff", "-f", dir), "")
	})
}
