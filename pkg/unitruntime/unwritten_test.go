package unitruntime

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// drain returns the entry of an Output. more has further JSON members.
func drain(more string) string {
	return tagEntry("m/drain", "plc", `"dataType":"bool","access":"ReadWrite","safeValue":"false"`+more)
}

// Req: E-12
func TestUnwrittenOutputIsSupervisedInEachRun(t *testing.T) {
	for _, from := range []isa88.State{isa88.Idle, isa88.Held} {
		for name, event := range map[string]func(*site){
			"the same program": func(*site) {},
			"a new program":    func(s *site) { s.restartProgram(); s.next(isa88.Running) },
			"a switchover":     func(s *site) { s.takeOver(isa88.Running, runtimeapi.PhaseSwitchover) },
			"a failover":       func(s *site) { s.takeOver(isa88.Running, runtimeapi.PhaseFailover) },
		} {
			for _, policy := range []string{"Rewrite", "Report", "Accept"} {
				t.Run(fmt.Sprint(from, " ", name, " ", policy), func(t *testing.T) {
					bubble(t, func(t *testing.T, s *site) {
						plc := s.equip("", time.Second, drain(fmt.Sprintf(`,"onDifference":%q`, policy)))
						plc.set("drain", false)
						s.next(from)
						after(3 * time.Second)
						s.next(isa88.Running)
						after(3 * time.Second)
						require.Empty(t, s.causes())
						plc.set("drain", true)
						event(s)
						after(5 * time.Second)
						assert.Equal(t, policy == "Rewrite", s.heldFor() == "Output m/drain", s.causes())
						assert.Equal(t, policy == "Rewrite", s.show("m/drain") == "false Good")
						assert.Equal(t, policy == "Report", alarmsOf(s.ReportedState()) != "")
					})
				})
			}
		}
	}
}

// Req: E-12
func TestOutputThatDiffersRefusesStart(t *testing.T) {
	const refreshed = `,"refreshPeriod":"5s"`
	for name, tc := range map[string]struct {
		members, written string
		refused          bool
	}{
		"plain":                 {"", "pump", true},
		"rarely read":           {`,"period":"1h"`, "pump", true},
		"a step writes it":      {"", "drain", true},
		"refreshed":             {refreshed, "pump", true},
		"refreshed and written": {refreshed, "drain", false},
		"Report":                {`,"onDifference":"Report"`, "pump", false},
		"Accept":                {`,"onDifference":"Accept"`, "pump", false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(`"sequences":{"start":[{"wait":"9s"},`+write(tc.written, "true")+`]}`, time.Second, drain(tc.members))
				defer s.keepAlive()()
				plc.set("drain", false)
				after(time.Minute)
				require.Empty(t, s.permissive(isa88.Idle, checks(v1alpha1.CommandStart)).Blockers)
				s.next(isa88.Idle)
				plc.set("drain", true)
				after(5 * time.Second)
				blockers := s.permissive(isa88.Idle, checks(v1alpha1.CommandStart)).Blockers
				assert.Equal(t, tc.refused, reasons(blockers) == "OutputDiffers m/drain")
				assert.Equal(t, blockers, s.ReportedState().Blockers)
				assert.Empty(t, s.permissive(isa88.Idle, checksManual(v1alpha1.CommandStart)).Blockers)
				require.Empty(t, plc.writes(), "in Idle")

				s.next(isa88.Starting)
				after(10 * time.Second)
				assert.Equal(t, tc.refused, s.causes() != "", s.causes())
				assert.Equal(t, !tc.refused, plc.writes() == tc.written+"=true")
			})
		})
	}
}

// Req: E-12
func TestStartWaitsForLateReadbackOfReset(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"sequences":{"reset":[`+write("valve", "80")+`,{"wait":"2s"},`+write("valve", "0")+`]}`, time.Second)
		defer s.keepAlive()()
		showValveLate(plc, 1900*time.Millisecond)
		s.next(isa88.Resetting)
		after(2100 * time.Millisecond)
		require.Equal(t, "valve=80 valve=0", plc.writes())
		assert.Empty(t, s.permissive(isa88.Idle, checks(v1alpha1.CommandStart)).Blockers)
	})
}

// Req: E-12
func TestExplainedDifferenceLastsUntilSafeValueShows(t *testing.T) {
	for name, begin := range map[string]func(*site){
		"a manual START": func(s *site) { s.next(isa88.Running, manualRun()) },
		"writes that the server does not know": func(s *site) {
			s.takeOver(isa88.Running, runtimeapi.PhaseFailover, func(d *runtimeapi.DesiredState) { d.WrittenIncomplete = true })
		},
	} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip("", time.Second)
			plc.set("pump", true)
			after(5 * time.Second)
			begin(s)
			after(time.Minute)
			require.Empty(t, plc.writes(), name)
			plc.set("pump", false)
			after(2 * time.Second)
			plc.set("pump", true)
			after(3 * time.Second)
			assert.Equal(t, "Output m/pump", s.heldFor(), name)
		})
	}
}

// Req: E-12
func TestTripInIdleReportsEquipmentThatRuns(t *testing.T) {
	for want, values := range map[string]map[string]any{
		"": {},
		"m/pump did not have its safe value false": {"pump": true},
		"m/flow was not below 1":                   {"flow": uint16(8)},
	} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(overfill+`,"safeWhen":[{"tag":"m/flow","below":1}]`, time.Second)
			for address, value := range values {
				plc.set(address, value)
			}
			after(5 * time.Second)
			assert.Empty(t, s.ReportedState().IdleActivity)
			plc.with(fill)
			after(5 * time.Second)
			assert.Equal(t, want, s.ReportedState().IdleActivity)
			assert.Empty(t, plc.writes())
		})
	}
}

// Req: E-12
func TestCurveOfSimulatedOutputIsNoDifference(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.device("uid-plc").set("drain", true)
		simulation := `{"protocol":"simulation","channels":[{"name":"drain","address":"drain","dataType":"bool","access":"ReadWrite"}]}`
		s.apply(configFile([]string{moduleEntry("plc", 1, simulation)}, drain("")))
		assert.Empty(t, s.permissive(isa88.Idle, checks(v1alpha1.CommandStart)).Blockers)
		s.next(isa88.Running)
		after(5 * time.Second)
		assert.Equal(t, "true Good", s.show("m/drain"))
	})
}
