package alarm

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// step is one write of an Alarm. The journal records what is stored, so no write has two transitions.
type step int

const (
	stepNone step = iota
	stepBegin
	stepEnd
	stepExpire
	stepDelete
	// stepRefresh stores texts, priority and cause, if they have changed.
	stepRefresh
)

// decide returns the next step for a source. alarm is nil if the source has none.
func decide(source v1alpha1.AlarmSpec, alarm *v1alpha1.Alarm, o *observation, now time.Time) step {
	f, found := o.findings[source]
	active := alarm != nil && alarm.Active()
	switch {
	case found && !active:
		return stepBegin
	case alarm == nil:
		return stepNone
	case active && !found && !o.keeps(alarm), found && recurs(alarm, f, o):
		return stepEnd
	case alarm.Status.Shelf != nil && !now.Before(alarm.Status.Shelf.Until.Time):
		return stepExpire
	case isa18.Normal(alarm):
		return stepDelete
	case found:
		return stepRefresh
	default:
		return stepNone
	}
}

// recurs reports whether an alarm has ended and begun again unseen, for example while the server was away. A new runtime may find
// the alarm of the previous one again, with a later time.
func recurs(alarm *v1alpha1.Alarm, f finding, o *observation) bool {
	foundAgain := o.predatesRuntime(alarm) && f.since.Before(o.runtimeStart.Add(comparingFor))
	return f.identifies && f.since.After(timeOf(alarm.Status.RaisedAt)) && !foundAgain
}

// beganAt returns the begin of a new occurrence. previous is the status of the last one.
func beganAt(previous v1alpha1.AlarmStatus, f finding, o *observation) time.Time {
	if f.since.IsZero() || f.since.Before(timeOf(previous.RaisedAt)) {
		return times.Later(o.at, f.since)
	}
	return f.since
}

// endedAt returns the end of an occurrence. It is not before its begin, which may come from the clock of a runtime.
func endedAt(status v1alpha1.AlarmStatus, o *observation) time.Time {
	return times.Later(o.at, timeOf(status.RaisedAt))
}
