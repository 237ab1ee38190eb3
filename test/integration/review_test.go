package integration

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

const manifestPatch = "cluster: {inlineManifests: [{name: admin, contents: 'kind: ClusterRoleBinding'}]}"

// Req: I-13
func TestEditorCannotAddPatchesOnAnyPath(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	m.grant(t, "get,create,update,patch", "talosmachines,talosclusters")
	patches := []any{fields{"inline": manifestPatch}}
	for k, name := range map[string]string{"TalosCluster": "cluster", "TalosMachine": m.pending(t).Name} {
		kind := kindOf(k)
		refused := func(input string, args ...string) {
			t.Helper()
			kubectlFails(t, input, append(args, "-n", m.namespace, "--as="+m.user), `verb "approve"`, "spec.configPatches")
		}
		changed := toJSON(kind.object(m.namespace, name, fields{"configPatches": patches}).Object)
		refused(changed, "apply", "-f", "-")
		refused(changed, "apply", "--server-side", "--force-conflicts", "-f", "-")
		refused(toJSON(kind.object(m.namespace, kind.name(77), fields{"configPatches": patches}).Object), "create", "-f", "-")
		for _, how := range []string{"merge", "strategic"} {
			refused("", "patch", kind.full(), name, "--type="+how, "-p", toJSON(fields{"spec": fields{"configPatches": patches}}))
		}
		refused("", "patch", kind.full(), name, "--type=json", "-p",
			toJSON([]any{fields{"op": "add", "path": "/spec/configPatches", "value": patches}}))
	}
}

// Req: I-13, T-13
func TestEditorCannotSteerTheApplyOfApprovers(t *testing.T) {
	t.Parallel()
	for _, how := range [][]string{{"apply"}, {"apply", "--server-side"}} {
		t.Run(strings.Join(how, " "), func(t *testing.T) {
			t.Parallel()
			m := newMachines(t)
			m.grant(t, "get,patch", "talosmachines")
			name := m.kind.name(1)
			manifest := func(install fields) string {
				return toJSON(m.kind.object(m.namespace, name, fields{"approved": true, "install": install}).Object)
			}
			apply := slices.Concat(how, []string{"-f", "-"})
			asEditor := func(input string, args ...string) {
				t.Helper()
				env.MustKubectl(t, input, slices.Concat(args, []string{"-n", m.namespace, "--as=" + m.user})...)
			}
			plain := manifest(fields{"disk": "/dev/sda"})
			wiping := manifest(fields{"disk": "/dev/sda", "wipe": true})

			env.MustKubectl(t, wiping, apply...)
			require.NoError(t, m.patch(t, name, `{"metadata":{"managedFields":[{}],"annotations":null}}`))
			asEditor(wiping, "apply", "--server-side", "--field-manager=editor", "-f", "-")
			env.MustKubectl(t, plain, apply...)
			assert.False(t, m.read(t, name).Spec.Install.Wipe, "the editor has kept a field that the approver removed")

			wipe := []byte(`{"spec":{"install":{"wipe":true}}}`)
			_, err := m.admin.Patch(t.Context(), name, types.MergePatchType, wipe, metav1.PatchOptions{})
			require.NoError(t, err)
			asEditor(wiping, apply...)
			if slices.Contains(how, "--server-side") {
				// spec.install is atomic, and the patch has taken all of it.
				kubectlFails(t, plain, apply, "conflict", ".spec.install")
			} else {
				env.MustKubectl(t, plain, apply...)
			}
			assert.True(t, m.read(t, name).Spec.Install.Wipe, "the editor has made the approver remove a field")
		})
	}
}

// Req: I-13, T-13, T-15
func TestApprovalIsBoundToItsReview(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	clusters := env.Admin(t).TalosV1alpha1().TalosClusters(m.namespace)
	data, err := secretsOfACluster()
	require.NoError(t, err)
	name := "review-" + m.namespace
	create(t, kindOf("TalosCluster"), kindOf("TalosCluster").object(m.namespace, "line", fields{
		"secretsRef": fields{"name": name},
		"configPatches": []any{
			fields{"inline": manifestPatch, "role": "worker"},
			fields{"secretRef": fields{"name": name, "key": "patch"}},
		},
	}))
	secrets := env.Host().CoreV1().Secrets(installation.Namespace)
	secret, err := secrets.Create(t.Context(), &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{bundle.ClusterLabel: m.namespace + ".line"}},
		Data:       map[string][]byte{bundle.Key: data, "patch": []byte("machine: {env: {A: hunter2}}")},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = secrets.Delete(context.Background(), name, metav1.DeleteOptions{}) })
	machine := create(t, m.kind, m.kind.object(m.namespace, m.kind.name(1), fields{"clusterRef": fields{"name": "line"}})).GetName()

	requestReview := func() *v1alpha1.TalosMachine {
		t.Helper()
		options := metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}}
		reviewed, err := m.admin.Patch(t.Context(), machine, types.MergePatchType, []byte(approval), options, "approval")
		require.NoError(t, err)
		return reviewed
	}
	approve := func(review *v1alpha1.MachineReview) error {
		bound := strings.Replace(approval, "{", `{"status":{"review":{"hash":"`+review.Hash+`"}},`, 1)
		_, err := m.admin.Patch(t.Context(), machine, types.MergePatchType, []byte(bound), metav1.PatchOptions{}, "approval")
		return err
	}
	review := requestReview().Status.Review
	require.Len(t, review.Patches, 2)
	assert.Contains(t, review.Patches[0].Settings, v1alpha1.ReviewedSetting{
		Path: "cluster.inlineManifests[0].contents", Value: "kind: ClusterRoleBinding", Mark: v1alpha1.MarkManifest,
	})
	assert.Equal(t,
		[]v1alpha1.ReviewedSetting{{Path: "machine.env.A", Value: "***", Mark: v1alpha1.MarkAccess}}, review.Patches[1].Settings)
	parsed, err := render.ParseBundle(data)
	require.NoError(t, err)
	for _, material := range append(render.BundleMaterial(parsed), "hunter2") {
		assert.NotContains(t, toJSON(review), material)
	}

	for what, change := range map[string]func() error{
		"cluster": func() error {
			patch := []byte(`{"spec":{"controlPlaneEndpoint":"https://192.0.2.66"}}`)
			_, err := clusters.Patch(t.Context(), "line", types.MergePatchType, patch, metav1.PatchOptions{})
			return err
		},
		"machine": func() error {
			patch := []byte(`{"spec":{"nodeLabels":{"a":"b"}}}`)
			_, err := m.admin.Patch(t.Context(), machine, types.MergePatchType, patch, metav1.PatchOptions{})
			return err
		},
		"Secret": func() error {
			secret.Data["patch"] = []byte("machine: {env: {A: hunter3}}")
			_, err := secrets.Update(t.Context(), secret, metav1.UpdateOptions{})
			return err
		},
	} {
		review = requestReview().Status.Review
		require.NoError(t, change(), what)
		assert.ErrorContains(t, approve(review), "status.review.hash is out of date", what)
	}
	outdated := requestReview()
	outdated.Status.Review = review
	_, err = m.admin.UpdateApproval(t.Context(), machine, outdated, metav1.UpdateOptions{})
	assert.True(t, apierrors.IsConflict(err), err)
	assert.False(t, isApproved(m.read(t, machine)))

	args := []string{"machine", "approve", machine, "--role", "worker", "--install-disk", "/dev/sda", "--yes"}
	output, err := env.Plugin(t.Context(), m.namespace, append(args, "--dry-run")...).CombinedOutput()
	require.NoError(t, err, "%s", output)
	assert.Contains(t, string(output), "[Manifest] cluster.inlineManifests[0].contents: kind: ClusterRoleBinding")
	output, err = env.Plugin(t.Context(), m.namespace, args...).CombinedOutput()
	require.NoError(t, err, "%s", output)
	assert.True(t, isApproved(m.read(t, machine)))
	assert.NoError(t, approve(requestReview().Status.Review))
	assert.Nil(t, m.read(t, machine).Status.Review, "a review is stored")
}
