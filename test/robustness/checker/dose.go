package checker

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// storedSteps is the number of steps in which the server stores the time of a dose. A lost runtime can lose one step.
const storedSteps = 10

// doseIsTooLong reports whether a timed dose has flowed longer than its time, while a runtime could count it.
func (b *batchAudit) doseIsTooLong(run batch) bool {
	dose := b.Process.Design.Vessel.Time
	losses := count(b.Disturbances, run.Span)
	allowed := dose + time.Duration(losses)*dose/storedSteps
	var states []history.During[v1alpha1.UnitState]
	for _, version := range b.Versions {
		if u, ok := version.Object.(*v1alpha1.Unit); ok {
			states = follow(states, u.Status.State, version.At)
		}
	}
	var counted time.Duration
	countedBefore := false
	for _, sample := range b.Process.Trace[b.sampleAt(run.From):b.sampleAt(run.To)] {
		running := happened(states, instant(sample.At), func(state v1alpha1.UnitState) bool { return state == v1alpha1.UnitRunning })
		counts := sample.Flowing && running && b.observed(sample.At)
		if counts {
			counted += equipment.Scan
		}
		if counts && !countedBefore {
			// The readings show the beginning and the end of each stretch late.
			allowed += inputPeriod + b.slack
		}
		countedBefore = counts
	}
	return counted > allowed
}

// observed reports whether a runtime has had readings at a time. A planned move leaves no gap.
func (b *batchAudit) observed(at time.Time) bool {
	recently := b.before(at, 2*inputPeriod)
	lost := happened(b.Disturbances, recently, func(d history.Disturbance) bool { return d.Kind != history.Deleted })
	return !lost && count(b.Faults, recently) == 0
}
