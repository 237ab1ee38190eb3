package integration

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// hold sends HOLD, which the server must execute immediately.
func (e equipment) hold(t *testing.T) {
	t.Helper()
	answer, err := e.command(t, "", v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandHold, Reason: "a test"})
	require.NoError(t, err)
	require.Equal(t, v1alpha1.CommandDone, answer.Status.Record.Outcome)
	if state := e.unit(t).Status.State; state != v1alpha1.UnitHolding && state != v1alpha1.UnitHeld {
		t.Errorf("the Unit is %s", state)
	}
}

// The tests install a policy that rejects all status writes and a webhook that does not respond.
//
// Req: P-16, A-04
func TestThirdPartyAdmissionCannotPreventHold(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, true)
	validating(t, "status-"+e.namespace, e.namespace,
		`request.subResource != 'status' && (!has(object.metadata.labels) || !('forbidden' in object.metadata.labels))`,
		"no status for anybody",
		"units", "units/status", "iomodules", "iomodules/status")
	_, err := env.Host().AdmissionregistrationV1().ValidatingWebhookConfigurations().Create(t.Context(),
		&admissionregistrationv1.ValidatingWebhookConfiguration{
			ObjectMeta: metav1.ObjectMeta{Name: "away-" + e.namespace},
			Webhooks: []admissionregistrationv1.ValidatingWebhook{{
				Name:                    "away.example.com",
				Rules:                   writesOf("units/status", "iomodules/status", "units"),
				NamespaceSelector:       namespaceSelector(e.namespace),
				FailurePolicy:           ptr.To(admissionregistrationv1.Fail),
				SideEffects:             ptr.To(admissionregistrationv1.SideEffectClassNone),
				AdmissionReviewVersions: []string{"v1"},
				TimeoutSeconds:          new(int32(1)),
				ClientConfig:            admissionregistrationv1.WebhookClientConfig{URL: new("https://127.0.0.1:1/"), CABundle: nil},
			}},
		}, metav1.CreateOptions{})
	require.NoError(t, err)
	unit := kindOf("Unit")
	harness.Within(policyTimeout).Until(t, func() string {
		if err := dryCreate(t, unit, e.namespace, "forbidden"); !apierrors.IsInvalid(err) {
			return "the policy does not act yet: " + errorText(err)
		}
		if err := dryCreate(t, unit, e.namespace, "allowed"); err == nil {
			return "the webhook is not asked yet"
		}
		return ""
	})
	e.run(t)
	e.hold(t)
	harness.Within(policyTimeout).Until(t, func() string {
		module, err := env.Admin(t).PhysicalV1alpha1().IOModules(e.namespace).Get(t.Context(), "tank", metav1.GetOptions{})
		if err != nil || module.Status.State != v1alpha1.ModuleOnline {
			return "no state of the module is stored: " + toJSON(module)
		}
		return ""
	})
}

// The webhooks match every resource and fail in both API servers. They also match the SubjectAccessReviews for the
// namespace.
//
// Req: S-09
func TestStopCommandsBypassThirdPartyWebhooks(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, true)
	operator := "operator." + e.namespace
	grant(t, e.namespace, operator, rule("create", "units/command"))
	e.run(t)
	failing := func(
		name string,
	) (
		string, *admissionregistrationv1.FailurePolicyType, []admissionregistrationv1.RuleWithOperations,
		[]admissionregistrationv1.MatchCondition,
	) {
		return name, ptr.To(admissionregistrationv1.Fail), []admissionregistrationv1.RuleWithOperations{{
			Operations: []admissionregistrationv1.OperationType{admissionregistrationv1.Create},
			Rule:       admissionregistrationv1.Rule{APIGroups: []string{"*"}, APIVersions: []string{"*"}, Resources: []string{"*/*"}},
		}}, []admissionregistrationv1.MatchCondition{{Name: "namespace", Expression: fmt.Sprintf(
			`has(request.namespace) && request.namespace == %[1]q || request.resource.resource == 'subjectaccessreviews' && `+
				`object.spec.?resourceAttributes.?namespace.orValue('') == %[1]q`, e.namespace)}}
	}
	away := admissionregistrationv1.WebhookClientConfig{URL: new("https://127.0.0.1:1/")}
	validating := admissionregistrationv1.ValidatingWebhook{
		ClientConfig: away, AdmissionReviewVersions: []string{"v1"}, SideEffects: ptr.To(admissionregistrationv1.SideEffectClassNone),
	}
	validating.Name, validating.FailurePolicy, validating.Rules, validating.MatchConditions = failing("validating.example.com")
	mutating := admissionregistrationv1.MutatingWebhook{
		ClientConfig: away, AdmissionReviewVersions: []string{"v1"}, SideEffects: ptr.To(admissionregistrationv1.SideEffectClassNone),
	}
	mutating.Name, mutating.FailurePolicy, mutating.Rules, mutating.MatchConditions = failing("mutating.example.com")
	client := env.Host().AdmissionregistrationV1()
	meta := metav1.ObjectMeta{Name: "everything-" + e.namespace}
	_, err := client.ValidatingWebhookConfigurations().Create(t.Context(), &admissionregistrationv1.ValidatingWebhookConfiguration{
		ObjectMeta: meta, Webhooks: []admissionregistrationv1.ValidatingWebhook{validating},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	_, err = client.MutatingWebhookConfigurations().Create(t.Context(), &admissionregistrationv1.MutatingWebhookConfiguration{
		ObjectMeta: meta, Webhooks: []admissionregistrationv1.MutatingWebhook{mutating},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	harness.Within(policyTimeout).Until(t, func() string {
		_, err := e.command(t, "", v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandReset})
		if err == nil || !strings.Contains(err.Error(), "example.com") {
			return "no webhook is asked about other commands yet: " + errorText(err)
		}
		return ""
	})
	for _, command := range []v1alpha1.UnitCommandName{v1alpha1.CommandHold, v1alpha1.CommandStop, v1alpha1.CommandAbort} {
		for _, dryRun := range [][]string{{metav1.DryRunAll}, nil} {
			_, err := e.command(t, operator, v1alpha1.UnitCommandSpec{Command: command}, dryRun...)
			assert.NoError(t, err, "%s, dry run %v", command, dryRun)
		}
	}
}

// roundTripper adapts a function to http.RoundTripper.
type roundTripper func(*http.Request) (*http.Response, error)

func (r roundTripper) RoundTrip(request *http.Request) (*http.Response, error) { return r(request) }

// The kube-apiserver and our server both return the UID of the FlowSchema in a response header.
//
// Req: S-09
func TestCommandsUseTheirOwnFlowSchema(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, true)
	e.run(t)
	operator := "operator." + e.namespace
	grant(t, e.namespace, operator, rule("create", "units/command"))
	schema, err := env.Host().FlowcontrolV1().FlowSchemas().Get(t.Context(), "fieldplane-commands", metav1.GetOptions{})
	require.NoError(t, err)
	config, err := env.Cluster.UserConfig(operator)
	require.NoError(t, err)
	var schemas []string
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return roundTripper(func(request *http.Request) (*http.Response, error) {
			response, err := next.RoundTrip(request)
			if err == nil {
				schemas = response.Header.Values("X-Kubernetes-Pf-Flowschema-Uid")
			}
			return response, err
		})
	})
	client, err := versioned.NewForConfig(config)
	require.NoError(t, err)
	_, err = client.PhysicalV1alpha1().Units(e.namespace).Command(t.Context(), "mixer", &v1alpha1.UnitCommand{
		Spec: v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandHold},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	assert.Equal(t, []string{string(schema.UID), string(schema.UID)}, schemas)
}

// labelsOf returns a patch that adds labels with this total size.
func labelsOf(bytes int) []byte {
	labels := map[string]string{}
	for i := range bytes / 72 {
		labels[fmt.Sprintf("l%06d", i)] = strings.Repeat("v", 63)
	}
	return []byte(toJSON(map[string]any{"metadata": map[string]any{"labels": labels}}))
}

// A user who may write labels, but may not override, makes the Unit as large as possible.
//
// Req: P-16, P-16a
//
//test:extended
func TestObjectSizeLimitLeavesRoomForStatus(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, true)
	e.run(t)
	config := env.As(t, editor(t, e.namespace)).PhysicalV1alpha1()
	patch := func(bytes int) error {
		_, err := config.Units(e.namespace).Patch(t.Context(), "mixer", types.MergePatchType, labelsOf(bytes), metav1.PatchOptions{})
		return err
	}
	least := 1 << 10
	most := 3 << 20
	for most-least > 4<<10 {
		if middle := (least + most) / 2; patch(middle) == nil {
			least = middle
		} else {
			most = middle
		}
	}
	err := patch(most)
	require.Error(t, err, "%d bytes of labels", most)
	if !strings.Contains(err.Error(), "without its status") {
		assert.True(t, apierrors.IsRequestEntityTooLargeError(err), "%d bytes of labels: %v", most, err)
	}
	assert.NoError(t, patch(least), "%d bytes of labels", least)
	t.Logf("a Unit takes %d bytes of labels", least)
	// Fill the command history with reasons of maximum length: 1024 characters of four bytes.
	reason := strings.Repeat("😀", 1024)
	for range 20 {
		_, err := e.command(t, "", v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandHold, Reason: reason})
		require.NoError(t, err)
	}
	e.waitForState(t, v1alpha1.UnitHeld)
	_, err = e.command(t, "", v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandRestart, Override: true, Reason: reason})
	require.NoError(t, err)
	e.waitForState(t, v1alpha1.UnitRunning)
	e.hold(t)
	assert.NoError(t, patch(1<<10), "it cannot be made smaller")
}

// Req: P-16, P-16a
func TestConcurrentWritesCannotPreventHold(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, true)
	e.run(t)
	client := env.As(t, editor(t, e.namespace)).PhysicalV1alpha1()
	done := make(chan struct{})
	var writing sync.WaitGroup
	var writes atomic.Int64
	for w := range 8 {
		writing.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-done:
					return
				default:
				}
				_, err := client.Units(e.namespace).Patch(t.Context(), "mixer", types.MergePatchType,
					[]byte(fmt.Sprintf(`{"metadata":{"annotations":{"w%d":"%d"}}}`, w, i)), metav1.PatchOptions{})
				if err == nil {
					writes.Add(1)
				}
			}
		})
	}
	defer writing.Wait()
	defer close(done)
	harness.Within(time.Minute).Until(t, func() string {
		if writes.Load() < 8 {
			return "the editors do not write"
		}
		return ""
	})
	before := writes.Load()
	began := time.Now()
	e.hold(t)
	took := time.Since(began)
	t.Logf("held after %s; %d writes came before, %d meanwhile", took, before, writes.Load()-before)
}
