package alarm

import (
	"strings"
	"time"
	"unicode/utf8"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// The alarm rules are stateless. They read objects and runtime reports. For each source, a rule has three possible results:
//
//	it calls raise      the fault exists
//	it calls leaveAsIs  the rule cannot decide now, for example because a runtime is unresponsive
//	it calls neither    there is no fault, so an active Alarm ends

const (
	// settleDelay is how long a fault that often ends by itself must last before it is an alarm. A pod restart takes less time.
	settleDelay = 10 * time.Second
	// detectionDelay is the time in which a probe or a runtime usually reports that a device has failed.
	detectionDelay = 5 * time.Second
	// startGrace is how long nodes and pods may take to start before a missing response is an alarm.
	startGrace = time.Minute
	// brokerGrace is how long an MQTT broker may be away before that is an alarm.
	brokerGrace = time.Minute
	// maxFindings bounds tag alarms in one evaluation. Beyond it, each Unit adds only its most urgent ones.
	maxFindings = 50_000
	// allTags is the tag of a subject that stands for all tags of a Unit.
	allTags = "*"
	// allReasons is the reason in the AlarmSpec of a subject, which stands for all sources of its object.
	allReasons = ""
)

// finding is a fault that a rule has found: one occurrence of an alarm. Its source, an AlarmSpec, names the object and the reason.
type finding struct {
	priority                      v1alpha1.AlarmPriority
	summary, instruction, details string
	// keepsSummary is true if the summary is only for a new occurrence. An Alarm that is already active keeps its stored summary.
	keepsSummary bool
	// fromStore is true if the finding is a copy of a stored Alarm. It keeps that Alarm active until the rules can evaluate its source.
	fromStore bool

	// id is the runtime's name for the occurrence. Only tag alarms have an id. Another id means a new occurrence.
	id string
	// laterSinceIsNew applies to a finding without an id. If it is true, a later value of since means a new occurrence, even though the
	// fault has not ended in between. An example is a second interlock that trips during a hold.
	laterSinceIsNew bool
	// since is when the fault began, or zero if that is unknown. until is when the fault ended, or zero while it lasts.
	since, until time.Time
	// wait is how long the fault must last before it is an alarm.
	wait time.Duration
	// mayBeStarting is true if the fault is an unresponsive node or pod, which is normal while a plant powers up. Such a finding becomes an
	// alarm no earlier than startGrace after the start of the controller, and after the end of its cause.
	mayBeStarting bool
	// immediate is true if the operator must see the fault at once: in its own Alarm, or in the Alarm of a cause. The wait of that cause
	// is then cut short.
	immediate bool

	// causes are the sources that explain the alarm while they are active, the most likely first. They never form a cycle.
	causes []v1alpha1.AlarmSpec
	// symptomOnly is true if the finding is known to be a mere symptom, such as a bad measurement that the runtime blames on a lost device.
	// It gets its own Alarm only while its cause is active but cannot list it, for example because the cause is shelved.
	symptomOnly bool
	// group is equal for findings that are one fault if they begin together. The first of them is the cause of the others.
	group string
}

func (f *finding) ended() bool { return !f.until.IsZero() }

// isNewOccurrence reports whether the finding is a new occurrence, compared with a known occurrence that has this id and began at since.
func (f *finding) isNewOccurrence(id string, since time.Time) bool {
	if f.id != "" {
		return f.id != id
	}
	return f.laterSinceIsNew && f.since.After(since)
}

// evaluation has the results of the rules for one namespace at one time. A source that it does not name has no alarm.
type evaluation struct {
	*Options
	namespace string
	now       time.Time

	findings map[v1alpha1.AlarmSpec]finding
	// undetermined has the sources and the subjects whose Alarms stay as they are.
	undetermined map[v1alpha1.AlarmSpec]bool
	// reporting has the Units whose runtimes have reported the alarms of their tags.
	reporting []string
	// recheck is the delay until the next evaluation. If it is 0, only an event causes another evaluation.
	recheck time.Duration
	// results counts the calls of raise, leaveAsIs and recheckIn. If the rules of a subject make no such call, the subject is healthy, and
	// evaluations skip it until it changes.
	results int
}

func newEvaluation(o *Options, namespace string, now time.Time) *evaluation {
	return &evaluation{
		Options: o, namespace: namespace, now: now, findings: map[v1alpha1.AlarmSpec]finding{}, undetermined: map[v1alpha1.AlarmSpec]bool{},
	}
}

// raise adds a finding. Several rules can find the same fault, as when both the probe and a runtime lose a device. The finding with the
// shortest wait then wins. With equal waits, the first finding wins.
func (e *evaluation) raise(source v1alpha1.AlarmSpec, f finding) {
	e.results++
	if other, found := e.findings[source]; found && other.wait <= f.wait {
		return
	}
	f.since = storable(f.since)
	e.findings[source] = f
}

// leaveAsIs records that the rules cannot evaluate a source now, so that its Alarm neither begins nor ends. Passing a subject does the same
// for all sources of that subject.
func (e *evaluation) leaveAsIs(source v1alpha1.AlarmSpec) {
	e.results++
	e.undetermined[source] = true
}

// isUndetermined reports whether a rule has called leaveAsIs for a source or for its subject.
func (e *evaluation) isUndetermined(source v1alpha1.AlarmSpec) bool {
	return e.undetermined[source] || e.undetermined[subjectOf(source)]
}

// recheckIn asks for another evaluation after a delay. The shortest requested delay wins.
func (e *evaluation) recheckIn(delay time.Duration) {
	e.results++
	delay = max(delay, time.Millisecond)
	if e.recheck == 0 || delay < e.recheck {
		e.recheck = delay
	}
}

func sourceOf(kind, name, reason string) v1alpha1.AlarmSpec {
	return v1alpha1.AlarmSpec{Kind: kind, Name: name, Reason: reason}
}

// subjectOf returns the subject to which a source belongs. The tags of a Unit are a subject of their own, because their alarms come from
// the runtime and not from the Unit's status.
func subjectOf(source v1alpha1.AlarmSpec) v1alpha1.AlarmSpec {
	subject := sourceOf(source.Kind, source.Name, allReasons)
	if source.Tag != "" {
		subject.Tag = allTags
	}
	return subject
}

// summarize fills a name into a form such as "NAME is held". The caller passes the most detailed form first, and gets the first result that
// is short enough for a summary. If all are too long, summarize uses the last form and shortens the name.
func summarize(name string, forms ...string) string {
	maxName := 0
	for _, form := range forms {
		maxName = v1alpha1.MaxSummary - utf8.RuneCountInString(form) + len("NAME")
		if len(name) <= maxName {
			return strings.Replace(form, "NAME", name, 1)
		}
	}
	// Cut out the middle, because similar names often differ only at their ends.
	half := max(maxName-1, 0) / 2
	return strings.Replace(forms[len(forms)-1], "NAME", name[:half]+"…"+name[len(name)-half:], 1)
}

// storable returns a time with the precision of the store, or zero if it is implausible. It may come from a compromised pod.
func storable(at time.Time) time.Time {
	if at.Year() < 2000 || at.Year() > 9000 {
		return time.Time{}
	}
	return at.Truncate(time.Second)
}

func timeOf(at *metav1.Time) time.Time {
	return ptr.Deref(at, metav1.Time{}).Time
}
