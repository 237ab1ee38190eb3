package stop

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
)

// stopSteps commands the pump, waits, and commands the valve.
func stopSteps() permit.Steps {
	write := &v1alpha1.Step{Write: &v1alpha1.WriteStep{}}
	wait := &v1alpha1.Step{Wait: &scalar.Duration{Duration: time.Second}}
	return permit.Steps{{Step: write, IsCommand: true, Module: "pump"}, {Step: wait}, {Step: write, IsCommand: true, Module: "valve"}}
}

// The attempts of a device share one tracker, so a late "accepted" must not count for a later stop.
//
// Req: E-08, E-13
func TestLateResultsReachNoLaterStop(t *testing.T) {
	stopping := Situation{InCharge: true, Stopping: true, SequenceEnded: true, HasCommands: true}
	leaving := stopping
	leaving.OutOfService = true
	for name, change := range map[string]func(*Attempt, *Device){
		"second HOLD": func(a *Attempt, d *Device) {
			if d.TakesPart() {
				a.Repeat([]*Device{d}, false, now)
			} else {
				d.Follow(a, stopping, now)
			}
		},
		"other state": func(a *Attempt, d *Device) {
			if !d.TakesPart() {
				d.Follow(a, stopping, now)
				d.Begin()
			}
			d.Follow(a, leaving, now)
		},
	} {
		for _, pending := range []bool{false, true} {
			d := &Device{Name: "pump"}
			a := NewAttempt([]*Device{d}, Sequence{Stops: true}, now)
			d.Begin()
			r := a.BeginRepetition(stopSteps(), map[string]bool{"pump": true}, nil, safeWithin, now)
			if pending {
				d.Follow(a, leaving, now)
				r = d.BeginRepetition(stopSteps())
			}
			change(a, d)
			r.Record("pump", accepted, now)
			assert.True(t, d.commands.Pending && d.commands.Needed, "%s, pending stop %t", name, pending)
		}
	}
}

// Req: E-08
func TestRepetitionResumesAtFailedStep(t *testing.T) {
	for step, want := range map[int32]permit.Steps{1: stopSteps(), 2: stopSteps()[1:], 3: stopSteps()[2:]} {
		status := v1alpha1.SequenceStatus{Phase: v1alpha1.SequenceFailed, Step: step}
		failed := Sequence{SequenceStatus: status, Executed: stopSteps(), Stops: true}
		a := NewAttempt([]*Device{{Name: "pump"}, {Name: "valve"}}, failed, now)
		due := a.Due(Check{Now: now, TimeToStop: safeWithin, Link: func(string) Link { return Link{} }}, false)
		r := a.BeginRepetition(stopSteps(), due, nil, safeWithin, now)
		assert.Equal(t, want, r.Steps, "step %d", step)
		assert.Zero(t, a.Deadline(safeWithin), "step %d", step)
		for module := range r.Modules {
			r.Record(module, accepted, now)
		}
		r.End(now)
		assert.Equal(t, now.Add(safeWithin), a.Deadline(safeWithin), "step %d", step)
	}
}
