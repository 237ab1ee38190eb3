package runtimetest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

func InJSON(v any) string {
	data, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(data)
}

// Tag returns a tag with its current value.
func (s *Site) Tag(key string) runtimeapi.TagValue {
	s.T.Helper()
	for _, v := range s.Store().List(s.Config().Tags) {
		if v.ControlModule+"/"+v.Name == key {
			return v
		}
	}
	s.T.Fatalf("no tag %s", key)
	return runtimeapi.TagValue{}
}

// Show returns a tag's value and quality.
func (s *Site) Show(key string) string {
	s.T.Helper()
	v := s.Tag(key)
	text := "-"
	if v.Value != nil {
		text = *v.Value
	}
	return text + " " + v.Status.String()
}

func ActiveAlarms(r runtimeapi.ReportedState) []runtimeapi.Alarm {
	return slices.DeleteFunc(slices.Clone(r.Alarms), func(a runtimeapi.Alarm) bool { return !a.Active() })
}

// AlarmsOf returns the summaries and ages of the active alarms.
func AlarmsOf(r runtimeapi.ReportedState) string {
	var all []string
	for _, a := range ActiveAlarms(r) {
		all = append(all, fmt.Sprintf("%s for %s", a.Summary, r.Runtime.Time.Sub(a.Since).Round(time.Second)))
	}
	return strings.Join(all, ", ")
}

// TakeEvents confirms all events, and returns those that are not about gaps or alarms.
func (s *Site) TakeEvents() (lines []string, all []runtimeapi.Event) {
	for list := s.Events(runtimeapi.EventCursor{}); len(list.Events) > 0; list = s.Events(list.Next) {
		for _, e := range list.Events {
			if e.Type == v1alpha1.RecordGap || e.Type == v1alpha1.RecordAlarm {
				continue
			}
			var line strings.Builder
			line.WriteString(fmt.Sprintf("%s/%s %s %s", e.Type, e.Action, e.Subject, e.Outcome))
			for _, change := range e.Changes {
				line.WriteString(" " + change.Field + "=" + change.To)
			}
			lines = append(lines, strings.Join(strings.Fields(line.String()), " "))
			all = append(all, e)
		}
	}
	return lines, all
}

// Holding returns the state of OnePump's safe value in the reported state.
func (s *Site) Holding() string {
	reported := s.ReportedState()
	switch {
	case len(reported.Outstanding) == 0 && reported.Applied:
		return "taken"
	case len(reported.Outstanding) == 1 && reported.Outstanding[0].Unreachable && reported.Applied:
		return "unreachable"
	case len(reported.Outstanding) == 1 && !reported.Applied:
		return strings.TrimSpace("waits " + reported.Outstanding[0].Reason)
	default:
		return InJSON(reported)
	}
}

func (s *Site) Problem() runtimeapi.DeviceProblem { return s.ReportedState().Modules[0].Problem }

// Reasons returns the reasons and objects of blockers.
func Reasons(blockers []v1alpha1.UnitBlocker) string {
	var texts []string
	for _, b := range blockers {
		texts = append(texts, b.Reason+" "+b.Object)
	}
	return strings.Join(texts, ", ")
}

// Causes describes why the runtime holds the Unit.
func (s *Site) Causes() string {
	var texts []string
	if decision := s.ReportedState().LocalDecision; decision != nil {
		for _, c := range decision.Causes {
			texts = append(texts, string(c.Cause)+" "+c.Object+": "+c.Message)
		}
	}
	return strings.Join(texts, "; ")
}

// Observed is what a plant engineer sees of a Unit that holds.
type Observed struct {
	Commands  int
	SafeState string
	Fed       bool
}

// ObserveFor waits, and returns the commands of that time and the state at its end.
func (s *Site) ObserveFor(d time.Duration, plc *FakeDevice) Observed {
	const last = 1500 * time.Millisecond
	After(d - last)
	before := plc.Writes()
	After(last)
	writes := plc.Writes()
	return Observed{
		Commands: strings.Count(before+writes, "command=4"), SafeState: s.Outputs().UnitStatus().SafeState,
		Fed: strings.Contains(writes, "alive"),
	}
}

// Commands returns the values of the command register since the last call, and H for the safe values.
func Commands(plc *FakeDevice) string {
	return strings.NewReplacer("command=", "", SafeValues, "H").Replace(plc.Writes())
}
