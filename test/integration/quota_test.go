package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: A-04
func TestQuotaLimitsUnitsInNamespace(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	const counted corev1.ResourceName = "count/units.physical.fieldplane.dev"
	quotas := env.Host().CoreV1().ResourceQuotas(namespace)
	_, err := quotas.Create(t.Context(), &corev1.ResourceQuota{
		ObjectMeta: metav1.ObjectMeta{Name: "q"},
		Spec:       corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{counted: resource.MustParse("0")}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	// The host cluster first counts the existing objects. It looks for new kinds every 30 s, and recalculates a quota
	// when its spec changes.
	harness.Within(2*time.Minute).Until(t, func() string {
		quota, err := quotas.Get(t.Context(), "q", metav1.GetOptions{})
		if err != nil {
			return err.Error()
		}
		if _, ok := quota.Status.Used[counted]; !ok {
			pods := quota.Spec.Hard[corev1.ResourcePods]
			pods.Add(resource.MustParse("100"))
			quota.Spec.Hard[corev1.ResourcePods] = pods
			_, err := quotas.Update(t.Context(), quota, metav1.UpdateOptions{})
			return fmt.Sprint("the quota is not counted ", err)
		}
		return ""
	})
	k := kindOf("Unit")
	// Admission reads quotas from an informer, and does not count a Unit while the quota there has no status. A refusal shows that it has.
	harness.Within(time.Minute).Until(t, func() string {
		answer := errorText(dryCreate(t, k, namespace, "trial"))
		return testkit.Unless(strings.Contains(answer, "exceeded quota: q"), "the quota does not apply yet: %s", answer)
	})
	allowOne := []byte(nested("1", "spec", "hard", string(counted)))
	_, err = quotas.Patch(t.Context(), "q", types.MergePatchType, allowOne, metav1.PatchOptions{})
	require.NoError(t, err)
	harness.Within(time.Minute).Until(t, func() string {
		_, err := objects(t, k, namespace).Create(t.Context(), k.object(namespace, "first"), metav1.CreateOptions{})
		if err != nil && !apierrors.IsAlreadyExists(err) {
			return err.Error()
		}
		return ""
	})
	_, err = objects(t, k, namespace).Create(t.Context(), k.object(namespace, "second"), metav1.CreateOptions{})
	require.True(t, apierrors.IsForbidden(err), "a second Unit: %v", err)
	assert.ErrorContains(t, err, "exceeded quota: q", "a second Unit")
	// A full quota must not block commands.
	const start = `{"apiVersion":"physical.fieldplane.dev/v1alpha1","kind":"UnitCommand",
		"spec":{"command":"START","override":true,"reason":"a test"}}`
	env.MustKubectl(t, start, "create", "--raw", k.url(namespace)+"/first/command", "-f", "-")
}
