package apiserver

import (
	"context"
	"errors"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/controllers"
)

// fakeController runs until its context ends or it fails.
type fakeController struct {
	run func(context.Context) error
}

func (d fakeController) Run(ctx context.Context) error { return d.run(ctx) }

// runLog counts which controllers run now and how often each was started.
type runLog struct {
	mu      sync.Mutex
	running map[string]int
	started map[string]int
}

func newRunLog() *runLog { return &runLog{running: map[string]int{}, started: map[string]int{}} }

func (l *runLog) runner(name string, run func(context.Context) error) controllers.Controller {
	return fakeController{func(ctx context.Context) error {
		l.mu.Lock()
		l.running[name]++
		l.started[name]++
		l.mu.Unlock()
		defer func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.running[name]--
		}()
		return run(ctx)
	}}
}

func (l *runLog) counts() (running, started map[string]int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.running), maps.Clone(l.started)
}

func untilStopped(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// Req: A-06. Controllers share data in memory, so they restart together.
func TestAllControllersRestartWhenOneEnds(t *testing.T) {
	for name, end := range map[string]error{"fails": errors.New("broken"), "returns": nil} {
		t.Run("one "+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				book := newRunLog()
				made := 0
				ctx, stop := context.WithCancel(t.Context())
				ended := make(chan struct{})
				go func() {
					defer close(ended)
					runControllers(ctx, func() map[string]controllers.Controller {
						made++
						firstRun := made == 1
						return map[string]controllers.Controller{
							"a": book.runner("a", func(ctx context.Context) error {
								<-ctx.Done()
								time.Sleep(10 * time.Second) // the restart waits for it
								return ctx.Err()
							}),
							"b": book.runner("b", func(ctx context.Context) error {
								if firstRun {
									time.Sleep(time.Second)
									return end
								}
								return untilStopped(ctx)
							}),
						}
					})
				}()
				pass(10 * time.Second)
				running, _ := book.counts()
				assert.Equal(t, 1, running["a"], "running %v: a is still stopping", running)
				assert.Zero(t, running["b"], "running %v", running)
				pass(time.Minute)
				running, started := book.counts()
				assert.Equal(t, 1, running["a"])
				assert.Equal(t, 1, running["b"])
				assert.Equal(t, 2, started["a"])
				assert.Equal(t, 2, started["b"])
				stop()
				<-ended
				running, started = book.counts()
				assert.Zero(t, running["a"]+running["b"], "after the end")
				assert.Equal(t, 2, started["a"], "after the end")
			})
		})
	}
}

// Req: A-06
func TestStopWaitsForControllers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps []string
		running := controllerRun{stop: make(chan struct{})}
		// The hook's context has not ended yet, because requests drain after the controllers have stopped.
		running.start(t.Context(), func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(time.Minute)
			steps = append(steps, "controllers stopped")
		})
		pass(time.Hour)
		running.stopAndWait()
		steps = append(steps, "stop returned")
		assert.Equal(t, []string{"controllers stopped", "stop returned"}, steps)
	})
}
