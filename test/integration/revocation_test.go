package integration

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Req: I-12
func TestWatchEndsWhenRoleBindingIsDeleted(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	units := env.Editor(t, namespace).PhysicalV1alpha1().Units(namespace)
	forYear := metav1.ListOptions{TimeoutSeconds: ptr.To[int64](365 * 24 * 3600)}
	watcher, err := units.Watch(t.Context(), forYear)
	require.NoError(t, err)
	defer watcher.Stop()

	env.MustKubectl(t, "", "-n", namespace, "delete", "rolebindings", "--all")
	event := testkit.Receive(t, time.Minute, watcher.ResultChan(), "the end of the watch")
	assert.Zero(t, event)
	_, err = units.Watch(t.Context(), forYear)
	assert.True(t, apierrors.IsForbidden(err), "%v", err)
}
