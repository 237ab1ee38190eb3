package scenario

import (
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// Refusals returns scenarios in which a PLC refuses all writes for over a minute, while its equipment must stop. There is one for each
// protocol and each way to stop, with and without the server. No watchdog stops the equipment meanwhile.
func Refusals(seed uint64) []Named {
	ways := []struct {
		name  string
		point int
	}{{"safe value", equipment.Pump}, {"command", equipment.Command}, {"button", equipment.StopButton}}
	var all []Named
	for _, protocol := range devices.Protocols() {
		for _, way := range ways {
			for _, withServer := range []bool{true, false} {
				name := fmt.Sprintf("%s, %s, server %t", protocol, way.name, withServer)
				all = append(all, Named{Name: name, Scenario: refusal(seed, protocol, way.point, withServer)})
			}
		}
	}
	return all
}

func refusal(seed uint64, protocol v1alpha1.Protocol, stopPoint int, withServer bool) Scenario {
	fits := func(p Plant) bool {
		design := p.Equipment
		usual := !design.HasWatchdog && design.Dose == 0 && p.Devices[0].Delay < slowDelay
		return usual && design.StopPoint() == stopPoint && p.Devices[0].Protocol == protocol
	}
	return accident{fits: fits, event: func(s shift) {
		s.now += 4 * sequenceTime
		duration := 2*long + upTo(s.r, 10*time.Second)
		s.add(history.Fault{Kind: history.RefusesWrites, Point: history.AllPoints}, duration)
		if withServer {
			s.command(v1alpha1.CommandHold)
		} else {
			s.add(history.Disturbance{Kind: history.Killed, Program: history.Server}, duration+long/2)
			s.add(equipment.Blocked, duration)
		}
	}}.scenario(seed)
}
