package iomodule

import (
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
)

// detections records when the server learned of the failure of each device. A failed device makes the server hold Units, and a metric
// measures how long that takes. The metric must include the wait in this controller's queue, so the time is noted before it is known
// whether a change is a failure:
//
//	arrived   the IOModule is queued, and the time goes into pending
//	take      a reconcile begins, and takes the time out of pending
//	failed    the reconcile has found a failure, and puts the time into failures
//	forget    the IOModule is Online again or deleted, and the time is dropped
type detections struct {
	clock clock.PassiveClock

	mu sync.Mutex
	// pending has the arrival time of the oldest change that no reconcile has seen yet.
	pending map[types.NamespacedName]time.Time
	// failures has the arrival time of the failure that the status shows now.
	failures map[types.NamespacedName]time.Time
}

func newDetections(c clock.PassiveClock) *detections {
	return &detections{clock: c, pending: map[types.NamespacedName]time.Time{}, failures: map[types.NamespacedName]time.Time{}}
}

// arrived records that an IOModule may have changed.
func (d *detections) arrived(module types.NamespacedName) {
	now := d.clock.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, waits := d.pending[module]; !waits {
		d.pending[module] = now
	}
}

// take removes and returns the arrival time of the oldest pending change. A reconcile that fails calls repeat, which puts the time back.
func (d *detections) take(module types.NamespacedName) (since time.Time, repeat func()) {
	now := d.clock.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	since, waits := d.pending[module]
	if !waits {
		return now, func() {}
	}
	delete(d.pending, module)
	return since, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.pending[module] = since
	}
}

// failed records a failure before it is stored.
func (d *detections) failed(module types.NamespacedName, since time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.failures[module] = since
}

// forget removes the failure of an IOModule that is Online or deleted.
func (d *detections) forget(module types.NamespacedName) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.failures, module)
}

// Detected returns when the server learned of the stored failure of an IOModule, or zero.
func (c *Controller) Detected(module types.NamespacedName) time.Time {
	c.detections.mu.Lock()
	defer c.detections.mu.Unlock()
	return c.detections.failures[module]
}
