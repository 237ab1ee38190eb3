package apiserver

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/utils/ptr"
)

// listFallback ends a streaming list with an error if the list is incomplete. An informer then sends a plain list.
//
// The watch cache closes a streaming list if a few writes arrive before the client has read all objects. Without an error, client-go
// begins again at once. With many objects, such an informer would never be ready, and each attempt would copy all objects.
type listFallback struct{ storage.Interface }

// Watch implements storage.Interface.
func (s listFallback) Watch(ctx context.Context, key string, options storage.ListOptions) (watch.Interface, error) {
	source, err := s.Interface.Watch(ctx, key, options)
	isStreamingList := ptr.Deref(options.SendInitialEvents, false) && options.Predicate.AllowWatchBookmarks
	if err != nil || !isStreamingList {
		return source, err
	}
	return relay(source, func(send func(watch.Event) bool) {
		ended := false
		for event := range source.ResultChan() {
			ended = ended || endsList(event)
			if !send(event) {
				return
			}
		}
		if !ended {
			incomplete := apierrors.NewServiceUnavailable("the watch ended before all objects were sent: list them first, then watch")
			send(watch.Event{Type: watch.Error, Object: &incomplete.ErrStatus})
		}
	}), nil
}

// endsList reports whether an event is the last of a streaming list.
func endsList(event watch.Event) bool {
	if event.Type != watch.Bookmark {
		return event.Type == watch.Error
	}
	last, _ := storage.HasInitialEventsEndBookmarkAnnotation(event.Object)
	return last
}
