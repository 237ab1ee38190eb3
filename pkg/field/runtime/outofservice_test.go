package runtime

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// outOfService takes the first IOModule of a config file, or the entry of one, out of service.
func outOfService(config string, duration time.Duration) string {
	until := time.Now().Add(duration).UTC().Format(time.RFC3339)
	return strings.Replace(config, `"spec"`, fmt.Sprintf(`"outOfServiceUntil":%q,"spec"`, until), 1)
}

// Req: S-12, A-13
func TestDeviceOutOfServiceCausesNoLatch(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		stop := s.keepAlive()
		io, drive := plant(s)
		s.switchedOn("set", "500")
		s.apply(configFile([]string{moduleEntry("io", 1), outOfService(moduleEntry("drive", 2), 5*time.Minute)},
			tagEntry("m/set", "io", `"dataType":"int16","access":"ReadWrite","holdValue":"25"`),
			tagEntry("m/speed", "drive", `"dataType":"uint16","access":"ReadWrite","holdValue":"0"`)))
		assert.Equal(t, 1, s.opened["uid-drive"])
		s.putState(1, isa88.Running, "")
		drive.cut()
		stop()
		after(4 * time.Minute)
		r := s.ReportedState()
		require.Nil(t, r.Latch)
		require.Empty(t, io.writes())
		after(2 * time.Minute)
		r = s.ReportedState()
		require.NotNil(t, r.Latch)
		assert.Equal(t, "set=25", io.writes())
	})
}

// Req: S-12
func TestFeedbackOutOfServiceRefusesNoStart(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.device("uid-pump").cut()
		s.runDevices([]string{outOfService(moduleEntry("pump", 1), time.Hour)}, `"safeWhen":[{"tag":"m/speed","below":1}]`,
			tagEntry("m/speed", "pump", ""))
		s.next(isa88.Held, checks(v1alpha1.CommandRestart))
		after(time.Second)
		result := s.ReportedState().Permissive
		require.NotNil(t, result)
		assert.Empty(t, result.Blockers)
	})
}

// Req: S-12
func TestHoldIsAppliedWithoutDeviceOutOfService(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		drive := s.device("uid-drive")
		drive.ignored = map[string]bool{"speed": true}
		config := configFile([]string{moduleEntry("drive", 1)},
			tagEntry("m/speed", "drive", `"dataType":"uint16","access":"Write","holdValue":"0"`))
		s.apply(config)
		s.putState(1, isa88.Holding, "e")
		after(30 * time.Second)
		require.False(t, s.ReportedState().Applied, "have an applied desired state without its hold value, want it not applied")
		s.apply(outOfService(config, time.Hour))
		r := s.ReportedState()
		assert.True(t, r.Applied, "want an applied desired state")
		assert.Len(t, r.Outstanding, 1)
		drive.with(func(f *fakeDevice) { delete(f.ignored, "speed") })
		after(time.Minute)
		assert.Empty(t, drive.writes(), "people may work on it")
		s.putDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Held, Episode: "e", Command: "again"})
		after(time.Minute)
		assert.Equal(t, "speed=0", drive.writes(), "one attempt for a user's command")
	})
}
