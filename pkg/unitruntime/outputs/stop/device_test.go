package stop

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
)

var (
	now      = time.Unix(1e9, 0)
	accepted = delivery.Result{Response: delivery.Accepted}
	refused  = delivery.Result{Response: delivery.Refused, Err: &driver.Error{Responded: true, Err: errors.New("local mode")}}
	missed   = delivery.Result{Response: delivery.NoResponse, Err: errors.New("timeout")}
)

// eachCell calls check with each combination of the facts.
func eachCell(facts []*bool, check func()) {
	for cell := range 1 << len(facts) {
		for i, fact := range facts {
			*fact = cell&(1<<i) != 0
		}
		check()
	}
}

// Req: E-13
func TestOnlyDevicesWithoutDebtAreReleased(t *testing.T) {
	var s Situation
	var started bool
	facts := []*bool{
		&s.OutOfService, &s.InCharge, &s.Stopping, &s.SequenceEnded, &s.Unreachable, &s.Starting, &s.SharesOutput, &s.OpenPulse,
		&s.MayRestOnWatchdog, &started,
	}
	for _, state := range []schedule.ServiceState{schedule.InService, schedule.AwaitingStop, schedule.Released} {
		for _, owed := range []debt{owesNothing, owesStop, owesCommand} {
			eachCell(facts, func() {
				d := Device{state: state, debt: owed}
				if started {
					d.started = map[runtimeapi.TagKey]bool{{Name: "pump"}: true}
				}
				awaitsSequence := s.Starting || started
				if s.Stopping {
					awaitsSequence = !s.SequenceEnded
				}
				decides := state == schedule.InService && s.InCharge
				mayRun := owed != owesNothing || s.OpenPulse || s.MayRestOnWatchdog
				pending := decides && s.OutOfService && !awaitsSequence && !s.SharesOutput && mayRun
				released := s.OutOfService && !pending && (!decides || !awaitsSequence)
				overridden := s.InCharge && !s.OutOfService && !s.Stopping && owed != owesNothing && (s.Unreachable || owed == owesCommand)
				changed := d.Follow(nil, s, now)
				require.Equal(t, d.State() != state, changed, "%v %v %+v", state, owed, s)
				require.Equal(t, pending || overridden, d.State() == schedule.AwaitingStop, "%v %v %+v", state, owed, s)
				require.Equal(t, released, d.State() == schedule.Released, "%v %v %+v", state, owed, s)
			})
		}
	}
}

// Req: E-08
func TestDebtEndsOnlyWithItsStop(t *testing.T) {
	var p Progress
	var w Watchdog
	var sequenceEnded, standstill, refuses, hasWatchdog, fed, wasOnTrial bool
	facts := []*bool{
		&p.Stopping, &p.Confirmed, &p.HasSafeValues, &p.SharesOutput, &w.Refused, &w.OnTrial, &w.Standstill,
		&sequenceEnded, &standstill, &refuses, &hasWatchdog, &fed, &wasOnTrial,
	}
	settle := func(owed debt) debt {
		d := &Device{debt: owed, onTrial: wasOnTrial}
		var a *Attempt
		if sequenceEnded {
			a = pendingAttempt([]*Device{d}, now)
			a.record(d.Name, map[bool]delivery.Result{false: accepted, true: refused}[refuses], now)
			a.safeSince = map[bool]time.Time{true: now}[standstill]
		}
		w.FedAt = map[bool]time.Time{true: now.Add(time.Second)}[fed]
		p.Watchdog = map[bool]*Watchdog{true: &w}[hasWatchdog]
		d.Settle(a, p)
		return d.debt
	}
	eachCell(facts, func() {
		require.Equal(t, owesNothing, settle(owesNothing), "%+v", p)
		if excused := !p.Stopping || p.SharesOutput; excused {
			require.Equal(t, []debt{owesNothing, owesNothing}, []debt{settle(owesStop), settle(owesCommand)}, "%+v", p)
			return
		}
		doubtful := refuses && hasWatchdog
		harmless := !doubtful || (fed && !w.Refused)
		stopped := !refuses && standstill && p.HasSafeValues
		cleared := wasOnTrial && !w.OnTrial && w.Standstill && !w.Refused
		require.Equal(t, sequenceEnded && harmless && (p.Confirmed || stopped), settle(owesStop) == owesNothing, "%+v %+v", p, w)
		require.Equal(t, sequenceEnded && doubtful && w.Refused, settle(owesStop) == owesCommand, "%+v %+v", p, w)
		require.Equal(t, sequenceEnded && (!doubtful || cleared), settle(owesCommand) == owesStop, "%+v %+v", p, w)
		require.NotEqual(t, owesNothing, settle(owesCommand), "%+v %+v", p, w)
	})
}

// Req: E-08, S-17
func TestNewRuntimeInheritsEachDebt(t *testing.T) {
	type inherited struct {
		state schedule.ServiceState
		debt  debt
	}
	var (
		free     = inherited{schedule.InService, owesNothing}
		owing    = inherited{schedule.InService, owesStop}
		pending  = inherited{schedule.AwaitingStop, owesNothing}
		released = inherited{schedule.Released, owesNothing}
	)
	for _, row := range []struct {
		states                  []isa88.State
		stop                    v1alpha1.StopState
		inService, outOfService inherited
	}{
		{[]isa88.State{isa88.Idle, isa88.Running}, "", free, free},
		{[]isa88.State{isa88.Starting, isa88.Restarting, isa88.Resetting}, "", free, owing},
		{[]isa88.State{isa88.Holding, isa88.Stopping, isa88.Aborting, isa88.Completing}, "", owing, owing},
		{[]isa88.State{isa88.Held, isa88.Stopped, isa88.Aborted, isa88.Complete}, "", owing, owing},
		{[]isa88.State{isa88.Held, isa88.Stopped, isa88.Aborted, isa88.Complete}, v1alpha1.StopOverdue, owing, owing},
		{[]isa88.State{isa88.Held, isa88.Stopped, isa88.Aborted, isa88.Complete}, v1alpha1.StopConfirmed, free, released},
	} {
		for _, state := range row.states {
			desired := &runtimeapi.DesiredState{State: state, Stop: row.stop, OutOfService: []v1alpha1.DeviceOutOfService{
				{Name: "released"},
				{Name: "pending", PendingStop: v1alpha1.PendingStopPending},
				{Name: "overdue", PendingStop: v1alpha1.PendingStopOverdue},
			}}
			for outOfService, unlisted := range map[bool]inherited{false: row.inService, true: row.outOfService} {
				wanted := map[string]inherited{"unlisted": unlisted, "released": released, "pending": pending, "overdue": pending}
				for module, want := range wanted {
					d := Device{Name: module}
					d.Inherit(nil, desired, outOfService, now)
					got := inherited{d.state, d.debt}
					assert.Equal(t, want, got, "%s device in %s, stop %q, out of service %t", module, state, row.stop, outOfService)
				}
			}
		}
	}
}
