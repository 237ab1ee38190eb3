package outputs

import (
	"cmp"
	"context"
	"sync"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// Before the server executes START or RESTART, it asks the runtime whether the equipment may start, by adding a Check to the desired state.
// The runtime reads the relevant tags again, and responds with the permissive: a list of blockers, which is empty if the Unit may start.
//
// Package conditions finds the blockers among the Unit's conditions, such as interlocks. This file adds the tags that do not have their
// commanded value: a Setpoint that the device has forgotten, or an Output that is not at its safe value.

// maxReadbackWait is how long a start waits until a device shows a new value. The command must not expire meanwhile.
const maxReadbackWait = 5 * time.Second

// recheckPeriod is how often the permissive is checked again for as long as the desired state has the Check.
const recheckPeriod = 500 * time.Millisecond

// oneReading is the threshold at which a single reading of another value blocks a start.
const oneReading = 1

// permissive is the result of the check before START or RESTART whether the equipment may start. It is valid only for one config.
type permissive struct {
	runtimeapi.Permissive
	config *config.Config
}

// resultFor returns the result if it belongs to the desired state of a mode, or nil. p may be nil.
func (p *permissive) resultFor(m *mode) *runtimeapi.Permissive {
	if p == nil || p.config != m.config {
		return nil
	}
	if check := ptr.Deref(m.Desired, runtimeapi.DesiredState{}).Check; check == nil || check.ID != p.Check {
		return nil
	}
	return &p.Permissive
}

// serveChecks checks the permissive while the desired state asks for that, until ctx ends.
func (o *Outputs) serveChecks(ctx context.Context) {
	modeChanged, cancel := o.modes.Subscribe()
	defer cancel()
	for ctx.Err() == nil {
		wait := idleWait
		var result *permissive
		if m := o.mode(); m.Operates() && m.Desired.Check != nil {
			result = &permissive{o.checkPermissive(ctx, m, *m.Desired.Check), m.config}
			// Evaluate the interlocks with the new readings too, so that the reported interlocks are not older than the permissive.
			o.decideIfDue()
			wait = recheckPeriod
		}
		o.locked(func() { o.permissive = result })
		if result != nil {
			o.options.Changes.Notify()
		}
		wakeup.Wait(ctx, o.options.Clock, wait, modeChanged)
	}
}

// checkPermissive reads the tags of all conditions, the Setpoints and the Outputs, and returns why the Unit must not start.
func (o *Outputs) checkPermissive(ctx context.Context, m *mode, check runtimeapi.Check) runtimeapi.Permissive {
	start := conditions.Start{Check: check, Since: o.now()}
	start.Bypassed = func(interlock string) bool { return m.Desired.Bypassed(interlock, start.Since) }
	keys := o.tagsToCheck(m, start)
	m.readAll(ctx, keys)
	// Read again for a while if a device does not yet show a value that was written a moment ago.
	for o.now().Sub(start.Since) < maxReadbackWait && len(o.readbackBlockers(check)) > 0 {
		if !wakeup.Wait(ctx, o.options.Clock, delivery.SettleDelay, nil) {
			break
		}
		m.readAll(ctx, keys)
	}
	m.readUnits(ctx, check)
	o.confirmCounter(ctx, m, keys, start.Since)
	result := o.options.Conditions.Permissive(start)
	// Do not wait for a second reading of a wrong Setpoint, because the device may have restarted and forgotten it a moment ago.
	o.locked(func() { result.Blockers = append(result.Blockers, o.startBlockers(check, oneReading)...) })
	result.Blockers = append(result.Blockers, o.readbackBlockers(check)...)
	return result
}

// tagsToCheck returns the tags that are read before a start.
func (o *Outputs) tagsToCheck(m *mode, start conditions.Start) []runtimeapi.TagKey {
	keys := o.options.Conditions.PermissiveTags(start)
	for _, r := range m.config.References {
		// Also read the tags of "until" steps at devices with subscriptions. The read blocks until the subscription delivers values.
		// Otherwise that delay would use up the timeout of the step.
		if r.Sequence == "" || r.Condition == nil {
			continue
		}
		if _, d, err := m.source(r.Tag); err == nil && d.Subscribes() {
			keys = append(keys, r.Tag)
		}
	}
	o.locked(func() {
		for _, p := range o.current.requiredPoints(start.Check) {
			keys = append(keys, p.Tag.TagKey)
		}
	})
	return keys
}

// readbackBlockers returns a blocker for the first value that a command needs, and that its device does not show yet.
func (o *Outputs) readbackBlockers(check runtimeapi.Check) []v1alpha1.UnitBlocker {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, p := range o.current.requiredPoints(check) {
		if p.Commanded.AwaitsReadback() {
			message := p.Tag.Path() + " does not show its new value yet. Wait, and send the command again"
			return []v1alpha1.UnitBlocker{{Reason: v1alpha1.ReasonPermissiveNotMet, Object: p.Tag.Path(), Message: message}}
		}
	}
	return nil
}

// confirmCounter reads the tags again until two readings of the counter that measures the batch agree, so that a single wrong reading does
// not falsify the amount. After one wrong reading, that takes two more.
func (o *Outputs) confirmCounter(ctx context.Context, m *mode, keys []runtimeapi.TagKey, since time.Time) {
	const maxExtraReads = 2
	for range maxExtraReads {
		if o.options.Conditions.CounterUncertain(since) {
			m.readAll(ctx, keys)
		}
	}
}

// readAll reads tags at all their devices.
func (m *mode) readAll(ctx context.Context, keys []runtimeapi.TagKey) {
	var reads sync.WaitGroup
	for d, tags := range m.byDevice(keys) {
		reads.Go(func() {
			// Try twice, so that one lost packet does not refuse a start.
			if ok := readNow(ctx, d, tags, false /* forHold */); !ok && !isLost(d) {
				readNow(ctx, d, tags, false /* forHold */)
			}
		})
	}
	reads.Wait()
}

// requiredPoints returns the Setpoints and Outputs that must have their expected values for a command. The caller holds the lock.
func (m *mode) requiredPoints(check runtimeapi.Check) []*schedule.Point {
	// In a manual run, the operator takes the equipment over as it is.
	if check.Manual {
		return nil
	}
	var needed []*schedule.Point
	for w, p := range m.points() {
		if w.stop.TakesPart() && w.requiresValue(p, check.Command) {
			needed = append(needed, p)
		}
	}
	return needed
}

// requiresValue reports whether an automatic START or RESTART needs the expected value of a tag.
func (w *writer) requiresValue(p *schedule.Point, command v1alpha1.UnitCommandName) bool {
	m := w.current
	stepWrites := func(name v1alpha1.SequenceName) bool {
		return plantconfig.WritesTag(m.config.Logic.Sequences.Steps(name), p.Tag.Path())
	}
	switch {
	case p.Commanded == nil || p.WriteOnce():
		// No value is expected, or the tag's onDifference tolerates other values.
		return false
	case command == v1alpha1.CommandRestart:
		// RESTART checks only Setpoints, because the hold already supervises the Outputs. Skip a Setpoint that a restart step writes
		// anyway.
		return !p.IsOutput() && !stepWrites(v1alpha1.SequenceRestart)
	case p.IsOutput():
		// Skip the Outputs of a disconnected device, because the device has its own blocker, which a user can override. Also skip an Output
		// that shows its device's fallback value until a start step writes it.
		return !isLost(w.device) && !m.fallsBackUntilStart(p)
	default:
		// A Setpoint must have its value at START, unless a start step writes it anyway.
		return !stepWrites(v1alpha1.SequenceStart)
	}
}

// startBlockers returns a blocker for each needed Output or Setpoint that does not have its expected value. An Output blocks after one
// reading of another value, and a Setpoint after setpointReadings of them in a row. It includes the unitBlockers. The caller holds the
// lock.
func (o *Outputs) startBlockers(check runtimeapi.Check, setpointReadings int) []v1alpha1.UnitBlocker {
	blockers := o.unitBlockers(check)
	for _, p := range o.current.requiredPoints(check) {
		switch v := p.Commanded; {
		case len(blockers) >= v1alpha1.MaxBlockers:
			// The list is full.
		case p.IsOutput():
			if o.differs(p, oneReading) {
				blockers = append(blockers, v1alpha1.UnitBlocker{
					Reason: v1alpha1.ReasonOutputDiffers, Object: p.Tag.Path(), Message: describeMissingSafeValue(p.Tag),
				})
			}
		case p.IsLost() || v.Differences >= setpointReadings:
			blockers = append(blockers, v1alpha1.UnitBlocker{
				Reason: v1alpha1.ReasonValueLost, Object: p.Tag.Path(),
				Message: p.Tag.Path() + " has lost its value: " + cmp.Or(v.Lost, v.Difference),
			})
		}
	}
	return blockers
}
