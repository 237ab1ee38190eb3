package outputs_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: P-16b, S-12
func TestUnwatchedHoldsOnlyWithoutEarlierContact(t *testing.T) {
	running := runtimeapi.DesiredState{State: isa88.Running}
	standby := runtimeapi.DesiredState{State: isa88.Running, ActiveRuntime: "another-pod"}
	unwatchedStandby := standby
	unwatchedStandby.Phase = runtimeapi.PhaseUnwatched
	for name, tc := range map[string]struct {
		earlier  runtimeapi.DesiredState
		restarts bool
		holds    bool
	}{
		"only the server has restarted":       {earlier: running},
		"both have restarted":                 {earlier: running, restarts: true, holds: true},
		"a standby of the previous server":    {earlier: standby},
		"a standby since after the power cut": {earlier: unwatchedStandby, holds: true},
	} {
		for _, state := range []isa88.State{isa88.Starting, isa88.Running, isa88.Restarting} {
			t.Run(name+"/"+string(state), func(t *testing.T) {
				Bubble(t, func(t *testing.T, s *Site) {
					drive := driveWithWatchdog(s)
					s.PutDesired(tc.earlier)
					After(time.Second)
					_ = drive.Writes()
					if tc.restarts {
						s.Shutdown()
						s.Boot()
						driveWithWatchdog(s)
						After(time.Minute)
						require.Empty(t, drive.Writes(), "written before the server is back")
					}
					unwatched := runtimeapi.DesiredState{Revision: 1, State: state, Phase: runtimeapi.PhaseUnwatched}
					decision := s.PutDesired(unwatched).LocalDecision
					After(3 * time.Second)
					writes := drive.Writes()
					if !tc.holds {
						assert.Nil(t, s.ReportedState().LocalDecision)
						assert.NotContains(t, writes, "speed")
						return
					}
					require.NotNil(t, decision)
					assert.Equal(t, v1alpha1.ObjectSupervision, decision.Causes[0].Object)
					assert.True(t, strings.HasPrefix(writes, "speed=0 "), "have writes %q, want the safe value first", writes)
				})
			})
		}
	}
}

// Req: S-12
func TestBadQualityInterlockDoesNotHideAPowerFailure(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"interlocks":[{"name":"i","tag":"m/level","above":90}]`, time.Second)
		plc.With(func(f *FakeDevice) { f.Refused["level"] = DeviceFailure })
		s.RestartProgram()
		After(time.Minute)
		s.Next(isa88.Running, inPhase(runtimeapi.PhaseUnwatched))
		assert.Contains(t, s.Causes(), "no good value")
		assert.Contains(t, s.Causes(), "power cut")
	})
}
