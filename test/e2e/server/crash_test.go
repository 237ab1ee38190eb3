//go:build extended

package server

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req. Writes go through the aggregator, as a user's do.
func TestAcknowledgedWritesSurviveKill(t *testing.T) {
	testkit.Nightly(t, "TestWatchContinuesAfterKill and pkg/etcd")
	ensureRunning(t)
	namespace := env.Namespace(t)
	client := env.Admin(t)
	var loads []*load

	// The informer runs during all kills, like that of a user's controller.
	factory := informers.NewSharedInformerFactoryWithOptions(client, 0, informers.WithNamespace(namespace))
	informer := factory.Physical().V1alpha1().ControlModules().Informer()
	factory.Start(t.Context().Done())
	require.True(t, cache.WaitForCacheSync(t.Context().Done(), informer.HasSynced), "the informer did not sync")

	// Kill the server after this number of acknowledged writes.
	for round, kill := range []int64{20, 400, 1200} {
		t.Run(fmt.Sprintf("killed after %d writes", kill), func(t *testing.T) {
			ensureRunning(t)
			written := newLoad(namespace, fmt.Sprintf("round-%d", round))
			loads = append(loads, written)
			ctx, stop := context.WithCancel(t.Context())
			var writers sync.WaitGroup
			writers.Go(func() { written.run(ctx, client, 32) })
			harness.Within(3*time.Minute).NoError(t, func() error {
				if done := written.acknowledged.Load(); done < kill {
					return fmt.Errorf("%d writes were acknowledged, want %d", done, kill)
				}
				return nil
			})
			// The writers continue while the server is unavailable and while it starts.
			env.Installation.Kill()
			ensureRunning(t)
			stop()
			writers.Wait()
			// Also check the writes before earlier kills.
			for _, load := range loads {
				load.verify(t, client)
			}
		})
	}
	t.Run("the informer holds what the store holds", func(t *testing.T) {
		harness.Within(45*time.Second).NoError(t, func() error { return sameObjects(t, client, informer.GetStore(), namespace) })
	})
}

// sameObjects compares an informer's store with a list, by name and version.
func sameObjects(t *testing.T, client versioned.Interface, store cache.Store, namespace string) error {
	list, err := client.PhysicalV1alpha1().ControlModules(namespace).List(t.Context(), metav1.ListOptions{})
	if err != nil {
		return err
	}
	want := map[string]string{}
	got := map[string]string{}
	for _, item := range list.Items {
		want[item.Name] = item.ResourceVersion
	}
	for _, item := range store.List() {
		module := item.(*physicalv1alpha1.ControlModule)
		got[module.Name] = module.ResourceVersion
	}
	if !maps.Equal(want, got) {
		return fmt.Errorf("the informer holds %d objects, the store %d, or other versions of them", len(got), len(want))
	}
	return nil
}

// Req: A-02. A watch continues from the version that it has come to; if the server no longer knows what came next it says so with
// 410 and never leaves anything out.
func TestWatchContinuesAfterKill(t *testing.T) {
	ensureRunning(t)
	namespace := env.Namespace(t)
	client := env.Admin(t)
	modules := client.PhysicalV1alpha1().ControlModules(namespace)
	create := func(name string) string {
		t.Helper()
		object, err := modules.Create(t.Context(), controlModule(metav1.ObjectMeta{Name: name}), metav1.CreateOptions{})
		require.NoError(t, err)
		return object.ResourceVersion
	}
	start := create("first")
	watchFrom := func(version string) watch.Interface {
		t.Helper()
		watcher, err := watchtools.NewRetryWatcherWithContext(t.Context(), version, &cache.ListWatch{
			WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
				return modules.Watch(ctx, options)
			},
		})
		require.NoError(t, err)
		t.Cleanup(watcher.Stop)
		return watcher
	}
	watcher := watchFrom(start)

	want := map[string]string{}
	for kill := range 3 {
		for i := range 5 {
			name := fmt.Sprintf("before-%d-%d", kill, i)
			want[name] = create(name)
		}
		// Wait for the events before the kill: a restarted server only knows later ones.
		require.True(t, expectAdded(t, watcher, want), "410 from a server that was not killed")
		env.Installation.Kill()
		ensureRunning(t)
		for i := range 5 {
			name := fmt.Sprintf("after-%d-%d", kill, i)
			want[name] = create(name)
		}
		if !expectAdded(t, watcher, want) {
			// The store was written after the last event, for example by a controller. A client lists again then.
			list, err := modules.List(t.Context(), metav1.ListOptions{})
			require.NoError(t, err)
			for _, module := range list.Items {
				delete(want, module.Name)
			}
			require.Empty(t, want)
			watcher = watchFrom(list.ResourceVersion)
		}
	}

	t.Run("and gets 410 after a compaction", func(t *testing.T) {
		for _, tc := range []struct {
			name   string
			client versioned.Interface
		}{
			{"through the aggregator", client},
			{"directly", directClient(t, env.Installation.Address())},
		} {
			t.Run(tc.name, func(t *testing.T) {
				watching, err := tc.client.PhysicalV1alpha1().ControlModules(namespace).Watch(t.Context(),
					metav1.ListOptions{ResourceVersion: start})
				if err == nil {
					defer watching.Stop()
					event := <-watching.ResultChan()
					require.Equal(t, watch.Error, event.Type, "the first event is %s of %v", event.Type, event.Object)
					err = apierrors.FromObject(event.Object)
				}
				if !apierrors.IsResourceExpired(err) && !apierrors.IsGone(err) {
					t.Errorf("got %v, want 410", err)
				}
			})
		}
	})
}

// expectAdded reads events until all wanted objects were added in their version. No other object may be added.
// It returns false if the server says with 410 that it no longer knows the next event.
func expectAdded(t *testing.T, watcher watch.Interface, want map[string]string) bool {
	t.Helper()
	timer := time.NewTimer(20 * time.Second)
	defer timer.Stop()
	for len(want) > 0 {
		select {
		case event, open := <-watcher.ResultChan():
			require.True(t, open, "the watch has ended; not seen")
			if event.Type == watch.Error && apierrors.IsResourceExpired(apierrors.FromObject(event.Object)) {
				return false
			}
			// Controllers may modify an object after it is added.
			if event.Type == watch.Bookmark || event.Type == watch.Modified {
				continue
			}
			module, ok := event.Object.(*physicalv1alpha1.ControlModule)
			require.True(t, ok, "%s of %v; not seen", event.Type, event.Object)
			require.Equal(t, watch.Added, event.Type)
			require.Equal(t, want[module.Name], module.ResourceVersion, "%s of %v; not seen", event.Type, event.Object)
			delete(want, module.Name)
		case <-timer.C:
			t.Fatalf("not seen: %v", slices.Sorted(maps.Keys(want)))
		}
	}
	return true
}

// Req
func TestSecondServerOnSameDataDirectoryFails(t *testing.T) {
	ensureRunning(t)
	namespace := env.Namespace(t)
	first := env.Installation.Server()

	second := startServer(t, freePort(t))
	testkit.Receive(t, time.Minute, second.Done(), "the second server's end")
	assert.Equal(t, 1, second.ExitCode())
	for _, want := range []string{"--data-dir", env.Installation.DataDir(), fmt.Sprintf("pid %d on host ", first.Pid())} {
		assert.Contains(t, second.log(), want)
	}

	select {
	case <-first.Done():
		t.Fatalf("the first server has ended: %v", first.Err())
	default:
	}
	// Open new connections to the server and to its store. A second etcd would have replaced the store's socket.
	require.NoError(t, isOK(probeClient(t).get(t.Context(), env.Installation.Address(), "/readyz")))
	for i, client := range []versioned.Interface{env.Admin(t), directClient(t, env.Installation.Address())} {
		object, err := client.PhysicalV1alpha1().ControlModules(namespace).Create(t.Context(),
			controlModule(metav1.ObjectMeta{Name: fmt.Sprintf("module-%d", i)}), metav1.CreateOptions{})
		require.NoError(t, err)
		key := "/fieldplane/physical.fieldplane.dev/controlmodules/" + namespace + "/" + object.Name
		assert.NotEmpty(t, storedValues(t, env.Installation.DataDir(), key)[key])
	}

	t.Run("by whatever name the directory is called", func(t *testing.T) {
		link := filepath.Join(t.TempDir(), "store")
		require.NoError(t, os.Symlink(env.Installation.DataDir(), link))
		second := startServer(t, freePort(t), "--data-dir="+link)
		testkit.Receive(t, time.Minute, second.Done(), "the second server's end")
		assert.Equal(t, 1, second.ExitCode())
		assert.Contains(t, second.log(), "is in use by")
	})
}
