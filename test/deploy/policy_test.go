package deploy

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/pkg/controllers/physical/activeunits"
)

// Req: S-05
func TestNamespacePolicyReadsTheServerConfigMap(t *testing.T) {
	for _, kustomization := range []string{"base", "ha", "local"} {
		t.Run(kustomization, func(t *testing.T) {
			objects := render(t, kustomization)
			binding := find[admissionregistrationv1.ValidatingAdmissionPolicyBinding](t, objects, activeunits.ConfigMapName)
			find[admissionregistrationv1.ValidatingAdmissionPolicy](t, objects, binding.Spec.PolicyName)
			ref := binding.Spec.ParamRef
			require.NotNil(t, ref)
			require.Equal(t, activeunits.ConfigMapName, ref.Name)
			require.Equal(t, namespace, ref.Namespace)
			require.NotNil(t, ref.ParameterNotFoundAction, "without the ConfigMap no namespace could be deleted")
			assert.Equal(t, admissionregistrationv1.AllowAction, *ref.ParameterNotFoundAction)
		})
	}
}

// Req: A-10
func TestPolicyAllowsTheRegistryOfTheChart(t *testing.T) {
	objects, _ := renderChart(t, allValues)
	policy := find[admissionregistrationv1.ValidatingAdmissionPolicy](t, objects, "fieldplane-server-pods")
	assert.Equal(t, admissionregistrationv1.Variable{Name: "registry", Expression: "'registry.example/plant/'"}, policy.Spec.Variables[0])
}

// A new permission of the server needs a rule in the policy, or a line in docs/security.md.
//
// Req: A-10
func TestPolicySeesEveryWriteOfTheServer(t *testing.T) {
	objects := render(t, "base")
	confined := []string{"events", "flowschemas/status"}
	policy := find[admissionregistrationv1.ValidatingAdmissionPolicy](t, objects, "fieldplane-server-objects")
	for _, rule := range policy.Spec.MatchConstraints.ResourceRules {
		confined = append(confined, rule.Resources...)
	}
	writes := func(verb string) bool { return !slices.Contains([]string{"get", "list", "watch"}, verb) }
	for _, rule := range slices.Concat(find[rbacv1.ClusterRole](t, objects, name).Rules, find[rbacv1.Role](t, objects, name).Rules) {
		for _, resource := range rule.Resources {
			parent, _, _ := strings.Cut(resource, "/")
			isConfined := slices.Contains(confined, resource) || slices.Contains(confined, parent+"/*")
			assert.True(t, isConfined || !slices.ContainsFunc(rule.Verbs, writes), resource)
		}
	}
}

// Req: A-13
func TestNoToolPrunesTheStore(t *testing.T) {
	chart, _ := renderChart(t, "storage: {local: {node: cp-1}, annotations: {team: plant}}")
	for installation, test := range map[string]struct {
		objects []runtime.Object
		kept    int
	}{"base": {render(t, "base"), 2}, "ha": {render(t, "ha"), 1}, "local": {render(t, "local"), 1}, "chart": {chart, 2}} {
		policy := find[admissionregistrationv1.ValidatingAdmissionPolicy](t, test.objects, "fieldplane-store")
		kept := 0
		for key, object := range byName(t, test.objects) {
			kind := object.GetObjectKind().GroupVersionKind().Kind
			if kind != "Namespace" && !strings.HasPrefix(kind, "PersistentVolume") {
				continue
			}
			kept++
			metadata := object.(metav1.Object)
			assert.Subset(t, metadata.GetAnnotations(), keepAnnotations(), "%s: %s", installation, key)
			// The files of a local volume stay when it is deleted.
			protected := selects(t, policy.Spec.MatchConstraints.ObjectSelector, metadata.GetLabels())
			assert.Equal(t, kind != "PersistentVolume", protected, "%s: %s", installation, key)
			assert.Less(t, slices.Index(test.objects, object), slices.Index(test.objects, runtime.Object(policy)),
				"kubectl would delete the policy before %s", key)
		}
		assert.Equal(t, test.kept, kept, installation)
	}
}

// keepAnnotations returns the annotations that keep Argo CD, Helm and Flux from deleting an object.
func keepAnnotations() map[string]string {
	return map[string]string{
		"argocd.argoproj.io/sync-options":   "Prune=false,Delete=false",
		"helm.sh/resource-policy":           "keep",
		"kustomize.toolkit.fluxcd.io/prune": "disabled",
	}
}

// The kube-apiserver does not watch the parameters of a policy that was deleted and created again (kubernetes/kubernetes#130887).
//
// Req: I-05, S-05
func TestNoToolPrunesPoliciesWithParameters(t *testing.T) {
	chart, _ := renderChart(t, allValues)
	for _, objects := range [][]runtime.Object{render(t, "base"), render(t, "ha"), render(t, "local"), chart} {
		var names []string
		for _, object := range objects {
			if binding, ok := object.(*admissionregistrationv1.ValidatingAdmissionPolicyBinding); ok && binding.Spec.ParamRef != nil {
				policy := find[admissionregistrationv1.ValidatingAdmissionPolicy](t, objects, binding.Spec.PolicyName)
				assert.Subset(t, policy.Annotations, keepAnnotations())
				assert.Subset(t, binding.Annotations, keepAnnotations())
				names = append(names, policy.Name)
			}
		}
		assert.Equal(t, []string{activeunits.ConfigMapName}, names, "kubectl fieldplane uninstall keeps only this policy")
	}
}
