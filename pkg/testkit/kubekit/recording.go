package kubekit

import (
	"slices"
	"sync"
	"testing"
	"time"
)

// Recording has every version that a watch reported, in order.
type Recording[T Object] struct {
	mu       sync.Mutex
	versions []Version[T]
	// growth is closed and replaced with each new version.
	growth chan struct{}
}

// Record records a watch until the test ends.
func Record[T Object](t testing.TB, start WatchFunc) *Recording[T] {
	r := &Recording[T]{growth: make(chan struct{})}
	var running sync.WaitGroup
	running.Go(func() {
		for version := range follow[T](t.Context(), start) {
			r.add(version)
		}
	})
	t.Cleanup(running.Wait)
	return r
}

func (r *Recording[T]) add(version Version[T]) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.versions = append(r.versions, version)
	close(r.growth)
	r.growth = make(chan struct{})
}

func (r *Recording[T]) snapshot() ([]Version[T], <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.versions, r.growth
}

// All returns the versions.
func (r *Recording[T]) All() []Version[T] {
	versions, _ := r.snapshot()
	return slices.Clone(versions)
}

// Since returns the versions that were seen at a time or later.
func (r *Recording[T]) Since(at time.Time) []Version[T] {
	return slices.DeleteFunc(r.All(), func(version Version[T]) bool { return version.At.Before(at) })
}

// First waits for the first version that matches.
func (r *Recording[T]) First(t testing.TB, limit time.Duration, what string, matches func(T) bool) Version[T] {
	t.Helper()
	return r.FirstSince(t, time.Time{}, limit, what, matches)
}

// FirstSince waits for the first version that matches, and ignores those seen before a time.
func (r *Recording[T]) FirstSince(t testing.TB, since time.Time, limit time.Duration, what string, matches func(T) bool) Version[T] {
	t.Helper()
	deadline := time.After(limit)
	for {
		versions, growth := r.snapshot()
		for _, version := range versions {
			if !version.At.Before(since) && matches(version.Object) {
				return version
			}
		}
		select {
		case <-growth:
		case <-deadline:
			if len(versions) == 0 {
				t.Fatalf("%s: not within %s: never seen", what, limit)
			}
			t.Fatalf("%s: not within %s\n%s", what, limit, YAML(versions[len(versions)-1].Object))
		}
	}
}

// Changes returns the values that a field had. It omits a value that equals the one before it.
func Changes[T Object, V comparable](versions []Version[T], field func(T) V) []V {
	var values []V
	for _, version := range versions {
		values = append(values, field(version.Object))
	}
	return slices.Compact(values)
}
