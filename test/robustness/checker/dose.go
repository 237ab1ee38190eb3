package checker

import (
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// These rules compare a timed dose with the time in which the equipment has really flowed.

// storedSteps is the number of steps in which the server stores the time of a dose. A lost runtime can lose one step.
const storedSteps = 10

// doseIsTooLong ignores flow that no runtime could stop. describesTime checks that it has counted all the same.
func (b *batchAudit) doseIsTooLong(run batch) bool {
	dose := b.Process.Design.Vessel.Time
	var lost time.Duration
	if b.hadAlarm(run.Span, "AmountUncertain") {
		lost = time.Duration(count(b.Disturbances, run.Span)) * dose / storedSteps
	}
	return b.certainFlow(run, b.observed) > dose+lost
}

// describesTime reports whether a text such as "40s" or "about 40s" is true. "about" needs the alarm.
func (b *batchAudit) describesTime(text string, run batch) bool {
	number, uncertain := strings.CutPrefix(text, "about ")
	reported, err := time.ParseDuration(number)
	if err != nil || reported.Seconds()*b.Process.Design.Rate() > run.amount+resolution {
		return false
	}
	if uncertain {
		return b.hadAlarm(run.Span, "AmountUncertain")
	}
	return reported >= b.certainFlow(run, func(time.Time) bool { return true })
}

// certainFlow returns the time of the flow in Running, at the selected times. It omits what the readings can miss of each stretch.
func (b *batchAudit) certainFlow(run batch, selected func(time.Time) bool) (total time.Duration) {
	var running []history.During[bool]
	for _, version := range b.Versions {
		if u, ok := version.Object.(*v1alpha1.Unit); ok {
			running = follow(running, u.Status.State == v1alpha1.UnitRunning, version.At)
		}
	}
	var stretch time.Duration
	for _, sample := range b.Process.Trace[b.sampleAt(run.From):b.sampleAt(run.To)] {
		stretch += equipment.Scan
		if !sample.Flowing || !selected(sample.At) || !happened(running, instant(sample.At), func(is bool) bool { return is }) {
			stretch = 0
		}
		if stretch > inputPeriod+b.slack {
			total += equipment.Scan
		}
	}
	return total
}

// observed reports whether a runtime has had readings at a time. A planned move leaves no gap.
func (b *batchAudit) observed(at time.Time) bool {
	recently := b.before(at, 2*inputPeriod)
	lost := happened(b.Disturbances, recently, func(d history.Disturbance) bool { return d.Kind != history.Deleted })
	return !lost && count(b.Faults, recently) == 0
}
