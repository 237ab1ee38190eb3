package scenario

import (
	"math/rand/v2"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

const (
	mobileRadio EventKind = "mobile-radio"
	// One of radioSeeds ordinary days is a RadioDay.
	radioSeeds = 13
)

// RadioDay returns an ordinary day with round trips of 300 to 700 ms, and the documented settings for that.
func RadioDay(seed uint64, count int) Scenario {
	r := rand.New(rand.NewPCG(seed, 8))
	// These seeds have their own connections. One connection has no time for the requests of several clients over such a link.
	d := beginDay(r, dayDevices(r, 3*seed), pick(r, 1, 2))
	d.Seed = seed
	d.Plant.SlowLink = true
	d.Plant.FaultTime = 15 * time.Second
	for range count {
		d.unit = pick(r, d.Plant.Units...)
		d.lag()
		d.Events = append(d.Events, mobileRadio)
		d.pause(time.Second)
	}
	return d.end()
}

func (d *day) lag() { d.slowDown(history.Lags, 500*time.Millisecond, long) }

// declareSlowLink sets the periods and the timeout that docs/howto/keep-a-plant-running.md advises for a slow link.
func declareSlowLink(objects []history.Object) {
	const period = 5 * time.Second
	for _, object := range objects {
		switch object := object.(type) {
		case *v1alpha1.IOModule:
			object.Spec.Probe = &v1alpha1.ProbeSettings{Period: duration(period), Timeout: duration(3 * time.Second)}
		case *v1alpha1.ControlModule:
			for i := range object.Spec.Tags {
				object.Spec.Tags[i].Period = duration(period)
			}
		}
	}
}
