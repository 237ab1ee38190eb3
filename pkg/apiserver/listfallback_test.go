package apiserver

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/storage"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: I-12. The client reads nothing while objects are created, so the watch cache closes its watch. If the cache's bookmark of each
// second comes first, it completes the list, and the test tries again.
func TestIncompleteStreamingListEndsWithError(t *testing.T) {
	const batch, attempts = 30, 30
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
	createBatch()
	for range attempts {
		stream, err := modules.Watch(ctx, &metainternalversion.ListOptions{
			Watch: true, SendInitialEvents: new(true), AllowWatchBookmarks: true,
			ResourceVersionMatch: metav1.ResourceVersionMatchNotOlderThan,
		})
		require.NoError(t, err)
		createBatch()
		last := lastOfList(stream)
		if last.Type != watch.Bookmark {
			require.Equal(t, watch.Error, last.Type)
			// client-go repeats the streaming list after 410 and 429.
			assert.True(t, apierrors.IsServiceUnavailable(apierrors.FromObject(last.Object)), "%v", last.Object)
			return
		}
	}
	t.Fatal("the watch cache has closed no list")
}

// lastOfList returns the last event of a streaming list, and stops the watch.
func lastOfList(stream watch.Interface) (last watch.Event) {
	defer stream.Stop()
	for last = range stream.ResultChan() {
		if endsList(last) {
			break
		}
	}
	return last
}

// fixedWatch is a store with one watch.
type fixedWatch struct {
	storage.Interface
	source watch.Interface
}

func (s fixedWatch) Watch(context.Context, string, storage.ListOptions) (watch.Interface, error) {
	return s.source, nil
}

// Req: I-12
func TestCompleteStreamingListEndsWithoutError(t *testing.T) {
	end := newMeter()
	require.NoError(t, storage.AnnotateInitialEventsEndBookmark(end))
	source := watch.NewRaceFreeFake()
	source.Action(watch.Bookmark, end)
	source.Add(newMeter())
	source.Stop()

	stream, err := listFallback{fixedWatch{source: source}}.Watch(t.Context(), "", storage.ListOptions{
		SendInitialEvents: new(true), Predicate: storage.SelectionPredicate{AllowWatchBookmarks: true},
	})
	require.NoError(t, err)
	var got []watch.EventType
	for event := range stream.ResultChan() {
		got = append(got, event.Type)
	}
	assert.Equal(t, []watch.EventType{watch.Bookmark, watch.Added}, got)
}
