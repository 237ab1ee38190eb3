package unitruntime

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// The runtime is frozen or cut off during a wait, and another one may have aborted the Unit meanwhile.
//
// Req: E-08, S-21
func TestStepWaitsTwoSecondsForLease(t *testing.T) {
	const wait = runtimeapi.Lease
	logic := `"sequences":{"start":[{"wait":"3s"},` + write("pump", "true") + `]}`
	for name, tc := range map[string]struct {
		// at is the time of the next desired state. old is true if that was sent at the beginning.
		at   time.Duration
		old  bool
		want string
	}{
		"renewed in time": {wait + runtimeapi.RenewalWait - time.Millisecond, false, "pump=true"},
		"renewed late":    {wait + runtimeapi.RenewalWait + time.Millisecond, false, safeValues},
		"an old renewal":  {wait + time.Second, true, safeValues},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(logic, time.Second)
				heard := s.next(isa88.Starting).Runtime.Uptime
				after(tc.at)
				if !tc.old {
					heard = s.Info().Uptime
				}
				s.next(isa88.Starting, func(d *runtimeapi.DesiredState) { d.LeaseStart = heard })
				after(time.Minute)
				assert.Equal(t, tc.want, plc.writes())
				assert.Equal(t, tc.want == safeValues, s.heldFor() == "Sequence start")
			})
		})
	}
}

// Req: E-08, S-21
func TestWaitingWriteEndsWithItsLease(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"sequences":{"start":[{"wait":"2500ms"},`+write("pump", "true")+`]}`, time.Second)
		s.next(isa88.Starting)
		after(2400 * time.Millisecond)
		plc.with(func(f *fakeDevice) { f.delay = 700 * time.Millisecond })
		after(time.Minute)
		assert.Equal(t, safeValues, plc.writes())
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
				bubble(t, func(t *testing.T, s *site) {
					plc := s.equip(threeSteps(), time.Second)
					s.next(state, inPhase(phase))
					after(10 * time.Second)
					assert.Equal(t, want, commands(plc))
				})
			})
		}
	}
}

// Req: E-08, S-21
func TestCompleteNeedsLeaseExceptToStop(t *testing.T) {
	logic := `"completeWhen":{"tag":"m/level","above":60},"sequences":{"stop":[` + write("command", "4") + `],` +
		`"complete":[` + write("pump", "false") + "," + write("command", "4") + "," + write("valve", "50") + `]}`
	for contact, want := range map[bool]string{true: "pump=false 4 valve=50 H", false: "pump=false 4 H 4"} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(logic, time.Second)
			s.next(isa88.Running)
			if contact {
				defer s.keepAlive()()
			}
			after(runtimeapi.Lease)
			plc.set("level", uint16(61))
			after(time.Minute)
			assert.Equal(t, want, commands(plc), "contact: %t", contact)
		})
	}
}
