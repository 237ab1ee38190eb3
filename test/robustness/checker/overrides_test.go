package checker

import (
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// shows puts an override into all versions of the Unit or IOModule during a time. Call it after all changes of state.
func (s *script) shows(kind v1alpha1.OverrideType, subject string, from, to, until float64) *script {
	isOwner := func(v history.Version) bool {
		if kind == v1alpha1.OverrideOutOfService {
			return history.KindOf(v.Object) == "IOModule"
		}
		return history.KindOf(v.Object) == "Unit"
	}
	for _, second := range []float64{from, to} {
		var last history.Object
		for _, version := range s.Versions {
			if isOwner(version) && !version.At.After(at(second)) {
				last = version.Object
			}
		}
		if !slices.ContainsFunc(s.Versions, func(v history.Version) bool { return isOwner(v) && v.At.Equal(at(second)) }) {
			s.Versions = append(s.Versions, history.Version{At: at(second), Object: last.DeepCopyObject().(history.Object)})
		}
		slices.SortStableFunc(s.Versions, func(a, b history.Version) int { return a.At.Compare(b.At) })
	}
	entry := v1alpha1.TimedOverride{Type: kind, Subject: subject, StartedAt: metav1.NewTime(at(from)), Until: metav1.NewTime(at(until))}
	for _, version := range s.Versions {
		if !isOwner(version) || version.At.Before(at(from)) || !version.At.Before(at(to)) {
			continue
		}
		switch object := version.Object.(type) {
		case *v1alpha1.Unit:
			object.Status.TimedOverrides = append(object.Status.TimedOverrides, entry)
		case *v1alpha1.IOModule:
			object.Status.TimedOverrides = append(object.Status.TimedOverrides, entry)
		}
	}
	return s
}

func (s *script) bypassed(from, to, until float64) *script {
	return s.shows(v1alpha1.OverrideBypass, "high", from, to, until)
}

// asks requests a bypass, or ends it if until is the time of the request.
func (s *script) asks(second, until float64) *script {
	request := history.Override{Type: v1alpha1.OverrideBypass, Subject: "high", For: at(until).Sub(at(second))}
	s.Overrides = append(s.Overrides, history.Request[history.Override]{Span: span(second, second), Event: request})
	return s
}

func interlocked() *script {
	return newScript().with(func(spec *v1alpha1.UnitSpec) {
		spec.Interlocks = []v1alpha1.Interlock{{Name: "high", TagCondition: aboveZero()}}
	})
}

// Req: A-13
func TestRulesFindWrongReactionsToOverrides(t *testing.T) {
	tripped := func() *script { return interlocked().sense(30, 1) }
	held := func(second float64) *script { return tripped().held(second, v1alpha1.UnitHeld) }
	alone := func() *script { return tripped().loseServer(50, 100) }
	lost := func() *script { return newScript().fault(30, 100, history.Unresponsive) }
	serviced := func(s *script, until float64) *script {
		return s.shows(v1alpha1.OverrideOutOfService, "", 2, until, until)
	}
	checkScripts(t, map[string]expectation{
		"bypass":                     {held(60).bypassed(2, 60, 60), ""},
		"ignored bypass":             {held(31).bypassed(2, 60, 60), "Quiet/held"},
		"late after the end":         {held(63).bypassed(2, 60, 60), "Awake/condition"},
		"ended early":                {held(43).bypassed(2, 40, 90), ""},
		"ignored end":                {held(90).bypassed(2, 40, 90), "Awake/condition"},
		"extended":                   {held(60).bypassed(2, 35, 40).bypassed(35, 60, 60), ""},
		"hold at the extension":      {held(35.5).bypassed(2, 35, 50).bypassed(35, 60, 60), "Quiet/held"},
		"ends without the server":    {alone().write(60, 0, 5).write(60, 1, 5).bypassed(2, 100, 60), ""},
		"stays without the server":   {alone().bypassed(2, 100, 60), "Awake/autonomous"},
		"out of service":             {serviced(lost(), 100), ""},
		"held although out of it":    {serviced(lost().state(40, v1alpha1.UnitHeld, no), 100), "Quiet/held"},
		"still lost after a service": {serviced(lost(), 60), "Awake/lost"},
	})
}

// Req: A-13
func TestRulesFindEditsWithoutUnlock(t *testing.T) {
	merged := func() *script { return newScript().edit(history.Tool, new("0")) }
	unlocked := func(s *script, user history.User, until float64) *script {
		return s.shows(v1alpha1.OverrideUnlock, string(user), 7, until, until)
	}
	stopped := func() *script {
		return newScript().command(3, v1alpha1.CommandStop).held(3, v1alpha1.UnitStopped).edit(history.Tool, new("7")).write(10.5, 1, 7)
	}
	unsafe := newScript().command(3, v1alpha1.CommandStop).state(3, v1alpha1.UnitStopped, no).edit(history.Tool, nil)
	checkScripts(t, map[string]expectation{
		"running":           {merged(), "Guarded/edited"},
		"not safe":          {unsafe, "Guarded/edited"},
		"unlocked":          {unlocked(merged(), history.Tool, 20), ""},
		"another's unlock":  {unlocked(merged(), history.Editor, 20), "Guarded/edited"},
		"expired unlock":    {unlocked(merged(), history.Tool, 9), "Guarded/edited"},
		"stopped":           {stopped(), "Guarded/written"},
		"stopped, unlocked": {unlocked(stopped(), history.Tool, 20), ""},
	})
}

// Req: A-13
func TestAuditFindsOnlyWrongOverrides(t *testing.T) {
	recorded := func(s *script, actions ...string) *script {
		for _, action := range actions {
			s.says(20, v1alpha1.RecordOverride, action, "Bypass high")
			s.where(func(r *v1alpha1.JournalRecord) { r.Object = &v1alpha1.RecordObject{} })
		}
		return s
	}
	began, ended := v1alpha1.ActionBegan, v1alpha1.ActionEnded
	lasts := func(to float64) *script { return interlocked().asks(10, 60).bypassed(10, to, 60) }
	edited := func(to float64) *script {
		s := interlocked()
		s.spec.Interlocks = []v1alpha1.Interlock{{Name: "high", TagCondition: aboveZero(), Armed: v1alpha1.ArmedRunning}}
		return recorded(s.state(30, v1alpha1.UnitRunning, "").asks(10, 60).bypassed(10, to, 60), began, ended)
	}
	checkAudits(t, map[string]expectation{
		"expired":            {recorded(lasts(60), began, ended), ""},
		"ended":              {recorded(lasts(30).asks(30, 30), began, ended), ""},
		"replaced":           {recorded(lasts(30).asks(30, 70).bypassed(30, 70, 70), began, began, ended), ""},
		"ended by an edit":   {edited(30), ""},
		"survives an edit":   {edited(60), "Timed/edited"},
		"ended by an apply":  {lasts(30), "Timed/kept"},
		"longer than asked":  {interlocked().asks(10, 60).bypassed(10, 70, 70), "Timed/begun"},
		"ignored request":    {interlocked().asks(10, 60), "Timed/obeyed"},
		"ignored end":        {lasts(60).asks(30, 30), "Timed/obeyed"},
		"no record of begin": {recorded(lasts(60), ended), "Recorded/override"},
		"no record of end":   {recorded(lasts(60), began), "Recorded/override"},
		"recorded twice":     {recorded(lasts(60), began, ended, ended), "Recorded/override"},
	})
}
