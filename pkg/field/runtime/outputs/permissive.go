package outputs

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/conditions"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// maxReadbackWait is how long a start waits until a device shows a new Setpoint. The command must not expire meanwhile.
const maxReadbackWait = 5 * time.Second

// recheckPeriod is how often the permissive is checked again while its command waits for something else.
const recheckPeriod = 500 * time.Millisecond

// permissive is the result of a check with one config.
type permissive struct {
	runtimeapi.Permissive
	config *config.Config
}

// resultFor returns the result if it answers the desired state of a mode, or nil. p may be nil.
func (p *permissive) resultFor(m *mode) *runtimeapi.Permissive {
	if p == nil || m.desired == nil || m.desired.Check == nil || p.Check != m.desired.Check.ID || p.config != m.config {
		return nil
	}
	return &p.Permissive
}

// answerChecks checks the permissive while the desired state asks for that, until ctx ends.
func (o *Outputs) answerChecks(ctx context.Context) {
	modeChanged, cancel := o.modes.Subscribe()
	defer cancel()
	for ctx.Err() == nil {
		wait := idleWait
		var result *permissive
		if m := o.mode(); m.operates() && m.desired.Check != nil {
			result = &permissive{o.checkPermissive(ctx, m, *m.desired.Check), m.config}
			// The reported interlocks must not be older than the permissive.
			o.latchIfDue()
			wait = recheckPeriod
		}
		o.locked(func() { o.permissive = result })
		if result != nil {
			o.options.Changes.Notify()
		}
		notify.Wait(ctx, o.options.Clock, wait, modeChanged)
	}
}

// checkPermissive reads the tags of all conditions and the Setpoints, and returns why the Unit must not start.
func (o *Outputs) checkPermissive(ctx context.Context, m *mode, check runtimeapi.Check) runtimeapi.Permissive {
	start := conditions.Start{Check: check, Since: o.now()}
	start.Bypassed = func(interlock string) bool { return m.desired.Bypassed(interlock, start.Since) }
	keys := o.options.Conditions.PermissiveTags(start)
	for _, r := range m.config.References {
		// The timeout of a step must not pass while the subscription of its tag begins. This read waits for that.
		waits := r.Sequence != "" && r.Condition != nil
		if _, d, err := m.source(r.Tag); waits && err == nil && d.Subscribes() {
			keys = append(keys, r.Tag)
		}
	}
	o.locked(func() {
		for _, p := range o.neededSetpoints(check) {
			keys = append(keys, p.tag.TagKey)
		}
	})
	m.readAll(ctx, keys)
	// A device may not show yet what was written a moment ago.
	for o.now().Sub(start.Since) < maxReadbackWait && len(o.awaitedSetpoints(check)) > 0 {
		if !notify.Wait(ctx, o.options.Clock, settleTime, nil) {
			break
		}
		m.readAll(ctx, keys)
	}
	o.confirmCounter(ctx, m, keys, start.Since)
	result := o.options.Conditions.Permissive(start)
	// One reading is enough to refuse a start: the device may have restarted a moment ago.
	o.locked(func() { result.Blockers = append(result.Blockers, o.startBlockers(check, 1)...) })
	result.Blockers = append(result.Blockers, o.awaitedSetpoints(check)...)
	return result
}

// awaitedSetpoints returns a blocker for the first Setpoint of a command that its device does not show yet.
func (o *Outputs) awaitedSetpoints(check runtimeapi.Check) []v1alpha1.UnitBlocker {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, p := range o.neededSetpoints(check) {
		if p.level.awaited() {
			message := p.tag.Path() + " does not show its new value yet. Wait, and send the command again"
			return []v1alpha1.UnitBlocker{{Reason: v1alpha1.ReasonPermissiveNotMet, Object: p.tag.Path(), Message: message}}
		}
	}
	return nil
}

// confirmCounter reads tags again until two readings of the counter agree. A wrong one differs from those before and after it.
func (o *Outputs) confirmCounter(ctx context.Context, m *mode, keys []runtimeapi.TagKey, since time.Time) {
	for range 2 {
		if o.options.Conditions.CounterInDoubt(since) {
			m.readAll(ctx, keys)
		}
	}
}

// readAll reads tags at all their devices.
func (m *mode) readAll(ctx context.Context, keys []runtimeapi.TagKey) {
	var reads sync.WaitGroup
	for d, tags := range m.byDevice(keys) {
		reads.Go(func() {
			// One lost packet must not refuse a start.
			if !readNow(ctx, d, tags, false) && !isLost(d) {
				readNow(ctx, d, tags, false)
			}
		})
	}
	reads.Wait()
}

// neededSetpoints returns the Setpoints that the device must still have for a command. The caller holds the lock.
func (o *Outputs) neededSetpoints(check runtimeapi.Check) []*point {
	sequence := v1alpha1.SequenceStart
	if check.Command == v1alpha1.CommandRestart {
		sequence = v1alpha1.SequenceRestart
	}
	steps := o.current.config.Logic.Sequences.Steps(sequence)
	var needed []*point
	for _, w := range o.current.sortedWriters {
		for _, p := range w.points {
			isSetpoint := p.tag.Role == v1alpha1.TagRoleSetpoint && p.level != nil && !p.writeOnce()
			if isSetpoint && !check.Manual && !w.outOfService() && !effective.WritesTag(steps, p.tag.Path()) {
				needed = append(needed, p)
			}
		}
	}
	return needed
}

// startBlockers returns the Setpoints that refuse a command. A Setpoint does after a number of readings that differ.
// The caller holds the lock.
func (o *Outputs) startBlockers(check runtimeapi.Check, differences int) []v1alpha1.UnitBlocker {
	var blockers []v1alpha1.UnitBlocker
	for _, p := range o.neededSetpoints(check) {
		if l := p.level; (l.lost != "" || l.differences >= differences) && len(blockers) < v1alpha1.MaxBlockers {
			blockers = append(blockers, v1alpha1.UnitBlocker{
				Reason: v1alpha1.ReasonValueLost, Object: p.tag.Path(),
				Message: p.tag.Path() + " has lost its value: " + cmp.Or(l.lost, l.difference) + ". Write it again",
			})
		}
	}
	return blockers
}
