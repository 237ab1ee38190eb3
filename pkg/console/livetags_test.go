package console

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Req: U-04
func TestLiveTagsAreCurrentOnlyWhileTheyAreSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		streams := make(chan *watch.FakeWatcher, 2)
		target := frontend.Target{WatchTags: func(context.Context, string, string, ...string) (watch.Interface, error) {
			select {
			case stream := <-streams:
				return stream, nil
			default:
				return nil, errors.New("connection refused")
			}
		}}
		first := watch.NewFake()
		second := watch.NewFake()
		streams <- first
		s := &session{cluster: newCluster(t.Context(), frontend.RealTimers(), target), wake: make(chan struct{}, 1)}
		live := s.startStream("mixer", nil)
		look := func(what string, count int, current bool) {
			t.Helper()
			synctest.Wait()
			tags, now, _ := live.tags()
			assert.Len(t, tags, count, what)
			assert.Equal(t, current, now, what)
		}
		first.Add(plugintest.MixerTags())
		look("after the first values", 4, true)
		first.Modify(&physical.UnitTags{Removed: []physical.TagReference{{Tag: "valve-1/open"}}})
		look("after a tag was removed", 3, true)
		time.Sleep(frontend.StreamQuiet + time.Second)
		look("after a silence", 3, false)
		first.Action(watch.Bookmark, &physical.UnitTags{})
		time.Sleep(time.Second)
		look("after a bookmark", 3, true)
		complete := &physical.UnitTags{ObservedAt: new(metav1.NowMicro())}
		first.Modify(complete)
		for range frontend.StreamQuiet/time.Second + 1 {
			time.Sleep(time.Second)
			first.Modify(&physical.UnitTags{Items: plugintest.MixerTags().Items[:1]})
		}
		look("while the server is slow to send all changes", 3, false)
		first.Modify(complete)
		look("after it has sent all changes", 3, true)
		first.Stop()
		look("without a stream", 3, false)
		streams <- second
		time.Sleep(10 * time.Second)
		second.Add(plugintest.MixerTags())
		look("with another stream", 4, true)
		assert.Len(t, s.wake, 1)
	})
}

// Req: R-01
func TestLiveTagsWaitForBusyServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests atomic.Int32
		target := frontend.Target{WatchTags: func(context.Context, string, string, ...string) (watch.Interface, error) {
			requests.Add(1)
			return nil, apierrors.NewTooManyRequests("no room", 5)
		}}
		live := (&session{cluster: newCluster(t.Context(), frontend.RealTimers(), target)}).startStream("mixer", nil)
		time.Sleep(8 * time.Second)
		assert.EqualValues(t, 2, requests.Load())
		_, _, problem := live.tags()
		assert.Equal(t, "No room.", problem)
	})
}

// Req: U-04
func TestRefusedTagsAreExplained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := frontend.Target{WatchTags: func(context.Context, string, string, ...string) (watch.Interface, error) {
			return nil, apierrors.NewForbidden(physical.Resource("units"), "mixer", errors.New("no role"))
		}}
		refused := (&session{cluster: newCluster(t.Context(), frontend.RealTimers(), target)}).startStream("mixer", nil)
		synctest.Wait()
		_, live, problem := refused.tags()
		assert.False(t, live)
		assert.Contains(t, problem, "No role")
	})
}

// Req: R-01
func TestPlantExplainsTilesWithoutValues(t *testing.T) {
	for name, test := range map[string]struct {
		tiles   int
		err     error
		problem string
	}{
		"a whole site":   {200, apierrors.NewServiceUnavailable("the runtime starts"), "^$"},
		"too many tiles": {maxStreams + 1, apierrors.NewServiceUnavailable("the runtime starts"), "at most"},
		"a full server":  {1, apierrors.NewTooManyRequests("no room", 5), "No room"},
		"no permission":  {1, apierrors.NewForbidden(physical.Resource("units"), "0", errors.New("no role")), "No role"},
	} {
		synctest.Test(t, func(t *testing.T) {
			target := frontend.Target{WatchTags: func(context.Context, string, string, ...string) (watch.Interface, error) {
				return nil, test.err
			}}
			s := &session{cluster: newCluster(t.Context(), frontend.RealTimers(), target), streams: map[string]*stream{}}
			for i := range test.tiles {
				s.visibleUnits = append(s.visibleUnits, strconv.Itoa(i))
			}
			s.followTags(snapshot.Empty("site-a"))
			synctest.Wait()
			assert.Regexp(t, test.problem, s.valuesProblem(), name)
		})
	}
}
