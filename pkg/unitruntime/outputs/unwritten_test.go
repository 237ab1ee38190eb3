package outputs_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// drain returns the entry of an Output. more has further JSON members.
func drain(more string) string {
	return TagEntry("m/drain", "plc", `"dataType":"bool","access":"ReadWrite","safeValue":"false"`+more)
}

// Req: E-12
func TestUnwrittenOutputIsSupervisedInEachRun(t *testing.T) {
	for _, from := range []isa88.State{isa88.Idle, isa88.Held} {
		for name, event := range map[string]func(*Site){
			"the same program": func(*Site) {},
			"a new program":    func(s *Site) { s.RestartProgram(); s.Next(isa88.Running) },
			"a switchover":     func(s *Site) { s.TakeOver(isa88.Running, runtimeapi.PhaseSwitchover) },
			"a failover":       func(s *Site) { s.TakeOver(isa88.Running, runtimeapi.PhaseFailover) },
		} {
			for _, policy := range []string{"Rewrite", "Report", "Accept"} {
				t.Run(fmt.Sprint(from, " ", name, " ", policy), func(t *testing.T) {
					Bubble(t, func(t *testing.T, s *Site) {
						plc := s.Equip("", time.Second, drain(fmt.Sprintf(`,"onDifference":%q`, policy)))
						plc.Set("drain", false)
						s.Next(from)
						After(3 * time.Second)
						s.Next(isa88.Running)
						After(3 * time.Second)
						require.Empty(t, s.Causes())
						plc.Set("drain", true)
						event(s)
						After(5 * time.Second)
						assert.Equal(t, policy == "Rewrite", heldFor(s) == "Output m/drain", s.Causes())
						assert.Equal(t, policy == "Rewrite", s.Show("m/drain") == "false Good")
						assert.Equal(t, policy == "Report", AlarmsOf(s.ReportedState()) != "")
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
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(`"sequences":{"start":[{"wait":"9s"},`+WriteStep(tc.written, "true")+`]}`, time.Second, drain(tc.members))
				defer s.KeepAlive()()
				plc.Set("drain", false)
				After(time.Minute)
				require.Empty(t, s.Permissive(isa88.Idle, Checks(v1alpha1.CommandStart)).Blockers)
				s.Next(isa88.Idle)
				plc.Set("drain", true)
				After(5 * time.Second)
				blockers := s.Permissive(isa88.Idle, Checks(v1alpha1.CommandStart)).Blockers
				assert.Equal(t, tc.refused, Reasons(blockers) == "OutputDiffers m/drain")
				assert.Equal(t, blockers, s.ReportedState().Blockers)
				assert.Empty(t, s.Permissive(isa88.Idle, ChecksManual(v1alpha1.CommandStart)).Blockers)
				require.Empty(t, plc.Writes(), "in Idle")

				s.Next(isa88.Starting)
				After(10 * time.Second)
				assert.Equal(t, tc.refused, s.Causes() != "", s.Causes())
				assert.Equal(t, !tc.refused, plc.Writes() == tc.written+"=true")
			})
		})
	}
}

// Req: E-12
func TestStartWaitsForLateReadbackOfReset(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"sequences":{"reset":[`+WriteStep("valve", "80")+`,{"wait":"2s"},`+WriteStep("valve", "0")+`]}`, time.Second)
		defer s.KeepAlive()()
		ShowValveLate(plc, 1900*time.Millisecond)
		s.Next(isa88.Resetting)
		After(2100 * time.Millisecond)
		require.Equal(t, "valve=80 valve=0", plc.Writes())
		assert.Empty(t, s.Permissive(isa88.Idle, Checks(v1alpha1.CommandStart)).Blockers)
	})
}

// Req: E-12
func TestExplainedDifferenceLastsUntilSafeValueShows(t *testing.T) {
	for name, begin := range map[string]func(*Site){
		"a manual START": func(s *Site) { s.Next(isa88.Running, ManualRun()) },
		"writes that the server does not know": func(s *Site) {
			s.TakeOver(isa88.Running, runtimeapi.PhaseFailover, func(d *runtimeapi.DesiredState) { d.WrittenIncomplete = true })
		},
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip("", time.Second)
			plc.Set("pump", true)
			After(5 * time.Second)
			begin(s)
			After(time.Minute)
			require.Empty(t, plc.Writes(), name)
			plc.Set("pump", false)
			After(2 * time.Second)
			plc.Set("pump", true)
			After(3 * time.Second)
			assert.Equal(t, "Output m/pump", heldFor(s), name)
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
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(Overfill+`,"safeWhen":[{"tag":"m/flow","below":1}]`, time.Second)
			for address, value := range values {
				plc.Set(address, value)
			}
			After(5 * time.Second)
			assert.Empty(t, s.ReportedState().IdleActivity)
			plc.With(Fill)
			After(5 * time.Second)
			assert.Equal(t, want, s.ReportedState().IdleActivity)
			assert.Empty(t, plc.Writes())
		})
	}
}

// Req: E-12
func TestCurveOfSimulatedOutputIsNoDifference(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Device("uid-plc").Set("drain", true)
		simulation := `{"protocol":"simulation","channels":[{"name":"drain","address":"drain","dataType":"bool","access":"ReadWrite"}]}`
		s.Configure(ConfigFile([]string{ModuleEntry("plc", 1, simulation)}, drain("")))
		assert.Empty(t, s.Permissive(isa88.Idle, Checks(v1alpha1.CommandStart)).Blockers)
		s.Next(isa88.Running)
		After(5 * time.Second)
		assert.Equal(t, "true Good", s.Show("m/drain"))
	})
}
