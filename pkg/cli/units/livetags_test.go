package units

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/internal/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// Req: U-04
func TestLiveTagsAreCurrentOnlyWhileTheyAreSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		streams := make(chan *watch.FakeWatcher, 2)
		target := connection.Target{WatchTags: func(context.Context, string, string, ...string) (watch.Interface, error) {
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
		live := &LiveTags{Changed: func() { changes++ }}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() {
			ended <- live.Follow(ctx, connection.Environment{Terminal: terminal.New(genericiooptions.IOStreams{})}, target, "mixer")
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
		first.Modify(&v1alpha1.UnitTags{Removed: []v1alpha1.TagReference{{ControlModule: "valve-1", Name: "open"}}})
		look("after a tag was removed", 3, true)
		time.Sleep(streamQuiet + time.Second)
		look("after a silence", 3, false)
		first.Action(watch.Bookmark, &v1alpha1.UnitTags{})
		time.Sleep(time.Second)
		look("after a bookmark", 3, true)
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
