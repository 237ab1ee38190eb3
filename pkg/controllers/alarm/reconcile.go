package alarm

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// This file is the worker that writes Alarms.
//
// A large fault raises many alarms just when many Units must be held, and both need the store. So the worker writes in small batches, and
// pauses while a Unit waits for a hold or a command.

const (
	// maxCacheWait is the longest time for which the worker waits until the cache has its last write.
	maxCacheWait = 5 * time.Second
	// longestYield limits the pause for urgent Units.
	longestYield = 10 * time.Second
	// longestSleep limits the sleep until a shelving period ends, because the system time can change meanwhile.
	longestSleep = time.Minute
	// throttleFactor keeps one namespace from monopolizing the worker: after an evaluation of 10 ms, the next one waits 40 ms.
	throttleFactor = 4
)

// writeRecord records a write of an Alarm. previousVersion is the resourceVersion before it, or "" for a new Alarm.
type writeRecord struct {
	name, previousVersion string
	at                    time.Time
}

// reconcile finds the root causes of a namespace, compares them with its Alarms, and makes one batch of writes.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	n := c.namespace(key.Namespace)
	now := c.Clock.Now()
	mustPause := c.yieldsToUnits() || now.Before(n.throttledUntil)
	if mustPause || c.awaitsCache(n) {
		return work.After(batchDelay), nil
	}
	e := c.evaluate(ctx, n, now)
	stored := map[v1alpha1.AlarmSpec]*v1alpha1.Alarm{}
	for _, alarm := range c.Alarms.In(n.name) {
		stored[alarm.Spec] = alarm
		if shelf := alarm.Status.Shelf; shelf != nil {
			e.recheckIn(min(shelf.Until.Sub(now), longestSleep))
		}
	}
	n.conditions.update(e, stored, c.startedAt)
	rootCauses := n.chooseRootCauses(stored, now)
	changes := c.decide(e, rootCauses, n.conditions, stored)
	c.dismiss(n, e.reporting)
	c.announce(n, changes)
	workTime := c.Clock.Since(now)
	n.throttledUntil = now.Add(workTime + throttleFactor*workTime)

	attempts, err := c.writeBatch(ctx, n, changes)
	// Alarms come first. Update the counts in the Units only if the batch was not full.
	if attempts < writesPerBatch {
		err = cmp.Or(err, c.storeCounts(ctx, n.name, stored, e))
	}
	// Come back soon, because writes may be left over, and the counts must follow the Alarms that were just written.
	if attempts > 0 || c.yieldsToUnits() {
		e.recheckIn(batchDelay)
	}
	c.forgetIfQuiet(n)
	return work.After(e.recheck), err
}

// chooseRootCauses returns the root causes that get an Alarm. If the Alarm budget is used up, it also adds a condition for that overflow.
func (n *namespace) chooseRootCauses(stored map[v1alpha1.AlarmSpec]*v1alpha1.Alarm, now time.Time) []*rootCause {
	// The alarm TooManyAlarms stands for all root causes beyond the budget.
	source, f := tooMany(n.name)
	overflow := &alarmCondition{finding: f, source: source, stored: stored[source], foundAt: now}
	rootCauses := withinBudget(rootCausesOf(n.conditions), overflow, len(stored))
	// withinBudget puts the overflow first if it is needed. Keep its condition then, because decide ends each Alarm that has no condition.
	if len(rootCauses) > 0 && rootCauses[0].alarmCondition == overflow {
		n.conditions[source] = overflow
	}
	return rootCauses
}

// evaluate applies the rules of all watched subjects, and stops watching those that are healthy.
func (c *Controller) evaluate(ctx context.Context, n *namespace, now time.Time) *evaluation {
	c.mu.Lock()
	watched := maps.Clone(n.watched)
	seen := n.seen
	n.seen = map[v1alpha1.AlarmSpec]finding{}
	c.mu.Unlock()
	// Add what the event handlers have found since the last evaluation, because a short fault may already be gone from its object.
	for source, f := range seen {
		n.conditions.add(source, f, now)
	}
	e := newEvaluation(&c.Options, n.name, now)
	for _, subject := range slices.SortedFunc(maps.Keys(watched), compareSources) {
		resultsBefore := e.results
		e.applyRules(ctx, subject, *watched[subject])
		healthy := e.results == resultsBefore
		c.mu.Lock()
		// Keep watching if an event has replaced the rules meanwhile: the new rules have not run yet.
		if healthy && n.watched[subject] == watched[subject] {
			delete(n.watched, subject)
		}
		c.mu.Unlock()
	}
	return e
}

// applyRules applies the rules of one subject, and recovers from a panic.
func (e *evaluation) applyRules(ctx context.Context, subject v1alpha1.AlarmSpec, apply func(*evaluation)) {
	object := failure.Object{Kind: failure.Kind(subject.Kind), Namespace: e.namespace, Name: subject.Name}
	// A Unit and its tags are two subjects of one object. Separate step names keep the success of one from clearing a panic of the other.
	step := Name + subject.Tag
	err := failure.Guard(ctx, step, object, func() error {
		apply(e)
		return nil
	})
	if err != nil {
		// The rules have panicked. Leave the Alarms of the subject as they are, and try again.
		e.leaveAsIs(subject)
		e.recheckIn(settleDelay)
	}
}

// awaitsCache reports whether the cache still has the version of an Alarm from before the last write. The worker must then wait, because
// it would otherwise make the same write again.
func (c *Controller) awaitsCache(n *namespace) bool {
	if c.Clock.Since(n.written.at) >= maxCacheWait {
		return false
	}
	cached := c.Alarms.Get(n.name, n.written.name)
	return versionOf(cached) == n.written.previousVersion
}

func versionOf(alarm *v1alpha1.Alarm) string {
	if alarm == nil {
		return ""
	}
	return alarm.ResourceVersion
}

// writeBatch makes one batch of writes, until a Unit needs the store. It returns the number of attempts.
func (c *Controller) writeBatch(ctx context.Context, n *namespace, changes []change) (attempts int, firstErr error) {
	for _, next := range changes {
		// A consequence loses its Alarm only after its cause has one, so that the operator always sees one of them.
		if next.absorbedBy != nil && !next.absorbedBy.handled {
			continue
		}
		if attempts == writesPerBatch || c.yieldsToUnits() {
			break
		}
		if err := c.limiter.Wait(ctx); err != nil {
			return attempts, err
		}
		name := isa18.Name(next.source)
		switch err := c.write(ctx, n.name, name, next); {
		case err == nil:
			n.written = writeRecord{name: name, previousVersion: versionOf(next.stored), at: c.Clock.Now()}
			if next.newOccurrenceOf != nil {
				next.newOccurrenceOf.markHandled()
			}
		case apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause), apierrors.IsNotFound(err):
			// The namespace is being deleted, or is gone, so it accepts no new Alarms.
			clear(n.conditions)
			return attempts, firstErr
		default:
			firstErr = cmp.Or(firstErr, fmt.Errorf("store Alarm %s: %w", name, err))
		}
		attempts++
	}
	return attempts, firstErr
}

// write stores a change. It returns a conflict if a user has acknowledged or shelved the Alarm since the cache got it.
func (c *Controller) write(ctx context.Context, namespace, name string, next change) (err error) {
	alarms := c.Client.Alarms(namespace)
	switch {
	case next.stored == nil:
		created := &v1alpha1.Alarm{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Spec: next.source, Status: *next.status}
		_, err = alarms.Create(ctx, created, metav1.CreateOptions{})
		return err
	case next.status == nil:
		err = alarms.Delete(ctx, name, *metav1.NewRVDeletionPrecondition(next.stored.ResourceVersion))
	default:
		updated := *next.stored
		updated.Status = *next.status
		_, err = alarms.Update(ctx, &updated, metav1.UpdateOptions{})
	}
	return work.IgnoreNotFound(err)
}

// dismiss reports to the runtimes of Units which occurrences need no further write. A runtime keeps an ended occurrence in its list until
// it is dismissed, so that the server cannot miss a short alarm.
func (c *Controller) dismiss(n *namespace, units []string) {
	dismissed := map[string][]string{}
	for _, cond := range n.conditions {
		// Skip occurrences that no runtime has reported, and active Alarms, which still need the write of their end.
		if cond.id == "" || cond.hasActiveAlarm() {
			continue
		}
		// Either an Alarm has shown the occurrence, or the occurrence is a mere symptom that needs no Alarm.
		if cond.handled || cond.symptomOnly {
			dismissed[cond.source.Name] = append(dismissed[cond.source.Name], cond.id)
		}
	}
	for _, unit := range units {
		slices.Sort(dismissed[unit])
		c.Dismiss(types.NamespacedName{Namespace: n.name, Name: unit}, dismissed[unit])
	}
}

// announce sends one Event for the alarms of a Unit's tags that begin together. An Event for each would crowd out the Events of a hold.
func (c *Controller) announce(n *namespace, changes []change) {
	began := map[string][]string{}
	for _, next := range changes {
		rc := next.newOccurrenceOf
		if rc == nil || rc.source.Tag == "" {
			continue
		}
		if !rc.announced && !rc.shelved() {
			rc.announced = true
			began[rc.source.Name] = append(began[rc.source.Name], fmt.Sprintf("%s (%s)", next.status.Summary, rc.source.Tag))
		}
	}
	for name, messages := range began {
		if unit := c.Units.Get(n.name, name); unit != nil {
			c.events.Warn(notice.Reference(v1alpha1.SchemeGroupVersion.String(), isa18.KindUnit, unit), v1alpha1.ReasonAlarmRaised,
				notice.Bounded(shortlist.JoinWith(messages, maxJoinedMessages, "; ")))
		}
	}
}

// storeCounts sets status.alarmCount in one batch of Units. It counts the active Alarms of a Unit's tags that are not shelved.
func (c *Controller) storeCounts(
	ctx context.Context, namespace string, stored map[v1alpha1.AlarmSpec]*v1alpha1.Alarm, e *evaluation,
) error {
	counts := map[string]int32{}
	for source, alarm := range stored {
		shown := alarm.Active() && alarm.Status.Shelf == nil
		if shown && source.Tag != "" {
			counts[source.Name]++
		}
	}
	outdated := slices.DeleteFunc(c.Units.In(namespace), func(u *v1alpha1.Unit) bool { return u.Status.AlarmCount == counts[u.Name] })
	for _, unit := range outdated[:min(len(outdated), writesPerBatch)] {
		if err := c.limiter.Wait(ctx); err != nil {
			return err
		}
		// A patch without a resourceVersion has no conflicts with users and commands. Encoding it cannot fail.
		patch, _ := json.Marshal([]map[string]any{
			{"op": "test", "path": "/metadata/uid", "value": unit.UID},
			{"op": "add", "path": "/status/alarmCount", "value": counts[unit.Name]},
		})
		_, err := c.Client.Units(namespace).Patch(ctx, unit.Name, types.JSONPatchType, patch, metav1.PatchOptions{}, "status")
		if work.IgnoreNotFound(err) != nil {
			return err
		}
		e.recheckIn(batchDelay)
	}
	return nil
}
