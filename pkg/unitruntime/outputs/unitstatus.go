package outputs

import (
	"cmp"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
)

// This file describes the Unit to the rest of the runtime, such as its alarms.

// UnitStatus is what the runtime knows about its Unit and about its own role.
type UnitStatus struct {
	// State is that of the desired state, or Holding or Completing after a local decision. It is empty without a desired state.
	State isa88.State
	// HeldLocally is true if the runtime has decided by itself to hold the Unit.
	HeldLocally bool
	// InContact is true while the desired state is recent.
	InContact bool
	// IsActiveRuntime is false for a standby runtime. Fencing is true while another runtime may still operate the Unit.
	IsActiveRuntime, Fencing bool
	// SafeState is True, False or Unknown while the Unit holds, and otherwise empty.
	SafeState string
	// Cause is the first cause of the hold while the Unit is Holding or Held. RunID and BatchID name its run. All may be empty.
	Cause          runtimeapi.HoldCause
	RunID, BatchID string
	Manual         bool
	Parameters     []v1alpha1.ParameterValue
	// StopFailed is true from when the equipment fails to stop until a user sends CLEAR.
	// HasSafeWhen is true if the Unit has conditions that show a standstill.
	StopFailed, HasSafeWhen bool
}

// HoldingDevices returns the devices among the known causes of the hold. It returns nil if the hold has a cause of another kind.
// It serves the alarms that the runtime raises without the server. Only the server has all causes.
func (o *Outputs) HoldingDevices() []string {
	m := o.mode()
	if m.Desired == nil {
		return nil
	}
	causes := []runtimeapi.HoldCause{m.Desired.Cause}
	if m.Decision.Holds() {
		causes = slices.Clone(m.Decision.Causes)
	}
	for _, trip := range m.verdict.Tripped {
		if !m.Desired.Bypassed(trip.Name, o.now()) {
			causes = append(causes, runtimeapi.CauseOfTrip(trip))
		}
	}
	var devices []string
	for _, cause := range causes {
		switch badTag := m.config.Tag(runtimeapi.ParseTagKey(cause.BadQualityTag)); {
		case cause.Cause == v1alpha1.HoldCauseDevice:
			devices = append(devices, cause.Object)
		case badTag != nil:
			// An interlock has tripped only because its tag has no value. So the real cause is the device of that tag.
			devices = append(devices, badTag.IOModule)
		default:
			return nil
		}
	}
	return devices
}

// UnitStatus returns what the runtime knows about its Unit now.
func (o *Outputs) UnitStatus() UnitStatus {
	o.mu.Lock()
	defer o.mu.Unlock()
	m := &o.current
	if m.Desired == nil {
		return UnitStatus{}
	}
	now := o.now()
	o.assessStop(now)
	s := UnitStatus{
		State:           m.Desired.State,
		HeldLocally:     m.Decision.Holds(),
		InContact:       m.FromServer && now.Sub(m.LastContact) <= runtimeapi.ContactTimeout,
		IsActiveRuntime: m.IsActive(),
		Fencing:         !m.Desired.Phase.GrantsLease(),
		HasSafeWhen:     len(m.config.Logic.SafeWhen) > 0,
		StopFailed:      o.stop.failed != nil,
		Cause:           m.Desired.Cause,
	}
	if run := m.Desired.Run; run != nil {
		s.RunID = run.ID
		s.BatchID = run.BatchID
		s.Manual = run.Manual != nil
		s.Parameters = run.Parameters
	}
	if m.Decision != nil {
		s.State = m.observedState()
	}
	if s.HeldLocally && s.State == isa88.Holding {
		s.Cause = cmp.Or(s.Cause, m.Decision.Causes[0])
	}
	if isa88.Holds(s.State) {
		s.SafeState = string(o.assessSafeState().SafeState())
	}
	return s
}

// RecentlyMoved returns runtimeapi.Stop.RecentlyMoved of the last assessment.
func (o *Outputs) RecentlyMoved() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.stop.report.RecentlyMoved
}

// StopSensors returns the tags of the supervised conditions while the stop is confirmed, and otherwise nil. These tags need their own
// alarms, because a confirmed stop raises no alarm if a sensor fails later.
func (o *Outputs) StopSensors() []runtimeapi.TagKey {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.stop.state.Phase() != stopstate.Confirmed {
		return nil
	}
	var tags []runtimeapi.TagKey
	for _, f := range o.current.checkSafeWhen(o.options.Conditions.Feedback(), o.now()).supervised {
		tags = append(tags, f.Tag)
	}
	return tags
}
