package scenario

import (
	"math/rand/v2"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// NearMisses returns a day whose gaps end just before the default fault time. Then the last device fails, alone or with its line.
func NearMisses(seed uint64, kind history.FaultKind) Scenario {
	const gaps = 3
	r := rand.New(rand.NewPCG(seed, 8))
	d := beginDay(r, dayDevices(r, seed), pick(r, 1, 2))
	d.Seed = seed
	last := len(d.Plant.Devices) - 1
	fail := func(length time.Duration) {
		d.now += d.between(0, time.Second)
		wholeLine := oneIn(r, 2)
		for i, device := range d.Plant.Devices {
			neighbour := wholeLine && device.Line == d.Plant.Devices[last].Line
			if i == last || neighbour {
				d.add(history.Fault{Kind: kind, Device: i, Point: history.AllPoints}, length)
			}
		}
		d.settle(returnTime)
	}
	for range gaps {
		fail(v1alpha1.DefaultFaultTime - d.between(20*time.Millisecond, 300*time.Millisecond))
	}
	fail(3 * v1alpha1.DefaultFaultTime)
	return d.finish()
}
