package alarm

import (
	"cmp"
	"maps"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
)

const (
	// settle is how long a problem that often passes must last before it is an alarm. A restart of a program takes less time.
	settle = 10 * time.Second
	// maxText is the length of a message, a response or a description in characters.
	maxText = 512
	// maxFindings bounds the memory of an observation into which others are merged.
	maxFindings = 50_000
)

// finding is an active alarm.
type finding struct {
	priority          v1alpha1.AlarmPriority
	message, response string
	// since is when the problem began, or zero. If it identifies the occurrence, a later time is a new one.
	since      time.Time
	identifies bool
	// causes are the sources that may explain the alarm, the most likely first. So does the device of tag, while it has an alarm.
	causes []v1alpha1.AlarmSpec
	tag    string
}

// observation has the results of the rules for one subject at one time. A source that it does not name has no alarm.
// It does not change after the rules have returned it.
type observation struct {
	// object is the kind and the name of all sources.
	object             v1alpha1.AlarmSpec
	description, runID string
	at                 time.Time
	findings           map[v1alpha1.AlarmSpec]finding
	// unknown has the sources whose Alarms stay as they are. If incomplete is true, all sources without a finding do.
	unknown    map[v1alpha1.AlarmSpec]bool
	incomplete bool
	// runtimeStart is when the program that reports the tags started, by its clock.
	runtimeStart time.Time
	// recheck is the time until the rules may have another result without an event, or 0.
	recheck time.Duration
	deleted bool
}

func newObservation(kind, name, description string, now time.Time) *observation {
	return &observation{
		object: v1alpha1.AlarmSpec{Kind: kind, Name: name}, description: description, at: now,
		findings: map[v1alpha1.AlarmSpec]finding{}, unknown: map[v1alpha1.AlarmSpec]bool{},
	}
}

// ofDeleted observes an object that does not exist.
func ofDeleted(now time.Time) *observation { return &observation{at: now, deleted: true} }

// source returns a source of the observed object.
func (o *observation) source(reason string) v1alpha1.AlarmSpec {
	return v1alpha1.AlarmSpec{Kind: o.object.Kind, Name: o.object.Name, Reason: reason}
}

// raise adds a finding. Its texts may come from a pod that a tenant has replaced.
func (o *observation) raise(source v1alpha1.AlarmSpec, f finding) {
	f.message = notice.Printable(f.message, maxText)
	f.response = notice.Printable(f.response, maxText)
	f.since = f.since.Truncate(time.Second)
	if f.since.Year() < 2000 || f.since.Year() > 9000 {
		f.since = time.Time{}
	}
	o.findings[source] = f
}

// raiseSettled adds a finding that has lasted for settle. Until then the source is unknown.
func (o *observation) raiseSettled(source v1alpha1.AlarmSpec, f finding) {
	if age := o.at.Sub(f.since); age >= 0 && age < settle {
		o.unknown[source] = true
		o.recheckIn(settle - age)
		return
	}
	o.raise(source, f)
}

func (o *observation) recheckIn(delay time.Duration) {
	o.recheck = min(cmp.Or(o.recheck, delay), delay)
}

// keeps reports whether an active Alarm without a finding stays active, because its source is not known now.
func (o *observation) keeps(alarm *v1alpha1.Alarm) bool {
	return o.incomplete || o.unknown[alarm.Spec]
}

// predatesRuntime reports whether a previous runtime raised an Alarm.
func (o *observation) predatesRuntime(alarm *v1alpha1.Alarm) bool {
	return timeOf(alarm.Status.RaisedAt).Before(o.runtimeStart.Truncate(time.Second))
}

// sameSources reports whether two observations begin and end the same alarms.
func (o *observation) sameSources(other *observation) bool {
	sameOccurrence := func(a, b finding) bool { return !a.identifies || a.since.Equal(b.since) }
	return o.incomplete == other.incomplete && maps.Equal(o.unknown, other.unknown) &&
		maps.EqualFunc(o.findings, other.findings, sameOccurrence)
}

// merged returns one observation for two. It has the findings of both, so that no alarm is lost.
func merged(earlier, later *observation) *observation {
	both := *later
	both.findings = make(map[v1alpha1.AlarmSpec]finding, len(later.findings))
	if len(earlier.findings)+len(later.findings) <= maxFindings {
		maps.Copy(both.findings, earlier.findings)
	}
	maps.Copy(both.findings, later.findings)
	return &both
}

func timeOf(at *metav1.Time) time.Time {
	return ptr.Deref(at, metav1.Time{}).Time
}
