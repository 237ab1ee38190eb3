package feed

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Req: U-04
func TestFeedKnowsWhenItIsOutdated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The server responds with this stream, or refuses if it is nil.
		var stream atomic.Pointer[watch.FakeWatcher]
		stream.Store(watch.NewFake())
		refuse := func() error {
			if stream.Load() == nil {
				return errors.New("connection refused")
			}
			return nil
		}
		kinds := []Kind{{
			resource: snapshot.ResourceUnits,
			list: func(context.Context, metav1.ListOptions) (runtime.Object, error) {
				return &physical.UnitList{
					ListMeta: metav1.ListMeta{ResourceVersion: "7"}, Items: []physical.Unit{*mixing(physical.UnitRunning)},
				}, refuse()
			},
			watch: func(context.Context, metav1.ListOptions) (watch.Interface, error) {
				if err := refuse(); err != nil {
					return nil, err
				}
				return stream.Load(), nil
			},
		}}
		all := &Feeds{}
		r := all.Join("site-a", kinds, frontend.RealTimers())
		defer all.Leave(r)
		r.permit(access.User{Readable: []string{snapshot.ResourceUnits}})
		look := func(what string, lost bool) {
			t.Helper()
			synctest.Wait()
			s, _ := r.Snapshot()
			assert.NotEqual(t, lost, s.LostAt.IsZero(), what)
			assert.True(t, s.Synced, what)
			assert.Len(t, s.Units, 1, what)
		}
		look("after the start", false)
		expired := stream.Swap(watch.NewFake())
		expired.Error(&apierrors.NewResourceExpired("too old resource version").ErrStatus)
		look("after a version expired", false)
		time.Sleep(2 * RetryEvery)
		stream.Swap(nil).Stop()
		time.Sleep(2 * RetryEvery)
		look("without a connection", true)
		stream.Store(watch.NewFake())
		time.Sleep(2 * RetryEvery)
		look("when it is back", false)
	})
}

// Req: R-05, U-04
func TestUnreadableAlarmsAreReported(t *testing.T) {
	f := newFeed("site-a", []Kind{{resource: snapshot.ResourceAlarms}}, frontend.RealTimers())
	for _, step := range []struct {
		problem error
		want    string
	}{
		{apierrors.NewNotFound(physical.Resource("alarms"), ""), "^The server has no alarms"},
		{errors.New("connection refused"), "connection refused"},
		{apierrors.NewForbidden(physical.Resource("alarms"), "", errors.New("no")), "^You do not have permission"},
		{nil, "^$"},
	} {
		f.report(snapshot.ResourceAlarms, step.problem)
		s := f.site.Snapshot(access.User{Readable: []string{snapshot.ResourceAlarms}})
		assert.Regexp(t, step.want, s.AlarmsProblem)
	}
}
