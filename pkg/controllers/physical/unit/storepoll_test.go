package unit

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	kruntime "k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
)

// Req: P-16b
func TestStorePollReadsEveryPage(t *testing.T) {
	const pages = 3
	requests := 0
	list := func(_ context.Context, options metav1.ListOptions) (*v1alpha1.UnitList, error) {
		want := ""
		if requests > 0 {
			want = fmt.Sprint("page ", requests)
		}
		assert.EqualValues(t, pageSize, options.Limit, "request %d", requests)
		assert.Equal(t, want, options.Continue, "request %d", requests)
		assert.Equal(t, "status.state!=Idle", options.FieldSelector, "request %d", requests)
		requests++
		page := &v1alpha1.UnitList{Items: []v1alpha1.Unit{{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("unit-", requests)}}}}
		if requests < pages {
			page.Continue = fmt.Sprint("page ", requests)
		}
		return page, nil
	}
	var names []string
	err := inPages(t.Context(), list, fields.OneTermNotEqualSelector("status.state", "Idle"), func(u *v1alpha1.Unit) {
		names = append(names, u.Name)
	})
	require.NoError(t, err)
	assert.Equal(t, "[unit-1 unit-2 unit-3]", fmt.Sprint(names))
}

// hangingModules is a client with lists of IOModules that never end.
type hangingModules struct {
	physicalclient.PhysicalV1alpha1Interface
}

func (h hangingModules) IOModules(namespace string) physicalclient.IOModuleInterface {
	return hangingList{h.PhysicalV1alpha1Interface.IOModules(namespace)}
}

type hangingList struct {
	physicalclient.IOModuleInterface
}

func (hangingList) List(ctx context.Context, _ metav1.ListOptions) (*v1alpha1.IOModuleList, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// The store can hang after the store poll has read the Units. Then all namespaces are unreadable, including those not read yet.
//
// Req: P-16b
func TestStorePollHasTimeout(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		for i := range 5 * parallelStorePolls {
			unit := unitIn(isa88.Running)
			unit.Namespace = fmt.Sprint("site-", i)
			unit.Name = "mixer"
			p.store(unitResource, unit)
		}
		informs := informers.NewSharedInformerFactory(p.fake, 0).Physical().V1alpha1()
		contacts, unstored := p.topics()
		c := New(Options{
			ContactChanges:  contacts,
			UnstoredChanges: unstored,
			Outages:         &p.outages,
			OutageChanges:   &p.outages.changes,
			Index:           &sharedindex.Index{Index: plantconfig.NewIndex()},
			Client:          hangingModules{p.fake.PhysicalV1alpha1()},
			Units:           caches.Of(informs.Units()),
			ControlModules:  caches.Of(informs.ControlModules()),
			Modules:         caches.Of(informs.IOModules()),
			Profiles:        caches.Of(informs.DeviceProfiles()),
			Runtimes:        p.runtimes,
			Evidence:        evidence{p},
			Recorder:        &p.events,
			Clock:           clock.RealClock{},
			Wall:            p.clock.Now,
			Tracker:         newTracker(),
		})
		defer c.queue.ShutDown()
		began := time.Now()
		failed := c.pollStore(t.Context())
		took := time.Since(began)
		assert.Equal(t, reconcileTimeout, took)
		assert.Len(t, failed, 5*parallelStorePolls, "after %s", took)
	})
}

// A namespace with IOModules that take too long to read must not stop the desired states of others.
//
// Req: P-16b
func TestStorePollIsolatesNamespaces(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Running, "flow")
		other := unitIn(isa88.Running)
		other.Namespace = "other"
		other.Name = "mixer"
		p.store(unitResource, other)
		p.fake.PrependReactor("list", "iomodules", func(action clienttesting.Action) (bool, kruntime.Object, error) {
			return action.GetNamespace() == "other", nil, context.DeadlineExceeded
		})
		p.lead()
		time.Sleep(2 * storePollPeriod)
		p.runtimes.set("reactor", func(u *fakeRuntime) { u.reported.Runtime.BootID = "restarted" })
		p.runtimes.set("mixer", func(u *fakeRuntime) { u.reported.Runtime.BootID = "restarted" })
		synctest.Wait()
		p.runtimes.mu.Lock()
		defer p.runtimes.mu.Unlock()
		assert.Equal(t, isa88.Running, p.runtimes.of("reactor").desired.State, "reactor")
		got := p.runtimes.of("mixer").desired
		assert.False(t, isa88.Holdable(got.State), "mixer with unreadable modules: have desired state %+v", got)
	})
}
