package work

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
)

// Req: I-09
func TestHandlerSkipsVersionsThatPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		version := func(v string) *corev1.Node {
			n := node("a")
			n.ResourceVersion = v
			return n
		}
		tracker := failure.NewTracker(failure.NewMetrics(prometheus.NewRegistry()))
		var handled []string
		g := newGuarded(tracker.NewContext(t.Context(), "test"), OnChange(nil, func(before, after *corev1.Node) {
			if after.ResourceVersion == "bad" {
				panic("bug")
			}
			handled = append(handled, before.ResourceVersion, after.ResourceVersion)
		}).Handler)
		defer g.stop()
		g.OnUpdate(version("1"), version("bad"))
		time.Sleep(time.Minute)
		assert.False(t, tracker.Empty(), "the object is not failed")
		g.OnUpdate(version("bad"), version("3"))
		time.Sleep(time.Hour)
		assert.True(t, tracker.Empty())
		assert.Equal(t, []string{"1", "3"}, handled)
		// The handler panics for every deletion.
		g.OnDelete(version("3"))
		assert.True(t, tracker.Empty(), "a deleted object is failed")
	})
}
