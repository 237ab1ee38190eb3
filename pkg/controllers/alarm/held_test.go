package alarm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

const heldAlarm = "mixing.held"

func heldByBadQuality(tag string) func(*v1alpha1.UnitStatus) {
	return func(s *v1alpha1.UnitStatus) {
		heldBy(v1alpha1.HoldCauseInterlock, "overfill")(s)
		s.Hold.Causes[0].BadQualityTag = tag
	}
}

// withGateway runs a test with the Unit mixing. Its devices plc and valve share a gateway.
func withGateway(t *testing.T, test func(t *testing.T, p *plant)) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.addModule("plc", "gateway", "")
		p.addModule("valve", "gateway", "")
		p.addUnit(site, "mixing", "plc", "valve")
		p.wait(startGrace)
		test(t, p)
	})
}

// Req: R-07
func TestDeviceNamesTheUnitsThatItHolds(t *testing.T) {
	const units = 20
	withGateway(t, func(t *testing.T, p *plant) {
		p.setModule("plc", v1alpha1.ModuleFault, "Timeout")
		for i := range units {
			name := fmt.Sprintf("line-%02d", i)
			p.addUnit(site, name, "plc")
			p.changeStatus(name, heldBy(v1alpha1.HoldCauseDevice, "plc"))
		}
		p.wait(45 * time.Second)
		require.Equal(t, []string{device}, p.names())
		assert.Len(t, p.alarm(device).Status.Consequences, units)
		assert.Contains(t, p.alarm(device).Status.Instruction, "line-00, line-01")
	})
}

// Req: R-07
func TestHeldUnitAlwaysHasOneAlarm(t *testing.T) {
	for name, tc := range map[string]struct {
		connection runtimeapi.ModuleConnection
		hold       func(*v1alpha1.UnitStatus)
	}{
		"lost":                          {runtimeapi.ModuleConnection{}, heldBy(v1alpha1.HoldCauseDevice, "plc")},
		"bad quality before it is lost": {runtimeapi.ModuleConnection{Connected: true}, heldByBadQuality("plc/level")},
		"without values": {
			runtimeapi.ModuleConnection{Connected: true, Responds: true, Problem: runtimeapi.DeviceWithoutValues},
			heldByBadQuality("plc/level"),
		},
	} {
		withGateway(t, func(t *testing.T, p *plant) {
			tc.connection.Name = "plc"
			p.connect("mixing", tc.connection)
			p.changeUnit(tc.hold)
			for _, duration := range []time.Duration{time.Second, time.Hour} {
				p.wait(duration)
				assert.Equal(t, []string{device}, p.names(), name)
			}
			p.act(device, acknowledge)
			p.connect("mixing", runtimeapi.ModuleConnection{Name: "plc", Connected: true, Responds: true})
			p.wait(time.Second)
			assert.Equal(t, []string{heldAlarm}, p.names(), name)

			p.act(heldAlarm, acknowledge)
			p.connect("mixing", tc.connection)
			p.wait(time.Hour)
			assert.Equal(t, "Acknowledged", shownAs(p.alarm(heldAlarm)), "%s: the next failure does not absorb it", name)
		})
	}
}

// Req: R-07
func TestDeviceHidesNoOtherCauseOfHold(t *testing.T) {
	for name, event := range map[string]func(*plant){
		"sensor of another device": func(p *plant) { p.changeUnit(heldByBadQuality("valve/position")) },
		"shelf":                    func(p *plant) { p.act(device, shelveFor(time.Hour)) },
		"interlock": func(p *plant) {
			p.addInterlocks("mixing", "door")
			p.changeUnit(func(s *v1alpha1.UnitStatus) { s.Interlocks = []v1alpha1.TrippedInterlock{{Name: "door"}} })
		},
		"power cut": func(p *plant) {
			cause := v1alpha1.UnitHoldCause{Cause: v1alpha1.HoldCauseSystem, Object: v1alpha1.ObjectSupervision}
			p.changeUnit(func(s *v1alpha1.UnitStatus) { s.Hold.Causes = append(s.Hold.Causes, cause) })
		},
	} {
		withGateway(t, func(t *testing.T, p *plant) {
			p.setModule("plc", v1alpha1.ModuleFault, "Timeout")
			p.changeUnit(heldBy(v1alpha1.HoldCauseDevice, "plc"))
			p.wait(time.Minute)
			event(p)
			p.wait(time.Second)
			assert.Equal(t, []string{heldAlarm, device}, p.names(), name)
		})
	}
}

// Req: R-07
func TestGatewaySuppressesHeldUntilItsRepair(t *testing.T) {
	withGateway(t, func(t *testing.T, p *plant) {
		for _, name := range []string{"plc", "valve"} {
			p.connect("mixing", runtimeapi.ModuleConnection{Name: name})
		}
		p.changeUnit(heldBy(v1alpha1.HoldCauseDevice, "valve"))
		p.wait(time.Minute)
		p.act(device, acknowledge)
		before := p.alarms(site)
		require.Len(t, before, 1)

		p.stop()
		p.changeRuntime(site, "mixing", func(c *runtimelink.Contact) { c.InContact = false })
		p.start()
		p.changeRuntime(site, "mixing", func(c *runtimelink.Contact) { c.InContact = true })
		p.wait(time.Hour)
		assert.Equal(t, before, p.alarms(site), "after a restart of the server")

		p.connect("mixing", runtimeapi.ModuleConnection{Name: "plc", Connected: true, Responds: true})
		p.wait(time.Second)
		assert.Equal(t, []string{heldAlarm}, p.names(), "the second device has time to return")
	})
}

// Req: R-07
func TestLostProbeHidesNoHoldOfWorkingDevice(t *testing.T) {
	working := runtimeapi.ModuleConnection{Name: "plc", Connected: true, Responds: true}
	for name, event := range map[string]func(*plant){
		"broken sensor": func(p *plant) { p.changeUnit(heldByBadQuality("plc/level")) },
		"repaired device": func(p *plant) {
			p.connect("mixing", runtimeapi.ModuleConnection{Name: "plc"})
			p.changeUnit(heldBy(v1alpha1.HoldCauseDevice, "plc"))
			p.wait(time.Minute)
			assert.NotContains(t, p.names(), heldAlarm)
			p.connect("mixing", working)
		},
	} {
		withGateway(t, func(t *testing.T, p *plant) {
			p.connect("mixing", working)
			p.setModule("plc", v1alpha1.ModuleUnknown, "ProbeUnavailable")
			p.wait(time.Minute)
			event(p)
			p.wait(time.Second)
			assert.Contains(t, p.names(), heldAlarm, name)
		})
	}
}

// The status has no trips, as after the repair of a device, when the Held alarm appears.
//
// Req: R-07
func TestHeldNamesMissingValueInsteadOfInterlock(t *testing.T) {
	trip := func(name, badQualityTag string) v1alpha1.UnitHoldCause {
		return v1alpha1.UnitHoldCause{Cause: v1alpha1.HoldCauseInterlock, Object: name, BadQualityTag: badQualityTag, Simultaneous: true}
	}
	badQuality := trip("full", "tank/level")
	plc := v1alpha1.UnitHoldCause{Cause: v1alpha1.HoldCauseDevice, Object: "plc"}
	long := strings.Repeat("x", 40)
	for want, causes := range map[string][]v1alpha1.UnitHoldCause{
		"tank/level had no value":            {badQuality, trip("hot", "tank/heat"), plc},
		"pump/dosed had no value":            {trip(v1alpha1.ObjectCompleteWhen, "pump/dosed")},
		"level had no value":                 {trip("full", long+"/level")},
		"a tag had no value":                 {trip("full", "tank/"+long)},
		"tank/level had no value, then door": {badQuality, trip("door", "")},
		"plc has failed":                     {plc, badQuality},
		"door":                               {trip("door", ""), badQuality, plc},
	} {
		unit := &v1alpha1.Unit{Status: v1alpha1.UnitStatus{Hold: &v1alpha1.UnitHold{Causes: causes}}}
		unit.Name = "mixing"
		assert.Equal(t, "Mixing is held: "+want, summarizeHold(unit, ""))
	}
}
