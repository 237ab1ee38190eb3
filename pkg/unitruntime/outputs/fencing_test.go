package outputs_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// The runtime is frozen or cut off during a wait, and another one may have aborted the Unit meanwhile.
//
// Req: E-08, S-21
func TestStepWaitsTwoSecondsForLease(t *testing.T) {
	const wait = runtimeapi.Lease
	logic := `"sequences":{"start":[{"wait":"3s"},` + WriteStep("pump", "true") + `]}`
	for name, tc := range map[string]struct {
		// at is the time of the next desired state. old is true if that was sent at the beginning.
		at   time.Duration
		old  bool
		want string
	}{
		"renewed in time": {wait + runtimeapi.RenewalWait - time.Millisecond, false, "pump=true"},
		"renewed late":    {wait + runtimeapi.RenewalWait + time.Millisecond, false, SafeValues},
		"an old renewal":  {wait + time.Second, true, SafeValues},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(logic, time.Second)
				heard := s.Next(isa88.Starting).Runtime.Uptime
				After(tc.at)
				if !tc.old {
					heard = s.Info().Uptime
				}
				s.Next(isa88.Starting, func(d *runtimeapi.DesiredState) { d.LeaseStart = heard })
				After(time.Minute)
				assert.Equal(t, tc.want, plc.Writes())
				assert.Equal(t, tc.want == SafeValues, heldFor(s) == "Sequence start")
			})
		})
	}
}

// Req: E-08, S-21
func TestWaitingWriteEndsWithItsLease(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"sequences":{"start":[{"wait":"2500ms"},`+WriteStep("pump", "true")+`]}`, time.Second)
		s.Next(isa88.Starting)
		After(2400 * time.Millisecond)
		plc.With(func(f *FakeDevice) { f.Delay = 700 * time.Millisecond })
		After(time.Minute)
		assert.Equal(t, SafeValues, plc.Writes())
	})
}

// Req: E-08, S-21
func TestOnlyStartsDependOnPhase(t *testing.T) {
	for phase, leased := range map[runtimeapi.Phase]bool{
		runtimeapi.PhaseSteady: true, runtimeapi.PhaseFailover: true,
		runtimeapi.PhaseFencing: false, runtimeapi.PhaseSwitchover: false, runtimeapi.PhaseUnwatched: false,
	} {
		for state, want := range map[isa88.State]string{
			isa88.Starting: "11 12", isa88.Restarting: "31 32", isa88.Resetting: "71 72",
			isa88.Holding: "21 22 H", isa88.Stopping: "41 42 H", isa88.Aborting: "51 52 H",
		} {
			if !leased && !isa88.Holds(state) {
				want = "21 22 H"
			}
			t.Run(fmt.Sprintf("%s in phase %q", state, phase), func(t *testing.T) {
				Bubble(t, func(t *testing.T, s *Site) {
					plc := s.Equip(threeSteps(), time.Second)
					s.Next(state, inPhase(phase))
					After(10 * time.Second)
					assert.Equal(t, want, Commands(plc))
				})
			})
		}
	}
}

// Req: E-08, S-21
func TestCompleteNeedsLeaseExceptToStop(t *testing.T) {
	logic := `"completeWhen":{"tag":"m/level","above":60},"sequences":{"stop":[` + WriteStep("command", "4") + `],` +
		`"complete":[` + WriteStep("pump", "false") + "," + WriteStep("command", "4") + "," + WriteStep("valve", "50") + `]}`
	for contact, want := range map[bool]string{true: "pump=false 4 valve=50 H", false: "pump=false 4 H 4"} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(logic, time.Second)
			s.Next(isa88.Running)
			if contact {
				defer s.KeepAlive()()
			}
			After(runtimeapi.Lease)
			plc.Set("level", uint16(61))
			After(time.Minute)
			assert.Equal(t, want, Commands(plc), "contact: %t", contact)
		})
	}
}
