package debt

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
)

var debts = []Debt{None, Stop, Command}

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
	var d Device
	facts := []*bool{
		&d.Override,
		&d.InCharge,
		&d.Stopping,
		&d.Unreachable,
		&d.AwaitsSequence,
		&d.SharesOutput,
		&d.OpenPulse,
		&d.MayRestOnWatchdog,
	}
	for _, d.State = range []schedule.ServiceState{schedule.InService, schedule.AwaitingStop, schedule.Released} {
		for _, d.Debt = range debts {
			eachCell(facts, func() {
				decides := d.State == schedule.InService && d.InCharge
				mayRun := d.Debt != None || d.OpenPulse || d.MayRestOnWatchdog
				pending := decides && d.Override && !d.AwaitsSequence && !d.SharesOutput && mayRun
				released := d.Override && !pending && (!decides || !d.AwaitsSequence)
				overridden := d.InCharge && !d.Override && !d.Stopping && d.Debt != None && (d.Unreachable || d.Debt == Command)
				require.Equal(t, pending || overridden, d.Next() == schedule.AwaitingStop, "%+v", d)
				require.Equal(t, released, d.Next() == schedule.Released, "%+v", d)
			})
		}
	}
}

// Req: E-08
func TestDebtEndsOnlyWithItsStop(t *testing.T) {
	var p Progress
	facts := []*bool{
		&p.Stopping, &p.SequenceEnded, &p.Confirmed, &p.Stopped, &p.SharesOutput, &p.Accepted, &p.Refused, &p.Starved, &p.Fed, &p.Cleared,
	}
	eachCell(facts, func() {
		require.Equal(t, None, None.Settle(p), "%+v", p)
		if excused := !p.Stopping || p.SharesOutput; excused {
			require.Equal(t, []Debt{None, None}, []Debt{Stop.Settle(p), Command.Settle(p)}, "%+v", p)
			return
		}
		harmless := !p.Refused || (p.Fed && !p.Starved)
		require.Equal(t, p.SequenceEnded && harmless && (p.Confirmed || p.Stopped), Stop.Settle(p) == None, "%+v", p)
		require.Equal(t, p.SequenceEnded && p.Refused && p.Starved, Stop.Settle(p) == Command, "%+v", p)
		require.Equal(t, p.SequenceEnded && (p.Accepted || p.Cleared), Command.Settle(p) == Stop, "%+v", p)
		require.NotEqual(t, None, Command.Settle(p), "%+v", p)
	})
}

// Req: E-08, S-17
func TestNewRuntimeInheritsEachDebt(t *testing.T) {
	type inherited struct {
		state schedule.ServiceState
		debt  Debt
	}
	var (
		free     = inherited{schedule.InService, None}
		owing    = inherited{schedule.InService, Stop}
		pending  = inherited{schedule.AwaitingStop, None}
		released = inherited{schedule.Released, None}
	)
	for _, row := range []struct {
		states                  []isa88.State
		stop                    v1alpha1.StopState
		inService, withOverride inherited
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
			for override, unlisted := range map[bool]inherited{false: row.inService, true: row.withOverride} {
				wanted := map[string]inherited{"unlisted": unlisted, "released": released, "pending": pending, "overdue": pending}
				for module, want := range wanted {
					var got inherited
					got.state, got.debt = Inherit(desired, module, override)
					assert.Equal(t, want, got, "%s device in %s, stop %q, override %t", module, state, row.stop, override)
				}
			}
		}
	}
}
