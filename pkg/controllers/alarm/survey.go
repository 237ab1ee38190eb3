package alarm

import (
	"strings"
	"time"
	"unicode/utf8"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

const (
	// settleTime is how long a problem that often passes must last before it is an alarm. A restart of a program takes less time.
	settleTime = 10 * time.Second
	// verdictTime is the time in which a probe or a runtime usually reports that a device has failed.
	verdictTime = 5 * time.Second
	// startTime is the time in which nodes and pods start.
	startTime = time.Minute
	// maxFindings bounds the alarms of tags in one survey. Beyond it, each Unit adds only its most urgent ones.
	maxFindings = 50_000
	// allTags is the tag of a subject that stands for all tags of a Unit.
	allTags = "*"
)

// finding is a problem that a rule has found: one occurrence of an alarm. Its source, an AlarmSpec, names the object and the reason.
type finding struct {
	priority                      v1alpha1.AlarmPriority
	summary, instruction, details string
	// keepsSummary is true if an active Alarm keeps its summary.
	keepsSummary bool
	// fromStore is true if the texts are those of the stored Alarm.
	fromStore bool

	// id is set if a runtime identifies the occurrence. Otherwise, if recurs is true, a later since is a new occurrence.
	id     string
	recurs bool
	// since is when the problem began, and until when it ended. Both may be zero.
	since, until time.Time
	// wait is how long the problem must last before it is an alarm.
	wait time.Duration
	// mayBeStarting is true for the silence of a node or a program. It waits for startTime after the server's start or its cause's end.
	mayBeStarting bool
	// immediate is true if an Alarm must show the finding without a pause: its own, or that of a cause.
	immediate bool

	// causes are the sources that explain the alarm while they are active, the most likely first. They never form a circle.
	causes []v1alpha1.AlarmSpec
	// onlyConsequence is true if the runtime has named the cause. The finding is no alarm while that cause is not active.
	onlyConsequence bool
	// group is equal for findings that are one problem if they begin together. The first of them is the cause of the others.
	group string
}

func (f *finding) ended() bool { return !f.until.IsZero() }

// follows reports whether the finding is a later occurrence than the one with an id and a beginning.
func (f *finding) follows(id string, since time.Time) bool {
	if f.id != "" {
		return f.id != id
	}
	return f.recurs && f.since.After(since)
}

// survey has the results of the rules for one namespace at one time. A source that it does not name has no alarm.
type survey struct {
	*Options
	namespace string
	now       time.Time

	findings map[v1alpha1.AlarmSpec]finding
	// unknown has the sources and the subjects whose Alarms stay as they are.
	unknown map[v1alpha1.AlarmSpec]bool
	// reporting has the Units whose runtimes have reported the alarms of their tags.
	reporting []string
	// recheck is the time until the rules may have another result without an event, or 0.
	recheck time.Duration
	// results counts the calls of raise, keep and recheckIn.
	// A subject whose rules make no such call needs no further surveys.
	results int
}

func newSurvey(o *Options, namespace string, now time.Time) *survey {
	return &survey{
		Options: o, namespace: namespace, now: now, findings: map[v1alpha1.AlarmSpec]finding{}, unknown: map[v1alpha1.AlarmSpec]bool{},
	}
}

// raise adds a finding. Of several for one source, the first one with the shortest wait counts.
func (s *survey) raise(source v1alpha1.AlarmSpec, f finding) {
	s.results++
	if other, found := s.findings[source]; found && other.wait <= f.wait {
		return
	}
	f.since = storable(f.since)
	s.findings[source] = f
}

// keep records that the rules cannot judge a source now, or any source of a subject. Their Alarms stay as they are.
func (s *survey) keep(source v1alpha1.AlarmSpec) {
	s.results++
	s.unknown[source] = true
}

// keeps reports whether a source without a finding is unknown.
func (s *survey) keeps(source v1alpha1.AlarmSpec) bool {
	return s.unknown[source] || s.unknown[subjectOf(source)]
}

func (s *survey) recheckIn(delay time.Duration) {
	s.results++
	delay = max(delay, time.Millisecond)
	if s.recheck == 0 || delay < s.recheck {
		s.recheck = delay
	}
}

func sourceOf(kind, name, reason string) v1alpha1.AlarmSpec {
	return v1alpha1.AlarmSpec{Kind: kind, Name: name, Reason: reason}
}

// subjectOf returns the object of a source, or all tags of its Unit.
func subjectOf(source v1alpha1.AlarmSpec) v1alpha1.AlarmSpec {
	subject := sourceOf(source.Kind, source.Name, "")
	if source.Tag != "" {
		subject.Tag = allTags
	}
	return subject
}

// summarize returns the first form that fits into a summary, with a name in place of its NAME. If none fits, it shortens the name.
func summarize(name string, forms ...string) string {
	room := 0
	for _, form := range forms {
		room = v1alpha1.MaxSummary - utf8.RuneCountInString(form) + len("NAME")
		if len(name) <= room {
			return strings.Replace(form, "NAME", name, 1)
		}
	}
	// Cut out the middle, because similar names often differ only at their ends.
	half := max(room-1, 0) / 2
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
