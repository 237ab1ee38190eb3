package robustness

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

const (
	watchRetry   = 200 * time.Millisecond
	readyTimeout = 2 * time.Minute
	// settleTime lets the components load the last change of their config files.
	settleTime = 3 * time.Second
)

// watch records all versions of the objects of a resource, also across restarts of the server.
func (r *run) watch(ctx context.Context, namespace, resource string) {
	client := r.clients[history.Administrator].PhysicalV1alpha1().RESTClient()
	var version string
	for sleep(ctx, watchRetry) {
		watcher, err := client.Get().Namespace(namespace).Resource(resource).Param("watch", "true").Param("resourceVersion", version).
			Watch(ctx)
		if err != nil {
			continue
		}
		for event := range watcher.ResultChan() {
			// After an error, such as an expired version, the next watch begins with the current objects.
			version = ""
			if object, ok := event.Object.(history.Object); ok {
				version = object.GetResourceVersion()
				r.observe(object, event.Type == watch.Deleted)
			}
		}
	}
}

func (r *run) observe(object history.Object, deleted bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history.Versions = append(r.history.Versions, history.Version{At: time.Now(), Object: object, Deleted: deleted})
	if _, isAlarm := object.(*v1alpha1.Alarm); isAlarm {
		return // Users neither create nor edit it.
	}
	r.objects[history.NameOf(object)] = object
	if deleted {
		delete(r.objects, history.NameOf(object))
	}
}

// currentObjects returns the objects in a fixed order. The caller must not change them.
func (r *run) currentObjects() (objects []history.Object) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(r.objects)) {
		objects = append(objects, r.objects[name])
	}
	return objects
}

func (r *run) awaitReady(ctx context.Context) error {
	var waiting []history.Object
	for began := time.Now(); time.Since(began) < readyTimeout && sleep(ctx, time.Second); {
		objects := r.currentObjects()
		waiting = slices.DeleteFunc(slices.Clone(objects), isReady)
		if len(objects) == len(r.manifests) && len(waiting) == 0 {
			sleep(ctx, settleTime)
			return nil
		}
	}
	return fmt.Errorf("the plant is not ready after %s: %v", readyTimeout, waiting)
}

// readJournal waits for a server that is still away.
func (r *run) readJournal(ctx context.Context) error {
	namespaces := slices.Compact(slices.Sorted(maps.Values(r.namespaces)))
	for _, namespace := range namespaces {
		client := r.clients[history.Administrator].PhysicalV1alpha1().JournalRecords(namespace)
		for options, began := (metav1.ListOptions{Limit: 500}), time.Now(); ; {
			page, err := client.List(ctx, options)
			if err != nil {
				if time.Since(began) > readyTimeout || !sleep(ctx, time.Second) {
					return fmt.Errorf("read the journal of %s: %w", namespace, err)
				}
				continue
			}
			r.history.Journal = append(r.history.Journal, page.Items...)
			if options.Continue = page.Continue; page.Continue == "" {
				break
			}
		}
	}
	return nil
}

func isReady(object history.Object) bool {
	switch object := object.(type) {
	case *v1alpha1.Unit:
		return meta.IsStatusConditionTrue(object.Status.Conditions, v1alpha1.ConditionRuntimeReady)
	case *v1alpha1.IOModule:
		return object.Status.State == v1alpha1.ModuleOnline
	}
	return true
}
