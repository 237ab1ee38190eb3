package kubekit

import (
	"context"
	"iter"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/yaml"
)

// Object is a type that the clients return.
type Object interface {
	metav1.Object
	runtime.Object
}

// Version is one version of an object, and the time when the test saw it.
type Version[T Object] struct {
	At      time.Time
	Object  T
	Deleted bool
}

// WatchFunc is the Watch method of a client.
type WatchFunc func(context.Context, metav1.ListOptions) (watch.Interface, error)

// Named limits a watch to one object.
func Named(name string, start WatchFunc) WatchFunc {
	return func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
		options.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, name).String()
		return start(ctx, options)
	}
}

// WatchUntil returns the first version of an object for which check returns "". It ends the test after limit.
func WatchUntil[T Object](t testing.TB, limit time.Duration, name string, start WatchFunc, check func(T) (problem string)) (last T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	problem := ""
	for version := range follow[T](ctx, Named(name, start)) {
		last = version.Object
		problem = check(last)
		if version.Deleted {
			problem = "deleted"
		}
		if problem == "" {
			return last
		}
	}
	if problem == "" {
		t.Fatalf("%s: not within %s: never seen", name, limit)
	}
	t.Fatalf("%s: not within %s: %s\n%s", name, limit, problem, YAML(last))
	return last
}

// YAML formats an object for a failure message.
func YAML(object Object) string {
	bare := object.DeepCopyObject().(Object)
	bare.SetManagedFields(nil)
	text, _ := yaml.Marshal(bare)
	return string(text)
}

// follow yields every version until ctx ends. It starts the watch again if the server is unavailable.
func follow[T Object](ctx context.Context, start WatchFunc) iter.Seq[Version[T]] {
	return func(yield func(Version[T]) bool) {
		for {
			// Without a resourceVersion, a watch starts with the current objects.
			if stream, err := start(ctx, metav1.ListOptions{}); err == nil && !read(ctx, stream, yield) {
				return
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
	}
}

// read yields the versions of one watch, and reports whether the caller wants more.
func read[T Object](ctx context.Context, stream watch.Interface, yield func(Version[T]) bool) bool {
	defer stream.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case event, open := <-stream.ResultChan():
			if !open {
				return true
			}
			object, ok := event.Object.(T)
			if ok && !yield(Version[T]{At: time.Now(), Object: object, Deleted: event.Type == watch.Deleted}) {
				return false
			}
		}
	}
}
