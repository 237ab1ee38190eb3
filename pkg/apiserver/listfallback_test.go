package apiserver

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/endpoints/request"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: I-12. The client reads nothing while objects are created, so the watch cache closes its watch.
func TestOnlyIncompleteStreamingListEndsWithError(t *testing.T) {
	const batch = 50
	modules, _ := openModules(t)
	ctx := request.WithRequestInfo(request.WithNamespace(t.Context(), "site"), &request.RequestInfo{
		IsResourceRequest: true, APIGroup: v1alpha1.GroupName, APIVersion: "v1alpha1", Resource: "iomodules",
	})
	created := 0
	createBatch := func() {
		for range batch {
			meter := newMeter()
			meter.Name = fmt.Sprintf("meter-%d", created)
			_, err := modules.Create(ctx, meter, nil, &metav1.CreateOptions{})
			require.NoError(t, err)
			created++
		}
	}
	streamingList := func() <-chan watch.Event {
		stream, err := modules.Watch(ctx, &metainternalversion.ListOptions{
			Watch: true, SendInitialEvents: new(true), AllowWatchBookmarks: true,
			ResourceVersionMatch: metav1.ResourceVersionMatchNotOlderThan,
		})
		require.NoError(t, err)
		t.Cleanup(stream.Stop)
		return stream.ResultChan()
	}
	lastOf := func(events <-chan watch.Event) (last watch.Event) {
		for last = range events {
		}
		return last
	}
	createBatch()
	incomplete := streamingList()
	complete := streamingList()
	for range batch {
		require.Equal(t, watch.Added, (<-complete).Type)
	}
	require.True(t, endsList(<-complete))

	createBatch()

	last := lastOf(incomplete)
	require.Equal(t, watch.Error, last.Type)
	// client-go repeats the streaming list after 410 and 429.
	assert.True(t, apierrors.IsServiceUnavailable(apierrors.FromObject(last.Object)), "%v", last.Object)
	assert.Equal(t, watch.Added, lastOf(complete).Type)
}
