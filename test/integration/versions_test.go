package integration

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Req: A-01
func TestInvalidResourceVersionOptionsAreRefused(t *testing.T) {
	t.Parallel()
	const (
		exact    = metav1.ResourceVersionMatchExact
		notOlder = metav1.ResourceVersionMatchNotOlderThan
	)
	forEveryKind(t, func(t *testing.T, k kind, namespace string) {
		client := objects(t, k, namespace)
		create(t, k, k.object(namespace, k.name(1)))
		first, err := client.List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		version := first.GetResourceVersion()
		create(t, k, k.object(namespace, k.name(2)))
		for _, tc := range []struct {
			name    string
			options metav1.ListOptions
			// items is the minimum length of the list. refused means that the request is invalid.
			items   int
			refused bool
		}{
			{"the latest", metav1.ListOptions{}, 2, false},
			{"any", metav1.ListOptions{ResourceVersion: "0"}, 0, false},
			{"any, said so", metav1.ListOptions{ResourceVersion: "0", ResourceVersionMatch: notOlder}, 0, false},
			{"not older than a version", metav1.ListOptions{ResourceVersion: version, ResourceVersionMatch: notOlder}, 1, false},
			{"exactly a version", metav1.ListOptions{ResourceVersion: version, ResourceVersionMatch: exact}, 1, false},
			{"exactly any", metav1.ListOptions{ResourceVersion: "0", ResourceVersionMatch: exact}, 0, true},
			{"exactly none", metav1.ListOptions{ResourceVersionMatch: exact}, 0, true},
			{"a match that there is not", metav1.ListOptions{ResourceVersion: version, ResourceVersionMatch: "Perhaps"}, 0, true},
			{"initial events of a list", metav1.ListOptions{SendInitialEvents: new(true), ResourceVersionMatch: notOlder}, 0, true},
		} {
			list, err := client.List(t.Context(), tc.options)
			switch {
			case tc.refused:
				assert.True(t, apierrors.IsInvalid(err), "list, %s: %v", tc.name, err)
			case err != nil:
				t.Errorf("list, %s: %v", tc.name, err)
			case len(list.Items) < tc.items ||
				(tc.options.ResourceVersionMatch == exact && (len(list.Items) != 1 || list.GetResourceVersion() != version)):
				t.Errorf("list, %s: %d items at version %s", tc.name, len(list.Items), list.GetResourceVersion())
			}
		}
		for _, tc := range []struct {
			name    string
			options metav1.ListOptions
		}{
			{"a match without initial events", metav1.ListOptions{ResourceVersion: version, ResourceVersionMatch: notOlder}},
			{"initial events without a match", metav1.ListOptions{SendInitialEvents: new(true)}},
			{"initial events of exactly a version",
				metav1.ListOptions{SendInitialEvents: new(true), ResourceVersion: version, ResourceVersionMatch: exact}},
		} {
			_, err := client.Watch(t.Context(), tc.options)
			assert.True(t, apierrors.IsInvalid(err), "watch, %s: %v", tc.name, err)
		}
		if k.kind == "Unit" { // this takes 3 s
			future := metav1.ListOptions{ResourceVersion: "999999999", ResourceVersionMatch: notOlder}
			// By default, the client would retry ten times.
			err := env.Admin(t).PhysicalV1alpha1().RESTClient().Get().Namespace(namespace).Resource("units").
				SpecificallyVersionedParams(&future, metav1.ParameterCodec, metav1.SchemeGroupVersion).MaxRetries(0).Do(t.Context()).Error()
			require.True(t, apierrors.IsTimeout(err), "a list of the future: %v", err)
			assert.True(t, apierrors.HasStatusCause(err, metav1.CauseTypeResourceVersionTooLarge), "a list of the future: %v", err)
		}
	})
}

// Req: A-05, T-13
func TestOutdatedUpdateCannotChangeRecreatedObject(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	old := m.pending(t)
	require.NoError(t, m.admin.Delete(t.Context(), old.Name, metav1.DeleteOptions{}))
	create(t, m.kind, m.kind.object(m.namespace, old.Name))
	now := m.read(t, old.Name)
	old.ResourceVersion = now.ResourceVersion
	old.Spec.AcceptSharedHardware = true
	for subresource, write := range map[string]func() error{
		"approval": func() error {
			_, err := m.admin.UpdateApproval(t.Context(), old.Name, old, metav1.UpdateOptions{})
			return err
		},
		"endpoint": func() error {
			_, err := m.admin.UpdateEndpoint(t.Context(), old.Name, old, metav1.UpdateOptions{})
			return err
		},
		"status": func() error {
			_, err := m.server(t).UpdateStatus(t.Context(), old, metav1.UpdateOptions{})
			return err
		},
		"the main resource": func() error { _, err := m.admin.Update(t.Context(), old, metav1.UpdateOptions{}); return err },
	} {
		if err := write(); !apierrors.IsConflict(err) && !apierrors.IsInvalid(err) {
			t.Errorf("%s: %v", subresource, err)
		}
	}
	assert.Equal(t, now.ResourceVersion, m.read(t, old.Name).ResourceVersion, "it is written")
}
