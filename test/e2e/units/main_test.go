// Package units tests the safety chain end to end, with real processes and the real API: a device fails, its probe reports it, the IOModule
// becomes Fault, the server holds the Unit, and the runtime writes hold values to the devices. It also covers a server, probe or leader
// that is away.
//
// Each test has its own namespace and devices. Most tests run in parallel. Tests that stop the server run first, one at a time.
package units

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/test/harness"
)

// env is the cluster that all tests of this package share.
var env *harness.Env

// maxParallel is the number of parallel tests. They mostly wait, but more would overload two cores.
const maxParallel = "10"

func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.parallel", maxParallel); err != nil {
		panic(err)
	}
	os.Exit(harness.Run(m, harness.Options{
		ServerArgs: []string{"--v=1"},
		// Notice a stopped kubelet sooner.
		ComponentArgs: map[string][]string{"kube-controller-manager": {"--node-monitor-grace-period=20s"}},
	}, func(started *harness.Env) { env = started }))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type watcher func(context.Context, metav1.ListOptions) (watch.Interface, error)

// object is a type that the clients return.
type object interface {
	metav1.Object
	runtime.Object
}

// observation is one version of an object and the time when the test saw it.
type observation[T object] struct {
	at     time.Time
	object T
}

// recording has every version that a watch reported, in order.
type recording[T object] struct {
	mu      sync.Mutex
	moments []observation[T]
	grown   chan struct{}
}

// recordObject records one object until the test ends. It returns after the first version.
func recordObject[T object](t *testing.T, name string, start watcher) *recording[T] {
	t.Helper()
	f := recordAll[T](t, func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
		options.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, name).String()
		return start(ctx, options)
	})
	f.first(t, contactLimit, "the object", func(T) bool { return true })
	return f
}

// recordAll records all objects of a watch until the test ends.
func recordAll[T object](t *testing.T, start watcher) *recording[T] {
	t.Helper()
	f := &recording[T]{grown: make(chan struct{})}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			// Without a resourceVersion, a watch starts with the current objects.
			if stream, err := start(ctx, metav1.ListOptions{}); err == nil {
				f.take(ctx, stream)
				stream.Stop()
			}
			// The server may be away: try again.
			select {
			case <-ctx.Done():
			case <-time.After(50 * time.Millisecond):
			}
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	return f
}

func (f *recording[T]) take(ctx context.Context, stream watch.Interface) {
	for {
		select {
		case <-ctx.Done():
			return
		case event, ok := <-stream.ResultChan():
			if !ok {
				return
			}
			if seen, ok := event.Object.(T); ok {
				f.mu.Lock()
				f.moments = append(f.moments, observation[T]{time.Now(), seen})
				close(f.grown)
				f.grown = make(chan struct{})
				f.mu.Unlock()
			}
		}
	}
}

func (f *recording[T]) all() []observation[T] {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.moments)
}

// since returns the versions that were seen at a time or later.
func (f *recording[T]) since(at time.Time) []observation[T] {
	return slices.DeleteFunc(f.all(), func(m observation[T]) bool { return m.at.Before(at) })
}

// first waits for the first version that matches.
func (f *recording[T]) first(t *testing.T, limit time.Duration, what string, matches func(T) bool) observation[T] {
	t.Helper()
	return f.firstSince(t, time.Time{}, limit, what, matches)
}

// firstSince waits for the first version that matches, and ignores those seen before a time.
func (f *recording[T]) firstSince(t *testing.T, since time.Time, limit time.Duration, what string, matches func(T) bool) observation[T] {
	t.Helper()
	deadline := time.NewTimer(limit + harness.Loaded)
	defer deadline.Stop()
	for {
		f.mu.Lock()
		moments, grown := f.moments, f.grown
		f.mu.Unlock()
		for _, m := range moments {
			if !m.at.Before(since) && matches(m.object) {
				return m
			}
		}
		select {
		case <-grown:
		case <-deadline.C:
			text := "nothing was seen"
			if len(moments) > 0 {
				last := moments[len(moments)-1].object.DeepCopyObject().(T)
				last.SetManagedFields(nil)
				data, _ := yaml.Marshal(last)
				text = string(data)
			}
			t.Fatalf("%s: not within %s\n%s", what, limit, text)
		case <-t.Context().Done():
			t.Fatalf("%s: the test ended", what)
		}
	}
}

// until waits until missing returns "" for an object, and returns that version. Otherwise missing returns what is wrong.
func until[T object](t *testing.T, limit time.Duration, name string, get func(context.Context, string, metav1.GetOptions) (T, error), missing func(T) string) T {
	t.Helper()
	var last T
	harness.Eventually(t, limit, func() string {
		seen, err := get(t.Context(), name, metav1.GetOptions{})
		if err != nil {
			return name + ": " + err.Error()
		}
		last = seen
		if why := missing(seen); why != "" {
			bare := seen.DeepCopyObject().(T)
			bare.SetManagedFields(nil)
			text, _ := yaml.Marshal(bare)
			return fmt.Sprintf("%s %s\n%s", name, why, text)
		}
		return ""
	})
	return last
}

// condition returns a condition as "Status Reason", or "" if it is not set.
func condition(conditions []metav1.Condition, kind string) string {
	found := meta.FindStatusCondition(conditions, kind)
	if found == nil {
		return ""
	}
	return string(found.Status) + " " + found.Reason
}

// eventsOn returns the Events about an object as "Type Reason: message". Repeated Events are repeated.
func eventsOn(t *testing.T, namespace, kind, name string) []string {
	t.Helper()
	list, err := env.Host().CoreV1().Events(namespace).List(t.Context(), metav1.ListOptions{})
	must(t, err)
	var lines []string
	for _, event := range list.Items {
		if event.InvolvedObject.Kind != kind || event.InvolvedObject.Name != name {
			continue
		}
		for range max(1, event.Count) {
			lines = append(lines, fmt.Sprintf("%s %s: %s", event.Type, event.Reason, event.Message))
		}
	}
	return lines
}

// withReason selects the lines of eventsOn that have a type and a reason.
func withReason(lines []string, kind, reason string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !strings.HasPrefix(line, kind+" "+reason+":") })
}

// waitForEvents waits for Events with a type and a reason about a Unit, and returns them.
func waitForEvents(t *testing.T, namespace, unit, kind, reason string) []string {
	t.Helper()
	var lines []string
	harness.Eventually(t, settleLimit, func() string {
		all := eventsOn(t, namespace, "Unit", unit)
		if lines = withReason(all, kind, reason); len(lines) == 0 {
			return fmt.Sprintf("no Event %s on Unit %s: %q", reason, unit, all)
		}
		return ""
	})
	return lines
}

func isConflict(err error) bool { return apierrors.IsConflict(err) }

// expectConflict fails the test unless err is a conflict (409) that contains all words.
func expectConflict(t *testing.T, what string, err error, words ...string) {
	t.Helper()
	if !apierrors.IsConflict(err) {
		t.Errorf("%s: %v, want a conflict", what, errors.Join(err))
		return
	}
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("%s: %v does not say %q", what, err, word)
		}
	}
}
