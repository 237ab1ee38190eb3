package precedence

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/storage"

	"github.com/fieldplane/fieldplane/pkg/testkit"
)

const commitTime = time.Millisecond

// versioned is a store of one object that has only a version. As in etcd, an update starts again if another one is stored first.
type versioned struct {
	storage.Interface
	version atomic.Uint64
}

func (v *versioned) GuaranteedUpdate(
	ctx context.Context, _ string, _ runtime.Object, _ bool, _ *storage.Preconditions, try storage.UpdateFunc, _ runtime.Object,
) error {
	for {
		read := v.version.Load()
		if _, _, err := try(nil, storage.ResponseMeta{ResourceVersion: read}); err != nil {
			return err
		}
		time.Sleep(commitTime)
		if ctx.Err() != nil || v.version.CompareAndSwap(read, read+1) {
			return ctx.Err()
		}
	}
}

type fixture struct {
	versioned
	order *Order
}

func newFixture() *fixture { return &fixture{order: New(nil, "")} }

// update calls admit in each attempt, and returns the number of attempts.
func (f *fixture) update(ctx context.Context, caller string, admit func(version uint64) error) (attempts int, err error) {
	ctx = request.WithUser(ctx, &user.DefaultInfo{Name: caller})
	try := func(_ runtime.Object, meta storage.ResponseMeta) (runtime.Object, *uint64, error) {
		attempts++
		return nil, nil, admit(meta.ResourceVersion)
	}
	err = store{&f.versioned, f.order}.GuaranteedUpdate(ctx, "mixer", nil, false, nil, try, nil)
	return attempts, err
}

// takes returns an admission that accepts after a time.
func takes(d time.Duration) func(uint64) error {
	return func(uint64) error {
		time.Sleep(d)
		return nil
	}
}

// reconcile reads the object, decides for a time, and writes if the object has not changed.
func (f *fixture) reconcile(ctx context.Context, decision time.Duration) error {
	read := f.version.Load()
	time.Sleep(decision)
	_, err := f.update(ctx, user.APIServerUser, func(version uint64) error {
		if version != read {
			return apierrors.NewConflict(schema.GroupResource{}, "mixer", errors.New("it is newer"))
		}
		return nil
	})
	return err
}

// edit starts clients that write all the time.
func (f *fixture) edit(ctx context.Context, clients, users int, webhook func() time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var editing sync.WaitGroup
	for i := range clients {
		admit := takes(webhook())
		editing.Go(func() {
			for ctx.Err() == nil {
				_, _ = f.update(ctx, fmt.Sprint("editor-", i%users), admit)
			}
		})
	}
	return func() {
		cancel()
		editing.Wait()
	}
}

// Req: I-15, P-16
func TestEditorsCannotStarveHolds(t *testing.T) {
	for seed := range testkit.Cases(30, 300) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			f := newFixture()
			slowest := []time.Duration{time.Millisecond, 100 * time.Millisecond, 10 * time.Second}[random.IntN(3)]
			webhook := func() time.Duration { return time.Duration(random.Int64N(int64(slowest))) }
			stop := f.edit(t.Context(), 1+random.IntN(100), 1+random.IntN(20), webhook)
			defer stop()
			time.Sleep(10*commitTime + webhook())

			began := time.Now()
			attempts, err := f.update(Urgent(t.Context()), "editor-0", takes(5*time.Millisecond))
			require.NoError(t, err)
			assert.LessOrEqual(t, attempts, 3, "seed %d: attempts of the command", seed)
			assert.Less(t, time.Since(began), firstPause, "seed %d: the command has waited", seed)
			assert.NoError(t, f.reconcile(t.Context(), 20*time.Millisecond), "seed %d: the decision on the command", seed)

			// A fault has no command before it.
			for decision, allowed := range map[time.Duration]int{20 * time.Millisecond: 2, 700 * time.Millisecond: 6} {
				time.Sleep(10*commitTime + webhook()/100)
				for conflicts := 1; f.reconcile(t.Context(), decision) != nil; conflicts++ {
					require.LessOrEqual(t, conflicts, allowed, "seed %d: conflicts of a decision that takes %s", seed, decision)
				}
			}
			stop()
			assert.Empty(t, f.order.queues)
			assert.Empty(t, f.order.reservations)
		})
	}
}

func TestWritesOfOneUserNeverStartAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture()
		defer f.edit(t.Context(), 100, 1, func() time.Duration { return time.Millisecond })()
		synctest.Wait()
		attempts, err := f.update(t.Context(), "editor-0", takes(time.Second))
		require.NoError(t, err)
		assert.Equal(t, 1, attempts)
	})
}

func TestUsersWaitOnlyForAMoment(t *testing.T) {
	refuse := func(uint64) error {
		return apierrors.NewConflict(schema.GroupResource{}, "mixer", errors.New("refused"))
	}
	type write func(context.Context, *fixture)
	for name, test := range map[string]struct {
		before write
		wait   time.Duration
	}{
		"write of the server": {func(ctx context.Context, f *fixture) { _ = f.reconcile(ctx, 0) }, 0},
		"refused command":     {func(ctx context.Context, f *fixture) { _, _ = f.update(Urgent(ctx), "operator", refuse) }, 0},
		"webhook of another user": {func(ctx context.Context, f *fixture) {
			go f.update(ctx, "editor", func(uint64) error { <-ctx.Done(); return ctx.Err() })
		}, 0},
		"conflict without another attempt": {func(ctx context.Context, f *fixture) {
			_, _ = f.update(ctx, user.APIServerUser, refuse)
		}, firstPause},
		"endless conflicts": {func(ctx context.Context, f *fixture) {
			go func() {
				for ctx.Err() == nil {
					_, _ = f.update(ctx, user.APIServerUser, refuse)
					select {
					case <-time.After(7 * time.Millisecond):
					case <-ctx.Done():
					}
				}
			}()
			time.Sleep(time.Minute)
		}, maxWait},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture()
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			test.before(ctx, f)
			synctest.Wait()
			began := time.Now()
			_, err := f.update(ctx, "operator", takes(0))
			assert.NoError(t, err, name)
			assert.LessOrEqual(t, time.Since(began), test.wait+commitTime, name)
			cancel()
			time.Sleep(2 * forgetAfter)
			synctest.Wait()
			assert.Empty(t, f.order.reservations, name)
		})
	}
}
