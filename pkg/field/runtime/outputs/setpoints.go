package outputs

import (
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/conditions"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

const (
	// setpointSettles is how long after a user's write a device may still report the previous value.
	setpointSettles = 2 * time.Second
	// holdValueSettles is how long after a user's write a device may still show the hold value without causing a hold.
	holdValueSettles = 5 * time.Second

	setpointResponse = "Find out what changed the value. Write it again if you still want it"
)

// setpoints compares outputs with the values of users while the Unit does not hold, and knows their last values. It never writes.
//
// It also notices hold values from a replaced runtime that is cut off from the server. When this runtime takes over, it compares the first
// readings with what users wrote last. While the previous runtime may still run, it checks each change.
type setpoints struct {
	mu    sync.Mutex
	byKey map[runtimeapi.TagKey]*setpoint
	// doubled and commanded are from the last desired state. doubtful is true if a desired state since the last hold was Doubtful.
	doubled, doubtful bool
	commanded         string
	// doubledUntil is the time at which devices show the last writes of a previous runtime that has stepped down or ended.
	doubledUntil time.Time
	// switchedOverAt is when this runtime became the active runtime by a planned move, or zero.
	switchedOverAt time.Time
	// overwritten are tags that have their hold value without a write by this runtime.
	overwritten []runtimeapi.TagKey
	// looked is true once this runtime has checked safeWhen as the active runtime. ran is true if safeWhen was then false in Running.
	looked, ran bool
	// firstEpoch is the number of the first epoch whose writes count as last values.
	firstEpoch uint64
	// steppedAt is the end of the last write of a step.
	steppedAt time.Time
}

// setpoint is a tag that can be written.
type setpoint struct {
	tag    *config.Tag
	device *values.Device
	// last is the last raw value that was read, or nil. It was requested at lastAt.
	last   any
	lastAt time.Time
	// wanted is the raw value of the last user's write, which the device accepted at wantedAt, or nil.
	wanted   any
	wantedAt time.Time
	// alarm is set while the device shows another value.
	alarm *runtimeapi.Alarm

	// sentHoldValue is true if this runtime last sent the hold value. After another value, the device may still show it until heldUntil.
	sentHoldValue bool
	heldUntil     time.Time
	// hasSent is true if this runtime has written to the tag. inherited is what was written before, until it was compared.
	hasSent   bool
	inherited *inheritedWrite

	// refresh has the last value, or is nil.
	refresh *refresh
}

// isFor reports whether a version of the tag is written in the same way to the same device. d may be nil.
func (p *setpoint) isFor(t *config.Tag, d *values.Device) bool {
	return p.tag.SameValue(t) && p.tag.Access == t.Access && p.device.SameSource(d)
}

// inheritedWrite is a value that a previous runtime wrote, for a user or for a step.
type inheritedWrite struct {
	value  string
	byStep bool
}

// apply sets the tags that can be written.
func (s *setpoints) apply(tags []*config.Tag, devices map[string]*values.Device, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	byKey := make(map[runtimeapi.TagKey]*setpoint, len(tags))
	for _, t := range tags {
		p := s.byKey[t.TagKey]
		switch {
		case p == nil:
			p = &setpoint{}
		case !p.isFor(t, devices[t.IOModule]):
			p = &setpoint{refresh: p.refresh}
			p.refresh.end(changedByEdit, now)
		case p.refresh != nil && p.tag.RefreshPeriod() == 0 && t.RefreshPeriod() > 0:
			// Nothing has checked whether the device was lost since the write.
			doubted := *p.refresh
			doubted.doubt = "an edit has added the refreshPeriod"
			p.refresh = &doubted
		}
		p.tag = t
		p.device = devices[t.IOModule]
		byKey[t.TagKey] = p
	}
	s.byKey = byKey
}

// recordSending records a value that this runtime is about to write.
func (s *setpoints) recordSending(t *config.Tag, raw any, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.byKey[t.TagKey]
	if p == nil {
		return
	}
	if p.sentHoldValue {
		p.heldUntil = now.Add(holdValueSettles)
	}
	p.sentHoldValue = t.IsHoldValue(raw)
	p.hasSent = true
	p.forget()
}

// recordAccepted records a user's value that the device has accepted.
func (s *setpoints) recordAccepted(t *config.Tag, raw any, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.byKey[t.TagKey]; p != nil {
		p.wanted = raw
		p.wantedAt = now
	}
}

// recordSwitchover records that the previous runtime may have written values until now. Earlier readings do not show them.
func (s *setpoints) recordSwitchover(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.switchedOverAt = now
}

// expect takes what users wrote through previous runtimes from a desired state. started are the steps with which the Unit became Running.
func (s *setpoints) expect(desired runtimeapi.DesiredState, started []v1alpha1.Step, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.doubled && !desired.Doubled {
		s.doubledUntil = now.Add(holdValueSettles)
	}
	s.doubled = desired.Doubled
	if desired.Commanded == s.commanded && (s.doubtful || !desired.Doubtful) {
		return
	}
	s.doubtful = s.doubtful || desired.Doubtful
	s.commanded = desired.Commanded
	last := inheritedWrites(desired, started)
	for _, key := range slices.SortedFunc(maps.Keys(last), runtimeapi.TagKey.Compare) {
		if p := s.byKey[key]; p != nil && !p.hasSent {
			p.inherited = last[key]
			s.checkInherited(p)
		}
	}
}

// inheritedWrites returns the last write of each tag since the Unit began to run with some steps, as far as the server knows it.
func inheritedWrites(desired runtimeapi.DesiredState, started []v1alpha1.Step) map[runtimeapi.TagKey]*inheritedWrite {
	var writes []runtimeapi.TagWrite
	// Ignore invalid JSON: it has no values.
	_ = json.Unmarshal([]byte(desired.Commanded), &writes)
	last := map[runtimeapi.TagKey]*inheritedWrite{}
	for _, step := range started {
		if step.Write != nil {
			last[runtimeapi.ParseTagKey(step.Write.Tag)] = &inheritedWrite{value: step.Write.Value, byStep: true}
		}
	}
	for _, w := range writes {
		last[w.TagKey] = &inheritedWrite{value: w.Value}
	}
	return last
}

func (s *setpoints) observe(readings []values.Reading) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range readings {
		p := s.byKey[r.Tag.TagKey]
		if p == nil || r.Raw == nil || !p.tag.SameValue(r.Tag) {
			continue
		}
		if (s.doubled || p.lastAt.Before(s.doubledUntil)) && p.showsForeignHoldValue(r) {
			s.addOverwritten(p.tag.TagKey)
		}
		p.last = r.Raw
		p.lastAt = r.At
		s.checkInherited(p)
		p.updateAlarm(r.At)
	}
}

// observeFeedback notices the stop commands of a previous runtime: safeWhen becomes true in Running, or is true at the failover.
func (s *setpoints) observeFeedback(state isa88.State, feedback []conditions.Feedback, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case state != isa88.Running:
		s.ran = false
	case slices.ContainsFunc(feedback, func(f conditions.Feedback) bool { return f.False }):
		s.ran = true
	case len(feedback) == 0 || !summarize(feedback).met:
		return
	default:
		previousLives := s.doubled || now.Before(s.doubledUntil)
		// After a planned move, the previous runtime has already looked.
		atFailover := !s.looked && s.switchedOverAt.IsZero()
		whileRunning := s.ran && previousLives
		beforeFailover := atFailover && (previousLives || s.doubtful)
		if whileRunning || beforeFailover {
			s.addOverwritten(feedback[0].Tag)
		}
		s.ran = false
	}
	s.looked = true
}

// showsForeignHoldValue reports whether a new reading is a hold value that this runtime did not write.
func (p *setpoint) showsForeignHoldValue(r values.Reading) bool {
	if p.sentHoldValue || r.At.Before(p.heldUntil) || !p.tag.IsHoldValue(r.Raw) {
		return false
	}
	if p.last != nil && !p.tag.IsHoldValue(p.last) {
		return true
	}
	// A user's value may be overwritten before any reading shows it.
	return p.hasSent && p.wanted != nil && p.tag.OnDifference != v1alpha1.DifferenceAccept && r.At.Sub(p.wantedAt) >= holdValueSettles
}

// checkInherited compares the first value of a tag with the last value from users. The caller holds the lock.
func (s *setpoints) checkInherited(p *setpoint) {
	if p.inherited == nil || p.last == nil || p.lastAt.Before(s.switchedOverAt) {
		return
	}
	inherited := p.inherited
	p.inherited = nil
	raw, err := p.tag.Scaling.Raw(inherited.value, driver.TypeOf(p.last))
	if err != nil {
		return
	}
	// A device may change the value of a step without an alarm.
	if !inherited.byStep {
		p.wanted = raw
	}
	if s.doubtful && !config.SameRaw(raw, p.last) && p.tag.IsHoldValue(p.last) {
		s.addOverwritten(p.tag.TagKey)
	}
}

// updateAlarm compares the last reading, which was requested at a time, with the user's value.
func (p *setpoint) updateAlarm(at time.Time) {
	switch {
	case p.wanted == nil || p.tag.OnDifference == v1alpha1.DifferenceAccept || config.SameRaw(p.wanted, p.last):
		p.alarm = nil
	case p.alarm == nil && at.Sub(p.wantedAt) >= setpointSettles:
		p.alarm = &runtimeapi.Alarm{
			TagKey: p.tag.TagKey, Message: "value not kept: " + describeDifference(p.tag, p.tag.Display(p.wanted), p.last),
			Reason: v1alpha1.ReasonSetpointNotKept, Priority: string(v1alpha1.AlarmMedium), Response: setpointResponse, Since: at,
		}
	}
}

func (p *setpoint) forget() {
	p.wanted = nil
	p.inherited = nil
	p.alarm = nil
}

func (s *setpoints) addOverwritten(key runtimeapi.TagKey) {
	if len(s.overwritten) < runtimeapi.MaxOverwritten && !slices.Contains(s.overwritten, key) {
		s.overwritten = append(s.overwritten, key)
	}
}

// forget forgets users' values when a hold begins.
func (s *setpoints) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.overwritten = nil
	s.doubtful = false
	for _, p := range s.byKey {
		p.forget()
	}
}

func (s *setpoints) listOverwritten() []runtimeapi.TagKey {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.overwritten)
}

// alarms returns at most one alarm for each tag. While the Unit holds, the writers report the refreshes.
func (s *setpoints) alarms(holds bool) []runtimeapi.Alarm {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []runtimeapi.Alarm
	for _, p := range s.byKey {
		switch {
		case !holds && p.tag.RefreshPeriod() > 0 && p.refresh.hasEnded():
			all = append(all, p.refresh.alarm(p.tag))
		case p.alarm != nil:
			all = append(all, *p.alarm)
		}
	}
	return all
}
