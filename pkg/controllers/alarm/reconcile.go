package alarm

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

const (
	// cacheLag is the longest time for which the worker waits until the cache has its last write.
	cacheLag = 5 * time.Second
	// longestYield is how long alarms wait for urgent Units. Units that starve must not silence all alarms.
	longestYield = 10 * time.Second
	// maxUnchecked is the number of Alarms of a Unit's tags from which only declared tags get one.
	maxUnchecked = 64
	// longestSleep limits the wait for the end of a shelf, because the system time can change.
	longestSleep = time.Minute
	// memoryPeriod is the time between two checks whether the server has memory for an alarm that waits.
	memoryPeriod = 10 * time.Second
)

// change is the next write for a source. stored is nil if it has no Alarm.
type change struct {
	source v1alpha1.AlarmSpec
	stored *v1alpha1.Alarm
	step   step
	status v1alpha1.AlarmStatus
}

// reconcile makes the next writes for the oldest observation of a subject. Their events queue the subject again.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	if key.Name == "" {
		c.queueUnexplained(key.Namespace)
		return work.Again{}, nil
	}
	s := c.subjectOf(key)
	if c.yields() || c.awaitsCache(key.Namespace, s.written) {
		return work.After(pause), nil
	}
	stored := c.alarmsOf(key)
	memoryFull := false
	for {
		oldest, latest := s.refresh(c.Clock)
		changes := c.plan(key.Namespace, stored, oldest, memoryFull)
		if len(changes) == writesPerBatch && s.mergeNewSources() {
			// In a flood, an urgent alarm must not wait for all earlier ones.
			oldest, latest = s.refresh(c.Clock)
			changes = c.plan(key.Namespace, stored, oldest, memoryFull)
		}
		if len(changes) > 0 {
			err := c.apply(ctx, key.Namespace, s, oldest, changes)
			if !namespaceEnds(err) {
				return work.After(pause), cmp.Or(err, c.storeCount(ctx, key, stored, latest))
			}
		}
		if oldest == latest {
			if latest.deleted {
				c.forget(key, s)
			}
			return work.After(c.nextCheck(stored, latest, memoryFull)), c.storeCount(ctx, key, stored, latest)
		}
		s.advance(oldest)
	}
}

// yields reports whether the worker leaves the store to the Units.
func (c *Controller) yields() bool {
	if !c.UrgentWaits() {
		c.yieldingSince = time.Time{}
		return false
	}
	if c.yieldingSince.IsZero() {
		c.yieldingSince = c.Clock.Now()
	}
	return c.Clock.Since(c.yieldingSince) < longestYield
}

// awaitsCache reports whether the cache lacks a write. A decision on the previous Alarm could skip a short occurrence.
func (c *Controller) awaitsCache(namespace string, w write) bool {
	return w.name != "" && versionOf(c.Alarms.Get(namespace, w.name)) == w.previousVersion && c.Clock.Since(w.at) < cacheLag
}

func versionOf(alarm *v1alpha1.Alarm) string {
	if alarm == nil {
		return ""
	}
	return alarm.ResourceVersion
}

// namespaceEnds reports whether admission has refused a new Alarm because its namespace is being deleted, or is gone.
func namespaceEnds(err error) bool {
	return apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause) || apierrors.IsNotFound(err)
}

// plan returns the writes of one batch, the most urgent first.
func (c *Controller) plan(namespace string, stored []*v1alpha1.Alarm, o *observation, memoryFull bool) []change {
	now := c.Clock.Now()
	sources := make(map[v1alpha1.AlarmSpec]*v1alpha1.Alarm, len(stored))
	for source, f := range o.findings {
		// A flood must not exhaust the memory. Each restart would read all its Alarms again, and no Unit could be commanded.
		if !memoryFull || f.priority == v1alpha1.AlarmHigh {
			sources[source] = nil
		}
	}
	for _, alarm := range stored {
		sources[alarm.Spec] = alarm
	}
	var candidates []change
	for source, alarm := range sources {
		if step := decide(source, alarm, o, now); step != stepNone {
			candidates = append(candidates, change{source: source, stored: alarm, step: step})
		}
	}
	slices.SortFunc(candidates, func(a, b change) int {
		return cmp.Or(cmp.Compare(a.step, b.step), o.findings[a.source].priority.Rank()-o.findings[b.source].priority.Rank(),
			strings.Compare(a.source.Tag, b.source.Tag), strings.Compare(a.source.Interlock, b.source.Interlock),
			strings.Compare(a.source.Reason, b.source.Reason), cmp.Compare(a.source.Limit, b.source.Limit))
	})
	tags := c.newTagFinder(types.NamespacedName{Namespace: namespace, Name: o.object.Name})
	var changes []change
	for _, next := range candidates {
		// A runtime keeps a removed output until the Unit is held. But a pod that a tenant has replaced must not fill the store.
		if next.stored == nil && next.source.Tag != "" && len(stored) >= maxUnchecked && tags.module(next.source.Tag) == "" {
			continue
		}
		if c.prepare(&next, o, tags, now) {
			if changes = append(changes, next); len(changes) == writesPerBatch {
				break
			}
		}
	}
	return changes
}

// prepare sets the new status of a change, and reports whether it needs a write.
func (c *Controller) prepare(next *change, o *observation, tags *tagFinder, now time.Time) bool {
	var previous v1alpha1.AlarmStatus
	if next.stored != nil {
		previous = next.stored.Status
	}
	f := o.findings[next.source]
	switch next.step {
	case stepEnd:
		next.status = isa18.End(previous, endedAt(previous, o))
		return true
	case stepExpire:
		next.status = isa18.Expire(previous, now)
		return true
	case stepDelete:
		return true
	case stepBegin:
		next.status = isa18.Begin(previous, c.NewID(), beganAt(previous, f, o))
		description := tags.description(cmp.Or(next.source.Tag, f.tag))
		next.status.Details = notice.Printable(cmp.Or(description, o.description), maxText)
		next.status.RunID = o.runID
	default:
		next.status = previous
	}
	next.status.Priority = f.priority
	next.status.Summary = f.message
	next.status.Instruction = f.response
	return !reflect.DeepEqual(next.status, previous)
}

// causeOf returns the name of the Alarm that probably explains a finding, or "".
func (c *Controller) causeOf(f finding, tags *tagFinder) string {
	for _, source := range f.causes {
		if cause := c.Alarms.Get(tags.unit.Namespace, isa18.Name(source)); cause != nil && !isa18.Normal(cause) {
			return cause.Name
		}
	}
	if f.tag != "" {
		if cause := c.Alarms.Get(tags.unit.Namespace, isa18.Name(notOnline(tags.module(f.tag)))); cause != nil && cause.Active() {
			return cause.Name
		}
	}
	return ""
}

// queueUnexplained queues the subjects that have an active Alarm without a cause.
func (c *Controller) queueUnexplained(namespace string) {
	for _, alarm := range c.Alarms.In(namespace) {
		if alarm.Active() {
			c.queue.Add(subjectKey(alarm))
		}
	}
}

// apply makes the writes, until a Unit needs the store.
func (c *Controller) apply(ctx context.Context, namespace string, s *subject, o *observation, changes []change) error {
	var began []string
	defer func() { c.announce(namespace, s, o, began) }()
	for _, next := range changes {
		if err := c.limiter.Wait(ctx); err != nil || c.yields() {
			return err
		}
		name := isa18.Name(next.source)
		if err := c.write(ctx, namespace, name, next); err != nil {
			return fmt.Errorf("store Alarm %s: %w", name, err)
		}
		s.written = write{name: name, previousVersion: versionOf(next.stored), at: c.Clock.Now()}
		if next.step == stepBegin && next.source.Tag != "" && next.status.Shelf == nil {
			began = append(began, fmt.Sprintf("%s %s: %s", next.source.Tag, next.status.Summary, next.status.Instruction))
		}
	}
	return nil
}

// write stores a change. It returns a conflict if a user has acknowledged or shelved the Alarm since the cache got it.
func (c *Controller) write(ctx context.Context, namespace, name string, next change) (err error) {
	alarms := c.Client.Alarms(namespace)
	switch {
	case next.stored == nil:
		created := &v1alpha1.Alarm{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Spec: next.source, Status: next.status}
		_, err = alarms.Create(ctx, created, metav1.CreateOptions{})
		return err
	case next.step == stepDelete:
		err = alarms.Delete(ctx, name, *metav1.NewRVDeletionPrecondition(next.stored.ResourceVersion))
	default:
		updated := *next.stored
		updated.Status = next.status
		_, err = alarms.Update(ctx, &updated, metav1.UpdateOptions{})
	}
	return work.IgnoreNotFound(err)
}

// announce sends one Event for the alarms of tags that begin with an observation. An Event for each would crowd out those of a hold.
func (c *Controller) announce(namespace string, s *subject, o *observation, began []string) {
	unit := c.Units.Get(namespace, o.object.Name)
	if len(began) == 0 || s.announced.Equal(o.at) || unit == nil {
		return
	}
	s.announced = o.at
	c.events.Warn(notice.Reference(v1alpha1.SchemeGroupVersion.String(), isa18.KindUnit, unit), v1alpha1.ReasonAlarmBegan,
		notice.Bounded(strings.Join(began, "; ")))
}

// storeCount sets status.alarmCount of a Unit, if the key is that of its tags.
func (c *Controller) storeCount(ctx context.Context, key types.NamespacedName, stored []*v1alpha1.Alarm, o *observation) error {
	unit := c.Units.Get(key.Namespace, o.object.Name)
	if unit == nil || key != tagsKey(work.Key(unit)) {
		return nil
	}
	count := len(o.findings)
	for _, alarm := range stored {
		shelved := alarm.Status.Shelf != nil
		switch _, found := o.findings[alarm.Spec]; {
		case found && shelved:
			count--
		case !found && !shelved && o.incomplete && alarm.Active():
			count++
		}
	}
	if count == int(unit.Status.AlarmCount) {
		return nil
	}
	if err := c.limiter.Wait(ctx); err != nil {
		return err
	}
	// A patch without a resourceVersion has no conflicts with users and commands. Encoding it cannot fail.
	patch, _ := json.Marshal([]map[string]any{
		{"op": "test", "path": "/metadata/uid", "value": unit.UID},
		{"op": "add", "path": "/status/alarmCount", "value": count},
	})
	_, err := c.Client.Units(unit.Namespace).Patch(ctx, unit.Name, types.JSONPatchType, patch, metav1.PatchOptions{}, "status")
	return work.IgnoreNotFound(err)
}

// nextCheck returns the time until a rule, the end of a shelf or a waiting alarm needs another reconcile, or 0.
func (c *Controller) nextCheck(stored []*v1alpha1.Alarm, o *observation, memoryFull bool) time.Duration {
	next := o.recheck
	if memoryFull && len(o.findings) > 0 {
		next = min(cmp.Or(next, memoryPeriod), memoryPeriod)
	}
	for _, alarm := range stored {
		if shelf := alarm.Status.Shelf; shelf != nil {
			left := max(shelf.Until.Sub(c.Clock.Now()), time.Millisecond)
			next = min(cmp.Or(next, left), left, longestSleep)
		}
	}
	return next
}
