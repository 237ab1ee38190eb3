package outputs_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// A standby runtime releases a device that is out of service. If it then inherits the device's stop, it must still deliver that.
//
// Req: E-13, S-17
func TestInheritedStopReachesDeviceOutOfService(t *testing.T) {
	lists := [][]v1alpha1.DeviceOutOfService{nil, {{Name: "drive", PendingStop: v1alpha1.PendingStopPending}}}
	for _, access := range []string{"Write", "ReadWrite"} {
		for _, state := range []isa88.State{isa88.Holding, isa88.Held, isa88.Stopping, isa88.Aborted} {
			for _, listed := range lists {
				t.Run(fmt.Sprint(access, " ", state, " ", listed), func(t *testing.T) {
					Bubble(t, func(t *testing.T, s *Site) {
						drive := s.Device("uid-drive")
						drive.Set("speed", uint16(500))
						speed := TagEntry("m/speed", "drive", `"dataType":"uint16","safeValue":"0","access":"`+access+`"`)
						s.RunDevices([]string{outOfService(ModuleEntry("drive", 1), time.Hour)}, "", speed)
						s.TakeOver(state, runtimeapi.PhaseFailover, func(d *runtimeapi.DesiredState) { d.OutOfService = listed })
						After(time.Minute)
						assert.Equal(t, "speed=0", drive.Writes())
					})
				})
			}
		}
	}
}
