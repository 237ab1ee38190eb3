//go:build extended

package server

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// load writes ControlModules with parallel writers and records the acknowledged writes. Each writer creates objects one after the other,
// changes them, and deletes every third.
type load struct {
	namespace, name         string
	attempted, acknowledged atomic.Int64

	mu sync.Mutex
	// acked has the result of the last acknowledged write of each object.
	acked map[string]ackedState
	// unsettled has the objects with a failed write, which may or may not be stored.
	unsettled map[string]string
	versions  map[int64]string
	failures  []string
}

type ackedState struct {
	version int64
	deleted bool
	// step is the annotation that the write sets.
	step string
}

func newLoad(namespace, name string) *load {
	return &load{
		namespace: namespace, name: name, acked: map[string]ackedState{}, unsettled: map[string]string{}, versions: map[int64]string{},
	}
}

// pause is the delay after a failed write.
const pause = 20 * time.Millisecond

// run writes until the context ends. Writes fail while the server is unavailable. The writer then pauses and continues with the
// next object.
func (l *load) run(ctx context.Context, client versioned.Interface, writers int) {
	var group sync.WaitGroup
	for writer := range writers {
		group.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				if !l.writeObject(ctx, client, fmt.Sprintf("%s-%d-%d", l.name, writer, i), i%3 == 2) {
					select {
					case <-ctx.Done():
					case <-time.After(pause):
					}
				}
			}
		})
	}
	group.Wait()
}

func (l *load) writeObject(ctx context.Context, client versioned.Interface, name string, remove bool) bool {
	modules := client.PhysicalV1alpha1().ControlModules(l.namespace)
	meta := metav1.ObjectMeta{Name: name, Labels: map[string]string{"load": l.name}, Annotations: map[string]string{"step": "created"}}

	if !l.write(name, "created", func() (string, error) {
		object, err := modules.Create(ctx, controlModule(meta), metav1.CreateOptions{})
		return object.GetResourceVersion(), err
	}) {
		return false
	}
	if !l.write(name, "changed", func() (string, error) {
		object, err := modules.Patch(ctx, name, types.MergePatchType, []byte(`{"metadata":{"annotations":{"step":"changed"}}}`),
			metav1.PatchOptions{})
		return object.GetResourceVersion(), err
	}) {
		return false
	}
	return !remove || l.write(name, "deleted", func() (string, error) {
		return "", modules.Delete(ctx, name, metav1.DeleteOptions{})
	})
}

// write does one write and records its outcome. It reports whether the write was acknowledged.
func (l *load) write(name, step string, do func() (string, error)) bool {
	l.attempted.Add(1)
	version, err := do()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.unsettled[name] = step
		// A server that starts or stops may return other errors. These errors are always wrong, because the writer has all permissions.
		if apierrors.IsNotFound(err) || apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) || apierrors.IsInvalid(err) ||
			apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) {
			l.failures = append(l.failures, fmt.Sprintf("%s of %s: %v", step, name, err))
		}
		return false
	}
	l.acknowledged.Add(1)
	state := ackedState{step: step, deleted: step == "deleted"}
	if !state.deleted {
		state.version, err = strconv.ParseInt(version, 10, 64)
		if err != nil {
			l.failures = append(l.failures, fmt.Sprintf("%s of %s: resourceVersion %q", step, name, version))
		}
		l.versions[state.version] = name
	}
	l.acked[name] = state
	return true
}

// verify fails the test if an acknowledged write is not in the store. A newer version is correct if an unacknowledged write or a controller
// made it. Controllers do not change the step.
func (l *load) verify(t *testing.T, client versioned.Interface) {
	t.Helper()
	var list *v1alpha1.ControlModuleList
	// A loaded aggregator can store a failed check of the server after the server has become ready.
	harness.Within(20*time.Second).NoError(t, func() (err error) {
		list, err = client.PhysicalV1alpha1().ControlModules(l.namespace).List(t.Context(), metav1.ListOptions{})
		return err
	})
	type stored struct {
		version int64
		step    string
	}
	present := map[string]stored{}
	for _, item := range list.Items {
		if item.Labels["load"] != l.name {
			continue
		}
		version, err := strconv.ParseInt(item.ResourceVersion, 10, 64)
		require.NoError(t, err)
		present[item.Name] = stored{version, item.Annotations["step"]}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	for i, failure := range l.failures {
		if i == 10 {
			t.Errorf("and %d more", len(l.failures)-i)
			break
		}
		t.Error(failure)
	}
	lost := 0
	for name, want := range l.acked {
		got, there := present[name]
		pending := l.unsettled[name]
		switch {
		case want.deleted && there:
			lost++
			t.Errorf("%s: its deletion was acknowledged, and it is there", name)
		case !want.deleted && !there && pending != "deleted":
			lost++
			t.Errorf("%s: acknowledged with version %d, and it is gone", name, want.version)
		case !want.deleted && there && got.version < want.version:
			lost++
			t.Errorf("%s: acknowledged with version %d, stored with %d", name, want.version, got.version)
		case !want.deleted && there && got.version == want.version && got.step != want.step:
			lost++
			t.Errorf("%s: acknowledged as %s, stored as %s", name, want.step, got.step)
		case !want.deleted && there && got.version > want.version && got.step != want.step && pending != "changed":
			lost++
			t.Errorf("%s: acknowledged as %s with version %d, stored as %s with %d, and no client wrote it",
				name, want.step, want.version, got.step, got.version)
		}
		require.LessOrEqual(t, lost, 10, "and more")
	}
	for name := range maps.Keys(present) {
		if _, acked := l.acked[name]; !acked {
			assert.NotEmpty(t, l.unsettled[name], "%s: no client wrote it", name)
		}
	}
}
