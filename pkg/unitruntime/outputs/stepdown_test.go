package outputs_test

import (
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr/funcr"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: S-11
func TestOnlyActiveRuntimeWritesUserValues(t *testing.T) {
	running := runtimeapi.DesiredState{Revision: 1, State: isa88.Running, ActiveRuntime: "own"}
	for _, tc := range []struct {
		name   string
		change func(*runtimeapi.DesiredState)
		wait   time.Duration
		want   string // part of the error, or "" if the value is written
	}{
		{"the active runtime", func(*runtimeapi.DesiredState) {}, time.Second, ""},
		{"another active runtime", func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "other" }, time.Second, "another runtime"},
		{"no active runtime", func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "" }, time.Second, "another runtime"},
		{"the previous runtime may still write", inPhase(runtimeapi.PhaseFencing), time.Second, "lease"},
		{"the desired state is old", func(*runtimeapi.DesiredState) {}, runtimeapi.Lease + time.Second, "lease"},
		{"the desired state was delayed", func(d *runtimeapi.DesiredState) { d.LeaseStart = time.Second }, 0, "lease"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				s.RestartAsPod("own")
				io, _ := Plant(s)
				After(30 * time.Second)
				d := running
				tc.change(&d)
				s.PutDesired(d)
				After(tc.wait)
				_, refused := s.WriteTag("m/set", "9")
				if tc.want == "" {
					assert.Nil(t, refused, "want no error and set=40")
					assert.Equal(t, "set=40", io.Writes())
				}
				if tc.want != "" {
					require.NotNil(t, refused, "refused")
					assert.Contains(t, refused.Message, tc.want, "refused")
					assert.Empty(t, io.Writes(), "refused")
				}
				// Any runtime may write safe values.
				s.PutDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Holding, Episode: "e", ActiveRuntime: d.ActiveRuntime})
				After(time.Second)
				assert.Equal(t, IoHolds, io.Writes(), "during a hold: want the safe values")
			})
		})
	}
}

// Req: S-11
func TestReplacedRuntimeStepsDown(t *testing.T) {
	named := func(activeRuntime string) string {
		return strings.Replace(PlantConfig(), `"generation":1}`, `"generation":1,"activeRuntime":"`+activeRuntime+`"}`, 1)
	}
	for name, notify := range map[string]func(*Site){
		"by a desired state": func(s *Site) {
			s.PutDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Running, ActiveRuntime: "standby"})
		},
		"by its configuration": func(s *Site) { s.Configure(named("standby")) },
		"by a hold": func(s *Site) {
			s.PutDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Holding, ActiveRuntime: "standby"})
		},
		"while it holds by itself": func(s *Site) {
			s.Device("uid-drive").Cut()
			After(time.Minute)
			assert.NotNil(s.T, s.ReportedState().LocalDecision)
			s.Device("uid-io").Writes()
			s.PutDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Running, ActiveRuntime: "standby"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				s.RestartAsPod("own")
				io, drive := Plant(s)
				s.Configure(named("own"))
				s.PutDesired(runtimeapi.DesiredState{Revision: 1, State: isa88.Running, ActiveRuntime: "own"})
				After(5 * time.Second)
				heldLocally := name == "while it holds by itself"
				notify(s)
				After(5 * time.Second)
				reported := s.ReportedState()
				assert.True(t, reported.SteppedDown)
				assert.Equal(t, heldLocally, reported.LocalDecision != nil)
				assert.NotZero(t, io.Closed)
				assert.NotZero(t, drive.Closed)
				drive.Cut()
				After(time.Minute)
				s.Configure(named("standby"))
				After(time.Minute)
				assert.Empty(t, io.Writes()+drive.Writes())
				if heldLocally {
					s.PutDesired(runtimeapi.DesiredState{
						Revision: 3, State: isa88.Holding, ActiveRuntime: "standby",
						AcknowledgedDecision: s.ReportedState().LocalDecision.ID,
					})
					assert.Nil(t, s.ReportedState().LocalDecision)
				}
			})
		})
	}
}

// A previous runtime may write its safe values before or after the failover.
//
// Req: S-11, E-09
func TestSafeValueOfPreviousRuntimeHoldsUnit(t *testing.T) {
	for _, tc := range []struct {
		name string
		// written is the value in the Unit's status, and write the one that a user writes later. Both may be empty.
		written, write string
		// first and later are the raw values of the output. 25 is the safe value.
		first, later int16
		want         string
	}{
		{"before the failover", "55", "", 25, 25, "Output m/set"},
		{"after the failover", "55", "", 500, 25, "Output m/set"},
		{"after a user's write", "", "55", 25, 25, "Output m/set"},
		{"the device keeps the value", "55", "", 500, 500, ""},
		{"a user writes the safe value", "55", "7.5", 500, 25, ""},
		{"the output was never written", "", "", 25, 25, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				defer s.KeepAlive()()
				io, _ := Plant(s)
				s.SwitchedOn("set", "7.5")
				io.Set("set", tc.first)
				desired := runtimeapi.DesiredState{Revision: 1, State: isa88.Running, Phase: runtimeapi.PhaseFailover}
				if tc.written != "" {
					hasWritten("set", tc.written)(&desired)
				}
				s.PutDesired(desired)
				After(5 * time.Second)
				if tc.write != "" {
					_, refused := s.WriteTag("m/set", tc.write)
					require.Nil(t, refused)
				}
				io.Set("set", tc.later)
				After(8 * time.Second)
				assert.Equal(t, tc.want, heldFor(s))
			})
		})
	}
}

// A hanging server may send an old desired state late.
//
// Req: S-11
func TestDelayedDesiredStateDoesNotReduceContact(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.RestartAsPod("own")
		io, _ := Plant(s)
		After(30 * time.Second)
		desired := runtimeapi.DesiredState{Revision: 1, State: isa88.Running, ActiveRuntime: "own", LeaseStart: 30 * time.Second}
		s.PutDesired(desired)
		desired.LeaseStart = 10 * time.Second
		s.PutDesired(desired)
		_, refused := s.WriteTag("m/set", "9")
		require.Nil(t, refused, "want no error and set=40")
		assert.Equal(t, "set=40", io.Writes())
	})
}

// The config names the standby runtime while the runtime stores a desired state.
//
// Req: S-11
func TestRuntimeStepsDownWhileStoringDesiredState(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		// A failure to store the desired state is logged.
		s.StatePath = filepath.Join(t.TempDir(), "none", "state.json")
		s.Log = funcr.New(func(_, text string) {
			if strings.Contains(text, "Could not store the desired state") {
				go s.Outputs().SetUnit(configfile.Unit{UID: "unit-1", ActiveRuntime: "standby"})
				for !s.Outputs().SteppedDown() {
					runtime.Gosched()
				}
			}
		}, funcr.Options{})
		s.RestartAsPod("own")
		io, _ := Plant(s)
		s.Outputs().SetUnit(configfile.Unit{UID: "unit-1", ActiveRuntime: "own"})
		s.PutDesired(runtimeapi.DesiredState{Revision: 1, State: isa88.Holding, ActiveRuntime: "own"})
		After(5 * time.Second)
		got := io.Writes()
		assert.True(t, s.ReportedState().SteppedDown)
		assert.Empty(t, got)
	})
}

// Req: E-01
func TestNextRuntimeContinuesTheDelayOfAnInterlock(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Equip(`"interlocks":[{"name":"overfill","tag":"m/level","above":90,"for":"10s"}]`, time.Second)
		s.Next(isa88.Running)
		s.Measure(93)
		After(6 * time.Second)
		s.TakeOver(isa88.Running, runtimeapi.PhaseSwitchover)
		require.Nil(t, s.ReportedState().LocalDecision)
		After(5 * time.Second)
		assert.NotNil(t, s.ReportedState().LocalDecision)
	})
}
