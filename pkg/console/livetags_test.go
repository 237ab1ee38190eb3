package console

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/client"
)

// Req: U-04
func TestLiveTagsAreCurrentOnlyWhileTheyAreSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		streams := make(chan *watch.FakeWatcher, 2)
		target := client.Target{WatchTags: func(context.Context, string, string, ...string) (watch.Interface, error) {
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
		changes := 0
		live := &liveTags{notify: func() { changes++ }}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() {
			ended <- live.Follow(ctx, client.RealTimers(), target, "mixer")
		}()
		look := func(what string, count int, current bool) {
			t.Helper()
			synctest.Wait()
			tags, now := live.Tags()
			assert.Len(t, tags, count, what)
			assert.Equal(t, current, now, what)
		}
		first.Add(plugintest.MixerTags())
		look("after the first values", 4, true)
		first.Modify(&physical.UnitTags{Removed: []physical.TagReference{{Tag: "valve-1/open"}}})
		look("after a tag was removed", 3, true)
		time.Sleep(client.StreamQuiet + time.Second)
		look("after a silence", 3, false)
		first.Action(watch.Bookmark, &physical.UnitTags{})
		time.Sleep(time.Second)
		look("after a bookmark", 3, true)
		complete := &physical.UnitTags{ObservedAt: new(metav1.NowMicro())}
		first.Modify(complete)
		for range client.StreamQuiet/time.Second + 1 {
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
		cancel()
		err := <-ended
		require.NoError(t, err)
		assert.NotZero(t, changes)
	})
}

// Req: R-01
func TestLiveTagsWaitForBusyServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests atomic.Int32
		target := client.Target{WatchTags: func(context.Context, string, string, ...string) (watch.Interface, error) {
			requests.Add(1)
			return nil, apierrors.NewTooManyRequests("no room", 5)
		}}
		live := &liveTags{notify: func() {}}
		go func() {
			timers := client.RealTimers()
			assert.NoError(t, live.Follow(t.Context(), timers, target, "mixer"))
		}()
		time.Sleep(8 * time.Second)
		assert.EqualValues(t, 2, requests.Load())
		assert.EqualError(t, live.Busy(), "no room")
	})
}
