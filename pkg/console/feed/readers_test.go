package feed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// controlRoom is a replica of the shared console, and the objects of its cluster.
type controlRoom struct {
	feeds   Feeds
	objects clienttesting.ObjectTracker
}

// smallRoom has the Unit mixing, its device and an alarm.
func smallRoom() *controlRoom {
	part := &physical.ControlModule{ObjectMeta: named("mixing")}
	part.Spec.UnitRef.Name = "mixing"
	part.Spec.Tags = []physical.Tag{{Name: "speed", IOModuleRef: physical.IOModuleReference{Name: "pump"}}}
	return &controlRoom{objects: fake.NewSimpleClientset(mixing(physical.UnitRunning), part, &physical.IOModule{ObjectMeta: named("pump")},
		&physical.Alarm{ObjectMeta: named("hot")}).Tracker()}
}

func named(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "site-a", Name: name} }

func mixing(state physical.UnitState) *physical.Unit {
	return &physical.Unit{ObjectMeta: named("mixing"), Status: physical.UnitStatus{State: state}}
}

// hold changes the state of the Unit mixing to Held.
func (room *controlRoom) hold(t *testing.T) {
	t.Helper()
	require.NoError(t, room.objects.Update(physical.SchemeGroupVersion.WithResource("units"), mixing(physical.UnitHeld), "site-a"))
	synctest.Wait()
}

// user has credentials of their own, and one page of site-a. The cluster never ends the user's watches.
type user struct {
	*Reader
	// stop closes the page.
	stop context.CancelFunc
	// rules are those of RBAC.
	rules atomic.Pointer[[]authorizationv1.ResourceRule]
	// lookupErr fails the lookup of permissions, and readErr each list and watch.
	lookupErr, readErr atomic.Pointer[error]
	// slow makes each list take 10 s, and hangs makes each lookup of permissions wait for its end.
	slow, hangs atomic.Bool

	mu      sync.Mutex
	watches []*watch.RaceFreeFakeWatcher
}

var allRules = []authorizationv1.ResourceRule{{Verbs: []string{"*"}, APIGroups: []string{"*"}, Resources: []string{"*"}}}

func mayRead(resources ...string) []authorizationv1.ResourceRule {
	return []authorizationv1.ResourceRule{{Verbs: []string{"list", "watch"}, APIGroups: []string{"*"}, Resources: resources}}
}

func (room *controlRoom) open(ctx context.Context, rules []authorizationv1.ResourceRule) *user {
	u := &user{}
	u.rules.Store(&rules)
	u.lookupErr.Store(new(error))
	u.readErr.Store(new(error))
	server := &fake.Clientset{}
	server.AddReactor("list", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
		if err := *u.readErr.Load(); err != nil {
			return true, nil, err
		}
		return clienttesting.ObjectReaction(room.objects)(action)
	})
	server.AddWatchReactor("*", func(action clienttesting.Action) (bool, watch.Interface, error) {
		if err := *u.readErr.Load(); err != nil {
			return true, nil, err
		}
		stream, err := room.objects.Watch(action.GetResource(), action.GetNamespace())
		u.mu.Lock()
		defer u.mu.Unlock()
		u.watches = append(u.watches, stream.(*watch.RaceFreeFakeWatcher))
		return true, stream, err
	})
	live := frontend.Live{
		Rules: func(ctx context.Context, _ string) (authorizationv1.SubjectRulesReviewStatus, error) {
			if u.hangs.Load() {
				<-ctx.Done()
				return authorizationv1.SubjectRulesReviewStatus{}, ctx.Err()
			}
			return authorizationv1.SubjectRulesReviewStatus{ResourceRules: *u.rules.Load()}, *u.lookupErr.Load()
		},
	}
	// The delay is outside the fake client, because that holds a lock during each request.
	kinds := KindsOf(server, "site-a")
	for i, prompt := range kinds {
		kinds[i].list = func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			if u.slow.Load() {
				time.Sleep(10 * time.Second)
			}
			return prompt.list(ctx, options)
		}
	}
	ctx, u.stop = context.WithCancel(ctx)
	u.Reader = room.feeds.Join("site-a", kinds, frontend.RealTimers())
	go func() {
		defer room.feeds.Leave(u.Reader)
		u.CheckAccess(ctx, live, false)
	}()
	return u
}

// openNow opens a page, and waits until it has the site.
func (room *controlRoom) openNow(t *testing.T, rules []authorizationv1.ResourceRule) *user {
	u := room.open(t.Context(), rules)
	synctest.Wait()
	u.sees()
	return u
}

func (u *user) sees() *snapshot.Site {
	s, _ := u.Snapshot()
	return s
}

func (u *user) openWatches() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(u.watches), (*watch.RaceFreeFakeWatcher).IsStopped))
}

func (u *user) endWatches() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, stream := range u.watches {
		stream.Stop()
	}
}

// assertHeld expects that the page is current after hold.
func (u *user) assertHeld(t *testing.T) {
	t.Helper()
	s := u.sees()
	require.Contains(t, s.Units, "mixing")
	assert.Equal(t, physical.UnitHeld, s.Units["mixing"].Status.State)
	assert.Empty(t, s.LostReason)
	assert.Empty(t, s.Denied)
}

// Req: U-06
func TestPagesShareOneCopyOfASite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		room := smallRoom()
		first := room.openNow(t, allRules)
		second := room.openNow(t, allRules)
		viewer := room.openNow(t, mayRead("*"))
		room.hold(t)
		viewer.assertHeld(t)
		assert.Same(t, first.sees(), second.sees())
		assert.Same(t, first.sees().Units["mixing"], viewer.sees().Units["mixing"])
		assert.Same(t, first.sees().Dependencies, viewer.sees().Dependencies)
		assert.Equal(t, []int{len(first.kinds), 0, 0}, []int{first.openWatches(), second.openWatches(), viewer.openWatches()})
		assert.True(t, first.sees().Permissions.Allow(access.Acknowledge, "hot"))
		assert.False(t, viewer.sees().Permissions.Allow(access.Acknowledge, "hot"))
	})
}

// Req: U-06
func TestPageGetsOnlyTheKindsOfItsUser(t *testing.T) {
	rule := func(verb, group string, names ...string) []authorizationv1.ResourceRule {
		return []authorizationv1.ResourceRule{{
			Verbs: strings.Fields(verb), APIGroups: []string{group}, Resources: []string{"*"}, ResourceNames: names,
		}}
	}
	for name, test := range map[string]struct {
		rules []authorizationv1.ResourceRule
		// want counts Units, devices, alarms, and the devices that the Unit needs.
		want string
	}{
		"all":                {mayRead("*"), "1 1 1 1"},
		"no role":            {nil, "0 0 0 0"},
		"only Units":         {mayRead("units"), "1 0 0 0"},
		"only alarms":        {mayRead("alarms"), "0 0 1 0"},
		"only a subresource": {mayRead("units/tags", "*/status"), "0 0 0 0"},
		"only get and list":  {rule("get list", "*"), "0 0 0 0"},
		"only watch":         {rule("watch", "*"), "0 0 0 0"},
		"only by name":       {rule("*", "*", "mixing", "pump", "hot"), "0 0 0 0"},
		"another group":      {rule("*", "apps"), "0 0 0 0"},
	} {
		synctest.Test(t, func(t *testing.T) {
			room := smallRoom()
			room.openNow(t, allRules)
			s := room.openNow(t, test.rules).sees()
			assert.Equal(t, test.want, fmt.Sprint(len(s.Units), len(s.Modules), len(s.Alarms), len(s.Needs["mixing"])), name)
			assert.True(t, s.Synced, name)
			assert.Equal(t, len(s.Units) == 0, slices.Contains(s.Denied, snapshot.ResourceUnits), name)
		})
	}
}

// Req: U-06
func TestOtherSiteHasItsOwnFeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		room := smallRoom()
		room.openNow(t, allRules)
		other := room.feeds.Join("site-b", KindsOf(fake.NewSimpleClientset(), "site-b"), frontend.RealTimers())
		defer room.feeds.Leave(other)
		other.permit(access.User{Readable: []string{snapshot.ResourceUnits}})
		synctest.Wait()
		s, _ := other.Snapshot()
		assert.True(t, s.Synced)
		assert.Empty(t, s.Units)
	})
}

// Req: U-06
func TestRevokedUserLosesTheSiteAndStallsNoPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		room := smallRoom()
		revoked := room.openNow(t, allRules)
		other := room.openNow(t, allRules)
		revoked.rules.Store(new(mayRead(snapshot.ResourceModules)))
		time.Sleep(accessEvery)
		synctest.Wait()
		room.hold(t)
		assert.Empty(t, revoked.sees().Units)
		assert.Len(t, revoked.sees().Modules, 1)
		assert.LessOrEqual(t, revoked.openWatches(), 1)
		other.assertHeld(t)

		revoked.rules.Store(&allRules)
		time.Sleep(accessEvery)
		synctest.Wait()
		revoked.assertHeld(t)
	})
}

// Req: U-06
func TestUnconfirmedUserGetsNothingNew(t *testing.T) {
	for cause, after := range map[error]time.Duration{
		apierrors.NewUnauthorized("the token has expired"): accessEvery,
		errors.New("connection refused"):                   accessLease + RetryEvery,
	} {
		synctest.Test(t, func(t *testing.T) {
			room := smallRoom()
			lost := room.openNow(t, allRules)
			other := room.openNow(t, allRules)
			lost.lookupErr.Store(&cause)
			time.Sleep(after)
			synctest.Wait()
			room.hold(t)
			assert.Equal(t, physical.UnitRunning, lost.sees().Units["mixing"].Status.State, cause)
			assert.NotEmpty(t, lost.sees().LostReason, cause)
			assert.Zero(t, lost.openWatches(), cause)
			other.assertHeld(t)

			lost.lookupErr.Store(new(error))
			time.Sleep(RetryEvery)
			synctest.Wait()
			lost.assertHeld(t)
		})
	}
}

// Req: U-06
func TestHangingLookupEndsAccessInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		room := smallRoom()
		lost := room.openNow(t, allRules)
		lost.hangs.Store(true)
		time.Sleep(30 * time.Second)
		synctest.Wait()
		room.hold(t)
		assert.Equal(t, physical.UnitRunning, lost.sees().Units["mixing"].Status.State)
		assert.NotEmpty(t, lost.sees().LostReason)
	})
}

// Req: U-06
func TestNewPageGetsNothingBeforeItsPermissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		room := smallRoom()
		room.openNow(t, allRules)
		stranger := room.feeds.Join("site-a", nil, frontend.RealTimers())
		defer room.feeds.Leave(stranger)
		before, _ := stranger.Snapshot()
		stranger.freeze(assert.AnError)
		after, _ := stranger.Snapshot()
		assert.False(t, before.Synced)
		assert.False(t, after.Synced, "a page that connects again keeps its rows until the site is read")
		assert.NotEmpty(t, after.LostReason)
		assert.NotZero(t, after.LostAt)
		assert.Empty(t, before.Units)
		assert.Empty(t, after.Units)
	})
}

// Req: U-06
func TestRefusedCredentialsStallNoPage(t *testing.T) {
	for _, refusal := range []error{
		apierrors.NewUnauthorized(""), apierrors.NewForbidden(physical.Resource("units"), "", assert.AnError),
		apierrors.NewTooManyRequests("later", 1), errors.New("connection refused"),
	} {
		synctest.Test(t, func(t *testing.T) {
			room := smallRoom()
			refused := room.openNow(t, allRules)
			other := room.openNow(t, allRules)
			time.Sleep(2 * RetryEvery)
			refused.readErr.Store(&refusal)
			refused.endWatches()
			synctest.Wait()
			room.hold(t)
			other.assertHeld(t)
		})
	}
}

// Req: U-04, U-06
func TestPagesKeepTheSiteDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		room := smallRoom()
		u := room.openNow(t, allRules)
		refused := errors.New("connection refused")
		u.lookupErr.Store(&refused)
		u.readErr.Store(&refused)
		u.endWatches()
		time.Sleep(time.Minute)
		// The kube-apiserver returns before the server.
		u.lookupErr.Store(new(error))
		time.Sleep(time.Minute)
		assert.Len(t, u.sees().Units, 1)
		assert.NotEmpty(t, u.sees().LostReason)
		u.readErr.Store(new(error))
		time.Sleep(2 * RetryEvery)
		room.hold(t)
		u.assertHeld(t)
	})
}

// Req: U-04, U-06
func TestPagesShowEachLongGap(t *testing.T) {
	for name, interrupt := range map[string]func(pages []*user){
		"the first page leaves": func(pages []*user) { pages[0].stop() },
		"all requests fail": func(pages []*user) {
			for _, page := range pages {
				page.readErr.Store(new(error(apierrors.NewTooManyRequests("later", 1))))
			}
			pages[0].endWatches()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				room := smallRoom()
				pages := []*user{room.openNow(t, allRules), room.openNow(t, allRules), room.openNow(t, allRules)}
				time.Sleep(2 * RetryEvery)
				for _, page := range pages {
					page.slow.Store(true)
				}
				interrupt(pages)
				time.Sleep(maxGap + 2*RetryEvery)
				assert.NotEmpty(t, pages[2].sees().LostReason)

				for _, page := range pages {
					page.slow.Store(false)
					page.readErr.Store(new(error))
				}
				time.Sleep(time.Minute)
				room.hold(t)
				pages[2].assertHeld(t)
			})
		})
	}
}

// Req: U-06
func TestFeedEndsWithItsLastPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		room := smallRoom()
		first := room.openNow(t, allRules)
		second := room.openNow(t, allRules)
		stranger := room.openNow(t, nil)
		first.stop()
		synctest.Wait()
		room.hold(t)
		second.assertHeld(t)
		assert.Zero(t, first.openWatches())

		second.stop()
		synctest.Wait()
		assert.Zero(t, second.openWatches())
		cached := stranger.feed.site.Snapshot(access.User{Readable: []string{snapshot.ResourceUnits}})
		assert.Empty(t, cached.Units, "no user may read them")

		stranger.stop()
		synctest.Wait()
		assert.Empty(t, room.feeds.sites)
	})
}
