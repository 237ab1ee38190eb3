package integration

import (
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	admissionv1 "k8s.io/api/admission/v1"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// policyTimeout is the time in which a new policy must take effect.
const policyTimeout = 20 * time.Second

// namespaceSelector selects one namespace.
func namespaceSelector(namespace string) *metav1.LabelSelector {
	return &metav1.LabelSelector{MatchLabels: map[string]string{"kubernetes.io/metadata.name": namespace}}
}

// writesOf returns rules for creates and updates of resources in both groups.
func writesOf(resources ...string) []admissionregistrationv1.RuleWithOperations {
	return []admissionregistrationv1.RuleWithOperations{{
		Operations: []admissionregistrationv1.OperationType{admissionregistrationv1.Create, admissionregistrationv1.Update},
		Rule: admissionregistrationv1.Rule{
			APIGroups: []string{"physical.fieldplane.dev", "talos.fieldplane.dev"}, APIVersions: []string{"v1alpha1"}, Resources: resources,
		},
	}}
}

// matching converts webhook rules to the match rules of a policy.
func matching(rules []admissionregistrationv1.RuleWithOperations) *admissionregistrationv1.MatchResources {
	match := &admissionregistrationv1.MatchResources{}
	for _, rule := range rules {
		match.ResourceRules = append(match.ResourceRules, admissionregistrationv1.NamedRuleWithOperations{RuleWithOperations: rule})
	}
	return match
}

// validating creates a validating policy. It binds the policy to the namespace, unless this is "".
func validating(t *testing.T, name, namespace, expression, message string, resources ...string) {
	t.Helper()
	client := env.Host().AdmissionregistrationV1()
	_, err := client.ValidatingAdmissionPolicies().Create(t.Context(), &admissionregistrationv1.ValidatingAdmissionPolicy{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: admissionregistrationv1.ValidatingAdmissionPolicySpec{
			MatchConstraints: matching(writesOf(resources...)),
			Validations:      []admissionregistrationv1.Validation{{Expression: expression, Message: message}},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	if namespace == "" {
		return
	}
	_, err = client.ValidatingAdmissionPolicyBindings().Create(t.Context(), &admissionregistrationv1.ValidatingAdmissionPolicyBinding{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: admissionregistrationv1.ValidatingAdmissionPolicyBindingSpec{
			PolicyName: name, ValidationActions: []admissionregistrationv1.ValidationAction{admissionregistrationv1.Deny},
			MatchResources: &admissionregistrationv1.MatchResources{NamespaceSelector: namespaceSelector(namespace)},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
}

// dryCreate sends a dry run that creates an object with the label.
func dryCreate(t testing.TB, k kind, namespace, label string) error {
	t.Helper()
	object := k.object(namespace, k.name(1))
	object.SetLabels(map[string]string{label: "yes"})
	_, err := objects(t, k, namespace).Create(t.Context(), object, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	return err
}

// Req: A-04
func TestValidatingPoliciesApplyToEveryKind(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	elsewhere := env.Namespace(t)
	validating(t, "no-"+namespace, namespace,
		`!has(object.metadata.labels) || !('forbidden' in object.metadata.labels)`, "the policy says no", "*")
	validating(t, "approval-"+namespace, namespace,
		`object.spec.role != 'controlplane'`, "no control planes here", "talosmachines/approval")
	for _, k := range kinds() {
		harness.Within(policyTimeout).Until(t, func() string {
			err := dryCreate(t, k, namespace, "forbidden")
			if !apierrors.IsInvalid(err) || !strings.Contains(err.Error(), "the policy says no") {
				return k.kind + " is not refused: " + errorText(err)
			}
			return ""
		})
		assert.NoError(t, dryCreate(t, k, namespace, "allowed"), "%s that the policy allows", k.kind)
		assert.NoError(t, dryCreate(t, k, elsewhere, "forbidden"), "%s elsewhere", k.kind)
		create(t, k, k.object(namespace, k.name(1)))
		_, err := objects(t, k, namespace).Patch(t.Context(), k.name(1), types.MergePatchType,
			[]byte(`{"metadata":{"labels":{"forbidden":"yes"}}}`), metav1.PatchOptions{})
		require.True(t, apierrors.IsInvalid(err), "%s: %v", k.kind, err)
		assert.ErrorContains(t, err, "the policy says no", k.kind)
	}
	machine := kindOf("TalosMachine")
	// The server loads policies periodically, so the second one may take effect later than the first.
	harness.Within(policyTimeout).For(t, "the policy for approvals", func() bool {
		_, err := objects(t, machine, namespace).Patch(t.Context(), machine.name(1), types.MergePatchType,
			[]byte(nested("controlplane", "spec", "role")), metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}}, "approval")
		return err != nil
	})
	for role, refused := range map[string]bool{"controlplane": true, "worker": false} {
		_, err := objects(t, machine, namespace).Patch(t.Context(), machine.name(1), types.MergePatchType,
			[]byte(nested(role, "spec", "role")), metav1.PatchOptions{}, "approval")
		assert.Equal(t, err != nil, refused, "role %s through approval", role)
		if err != nil {
			assert.ErrorContains(t, err, "no control planes here", "role %s through approval", role)
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return "no error"
	}
	return err.Error()
}

// Req
func TestPolicyTypeCheckingKnowsOurTypes(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ resource, expression, warning string }{
		"unit-right":    {"units", `object.spec.nodeSelector['zone'] == 'a' && object.status.state == 'Idle'`, ""},
		"unit-wrong":    {"units", `object.spec.nonsense == 1`, "nonsense"},
		"machine-right": {"talosmachines", `object.spec.identity.macAddresses.size() > 0 && object.spec.approved`, ""},
		"machine-wrong": {"talosmachines", `object.spec.identity.nonsense == 1`, "nonsense"},
		"module-right":  {"iomodules", `object.spec.probe.successThreshold < 4`, ""},
		"cluster-right": {"talosclusters", `object.spec.discovery.cidrs.size() < 3`, ""},
		"cmod-right":    {"controlmodules", `object.spec.tags.all(t, t.name != '')`, ""},
		"ctlr-right":    {"controllers", `object.spec.nodeName != ''`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			validating(t, "types-"+name, "", tc.expression, "", tc.resource)
			harness.Within(60*time.Second).Until(t, func() string {
				policy, err := env.Host().AdmissionregistrationV1().ValidatingAdmissionPolicies().Get(t.Context(), "types-"+name,
					metav1.GetOptions{})
				switch {
				case err != nil:
					return err.Error()
				case policy.Status.ObservedGeneration == 0 || policy.Status.TypeChecking == nil:
					return "not checked yet"
				}
				warnings := toJSON(policy.Status.TypeChecking.ExpressionWarnings)
				assert.Equal(t, len(policy.Status.TypeChecking.ExpressionWarnings) == 0, tc.warning == "", "warnings")
				assert.Contains(t, warnings, tc.warning, "warnings")
				return ""
			})
		})
	}
}

// mutating creates a mutating policy and binds it to a namespace.
func mutating(t *testing.T, name, namespace string, mutation admissionregistrationv1.Mutation, resources ...string) {
	t.Helper()
	host, err := env.Host().Discovery().ServerVersion()
	require.NoError(t, err)
	if version.MustParseGeneric(host.GitVersion).LessThan(version.MajorMinor(1, 36)) {
		t.Skipf("Kubernetes %s has no mutating policies. CI runs this test with: make test KUBERNETES=source", host.GitVersion)
	}
	client := env.Host().AdmissionregistrationV1()
	_, err = client.MutatingAdmissionPolicies().Create(t.Context(), &admissionregistrationv1.MutatingAdmissionPolicy{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: admissionregistrationv1.MutatingAdmissionPolicySpec{
			MatchConstraints: matching(writesOf(resources...)), Mutations: []admissionregistrationv1.Mutation{mutation},
			ReinvocationPolicy: admissionregistrationv1.IfNeededReinvocationPolicy,
			FailurePolicy:      ptr.To(admissionregistrationv1.Fail),
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	_, err = client.MutatingAdmissionPolicyBindings().Create(t.Context(), &admissionregistrationv1.MutatingAdmissionPolicyBinding{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: admissionregistrationv1.MutatingAdmissionPolicyBindingSpec{
			PolicyName: name, MatchResources: &admissionregistrationv1.MatchResources{NamespaceSelector: namespaceSelector(namespace)},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
}

// Req: A-04
func TestMutatingPoliciesApplyToEveryKind(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	mutating(t, "label-"+namespace, namespace, admissionregistrationv1.Mutation{
		PatchType: admissionregistrationv1.PatchTypeApplyConfiguration,
		ApplyConfiguration: &admissionregistrationv1.ApplyConfiguration{
			Expression: `Object{metadata: Object.metadata{labels: {"mutated": "yes"}}}`,
		},
	}, "*")
	for _, k := range kinds() {
		harness.Within(policyTimeout).Until(t, func() string {
			object, err := objects(t, k, namespace).Create(t.Context(), k.object(namespace, k.name(1)),
				metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
			if err != nil || object.GetLabels()["mutated"] != "yes" {
				return k.kind + " is not mutated: " + errorText(err)
			}
			return ""
		})
		made := create(t, k, k.object(namespace, k.name(1)))
		assert.Equal(t, "yes", get(t, k, namespace, made.GetName()).GetLabels()["mutated"],
			"%s is stored without what the policy sets", k.kind)
	}
}

// Req: A-04, T-13, T-01
func TestAdmissionRulesCheckMutatedObjects(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	m.grant(t, "create,update,patch", "talosmachines,talosclusters")
	mutating(t, "approve-"+m.namespace, m.namespace, admissionregistrationv1.Mutation{
		PatchType: admissionregistrationv1.PatchTypeJSONPatch,
		JSONPatch: &admissionregistrationv1.JSONPatch{Expression: `[JSONPatch{op: "add", path: "/spec/approved", value: true},
			JSONPatch{op: "add", path: "/spec/install", value: Object.spec.install{disk: "/dev/sda"}}]`},
	}, "talosmachines")
	mutating(t, "widen-"+m.namespace, m.namespace, admissionregistrationv1.Mutation{
		PatchType: admissionregistrationv1.PatchTypeJSONPatch,
		JSONPatch: &admissionregistrationv1.JSONPatch{
			Expression: `[JSONPatch{op: "add", path: "/spec/discovery/cidrs", value: ["192.0.0.0/8"]}]`,
		},
	}, "talosclusters")
	apply := func(k kind, object string) error {
		_, err := m.alice.Patch(t.Context(), k.name(7), types.ApplyPatchType, []byte(object), metav1.PatchOptions{FieldManager: "alice"})
		return err
	}
	var refusal error
	harness.Within(policyTimeout).Until(t, func() string {
		refusal = apply(m.kind, toJSON(m.kind.object(m.namespace, m.kind.name(7)).Object))
		switch {
		case refusal == nil:
			require.NoError(t, m.admin.Delete(t.Context(), m.kind.name(7), metav1.DeleteOptions{}))
			return "nothing is refused"
		case !apierrors.IsForbidden(refusal):
			// Our server reads the host's OpenAPI every 5 s. Until it knows a type, it refuses to mutate its objects.
			return refusal.Error()
		}
		return ""
	})
	m.checkForbidden(t, "approved by a policy on behalf of alice", refusal, "spec.approved")
	cluster := kindOf("TalosCluster")
	harness.Within(policyTimeout).Until(t, func() string {
		_, err := objects(t, cluster, m.namespace).Create(t.Context(), cluster.object(m.namespace, "widened"),
			metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		if !apierrors.IsInvalid(err) || !strings.Contains(err.Error(), "192.0.0.0/8") {
			return errorText(err)
		}
		return ""
	})
}

// Req
func TestWebhookIsCalledOnceWithTheUserName(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	var (
		mu    sync.Mutex
		calls []admissionv1.AdmissionRequest
	)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review admissionv1.AdmissionReview
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		mu.Lock()
		calls = append(calls, *review.Request)
		mu.Unlock()
		review.Response = &admissionv1.AdmissionResponse{
			UID: review.Request.UID, Allowed: !strings.Contains(string(review.Request.Object.Raw), `"forbidden":"yes"`),
		}
		review.Response.Result = &metav1.Status{Message: "the webhook says no"}
		review.Request = nil
		_ = json.NewEncoder(w).Encode(review)
	}))
	t.Cleanup(server.Close)
	webhook := &admissionregistrationv1.ValidatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: "test-" + m.namespace},
		Webhooks: []admissionregistrationv1.ValidatingWebhook{{
			Name: "test.example.com", Rules: writesOf("*", "talosmachines/approval"), NamespaceSelector: namespaceSelector(m.namespace),
			ClientConfig: admissionregistrationv1.WebhookClientConfig{
				URL:      new(server.URL),
				CABundle: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
			},
			SideEffects: ptr.To(admissionregistrationv1.SideEffectClassNone), AdmissionReviewVersions: []string{"v1"},
			FailurePolicy: ptr.To(admissionregistrationv1.Fail), TimeoutSeconds: ptr.To[int32](10),
		}},
	}
	client := env.Host().AdmissionregistrationV1().ValidatingWebhookConfigurations()
	_, err := client.Create(t.Context(), webhook, metav1.CreateOptions{})
	require.NoError(t, err)
	for _, k := range kinds() {
		harness.Within(policyTimeout).Until(t, func() string {
			err := dryCreate(t, k, m.namespace, "forbidden")
			if (!apierrors.IsForbidden(err) && !apierrors.IsBadRequest(err)) || !strings.Contains(err.Error(), "the webhook says no") {
				return k.kind + " is not refused: " + errorText(err)
			}
			return ""
		})
		assert.NoError(t, dryCreate(t, k, m.namespace, "allowed"), "%s that the webhook allows", k.kind)
	}

	machine := m.pending(t)
	m.grant(t, "patch", "talosmachines/approval")
	m.grant(t, "approve", "talosmachines/approval")
	mu.Lock()
	calls = nil
	mu.Unlock()
	require.NoError(t, m.patch(t, machine.Name, approval, "approval"))
	mu.Lock()
	defer mu.Unlock()
	var ofAlice []admissionv1.AdmissionRequest
	for _, request := range calls {
		if request.UserInfo.Username == m.user {
			ofAlice = append(ofAlice, request)
		}
	}
	require.Len(t, ofAlice, 1)
	request := ofAlice[0]
	assert.Equal(t, "approval", request.SubResource)
	assert.Equal(t, admissionv1.Update, request.Operation)
	assert.Equal(t, machine.Name, request.Name)
	assert.Equal(t, m.namespace, request.Namespace)
	assert.Equal(t, "talosmachines", request.Resource.Resource)
	assert.Equal(t, "TalosMachine", request.Kind.Kind)
	for _, raw := range [][]byte{request.Object.Raw, request.OldObject.Raw} {
		var sent metav1.TypeMeta
		require.NoError(t, json.Unmarshal(raw, &sent))
		assert.Equal(t, metav1.TypeMeta{APIVersion: "talos.fieldplane.dev/v1alpha1", Kind: "TalosMachine"}, sent)
	}
	assert.Contains(t, string(request.Object.Raw), `"approved":true`)
	assert.NotContains(t, string(request.OldObject.Raw), `"approved":true`)

	// The server must not skip a webhook that does not respond.
	server.Close()
	err = dryCreate(t, kindOf("Unit"), m.namespace, "allowed")
	require.True(t, apierrors.IsInternalError(err), "with the webhook down: %v", err)
	assert.ErrorContains(t, err, "failed calling webhook", "with the webhook down")
	require.NoError(t, client.Delete(t.Context(), webhook.Name, metav1.DeleteOptions{}))
	harness.Within(policyTimeout).Until(t, func() string {
		if err := dryCreate(t, kindOf("Unit"), m.namespace, "allowed"); err != nil {
			return err.Error()
		}
		return ""
	})
}

// Req: S-05
func TestNamespaceWithActiveUnitCannotBeDeleted(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, false)
	namespaces := env.Host().CoreV1().Namespaces()
	try := func() error {
		return namespaces.Delete(t.Context(), e.namespace, metav1.DeleteOptions{DryRun: []string{metav1.DryRunAll}})
	}
	assert.NoError(t, try(), "a Unit at rest keeps its namespace")
	e.run(t)
	var refusal error
	harness.Within(policyTimeout).Until(t, func() string {
		if refusal = try(); !apierrors.IsForbidden(refusal) {
			return "it would be deleted: " + errorText(refusal)
		}
		return ""
	})
	for _, part := range []string{e.namespace, "not at rest: mixer.", "kubectl fieldplane stop UNIT -n " + e.namespace} {
		assert.ErrorContains(t, refusal, part)
	}
	err := namespaces.Delete(t.Context(), e.namespace, metav1.DeleteOptions{})
	require.True(t, apierrors.IsForbidden(err), "it is deleted: %v", err)
	_, err = e.command(t, "", v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandAbort})
	require.NoError(t, err)
	e.waitForState(t, v1alpha1.UnitAborted)
	harness.Within(policyTimeout).Until(t, func() string {
		if err := try(); err != nil {
			return err.Error()
		}
		return ""
	})
}
