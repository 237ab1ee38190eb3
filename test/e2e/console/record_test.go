//go:build extended

package console

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// alarm returns an unacknowledged Alarm. The source is "KIND NAME REASON", and for a tag also its name.
func alarm(source string, priority physical.AlarmPriority, summary, instruction string, edits ...func(*physical.Alarm)) *physical.Alarm {
	words := append(strings.Fields(source), "")
	spec := physical.AlarmSpec{Kind: words[0], Name: words[1], Reason: words[2], Tag: words[3]}
	if spec.Reason == physical.ReasonOutsideLimits {
		spec.Limit = physical.LimitLow
		if strings.Contains(summary, "above") {
			spec.Limit = physical.LimitHigh
		}
	}
	raised := &physical.Alarm{ObjectMeta: named(isa18.Name(spec)), Spec: spec, Status: physical.AlarmStatus{
		State: physical.AlarmUnacknowledged, OccurrenceID: "1", Count: 1, Priority: priority, Summary: summary,
		Instruction: instruction, RaisedAt: ago(204 * time.Second),
	}}
	for _, edit := range edits {
		edit(raised)
	}
	return raised
}

// unresponsivePump returns the Alarm of a device that suppresses the alarm of a tag.
func unresponsivePump() *physical.Alarm {
	return alarm("IOModule pump NotOnline", physical.AlarmMedium, "pump does not answer", "Check power and cable of 192.0.2.53.",
		func(a *physical.Alarm) {
			source := physical.AlarmSpec{Kind: "Unit", Name: "mixing", Reason: physical.ReasonBadMeasurement, Tag: "feed/FT101_PV"}
			a.Status.Details = "Timeout"
			a.Status.Consequences = []physical.AlarmConsequence{{Source: source, Summary: "Flow has no value"}}
			a.Status.ConsequenceCount = 1
		})
}

// dayAlarms returns the alarms of dayShift, in all states.
func dayAlarms() []runtime.Object {
	return []runtime.Object{
		unresponsivePump(),
		alarm("Unit mixing Held", physical.AlarmMedium, "mixing is held: pump has failed",
			"Remove the cause and check the equipment, then send RESTART."),
		alarm("Unit mixing OutsideLimits mixing/temperature", physical.AlarmLow, "Temperature is below 25 °C", "Open the steam valve."),
		alarm("Unit drying OutsideLimits drying/outlet", physical.AlarmMedium, "Outlet is above 90 °C", "Reduce the burner to 60 %.",
			func(a *physical.Alarm) {
				a.Status.State = physical.AlarmAcknowledged
				a.Status.Details = "Air behind the dryer"
				a.Status.Acknowledgement = &physical.AlarmAcknowledgement{Actor: "bob", Reason: "wet batch"}
			}),
		alarm("Unit dosing OutsideLimits dosing/level", physical.AlarmMedium, "Level is below 100 l", "Fill the tank.",
			func(a *physical.Alarm) {
				a.Status.State = physical.AlarmReturned
				a.Status.ReturnedAt = ago(time.Minute)
				a.Status.Count = 3
			}),
		alarm("Unit filling BadMeasurement filling/weight", physical.AlarmLow, "Weight has no value", "Weigh by hand.",
			func(a *physical.Alarm) {
				a.Status.State = physical.AlarmShelved
				a.Status.Shelf = &physical.AlarmShelf{Actor: "bob", Reason: "the load cell is ordered", Until: *ago(-4 * time.Hour)}
			}),
	}
}

// dayRecords returns the journal of dayShift, oldest first: 250 edits, and then a shift of the Unit mixing with a gap.
func dayRecords() []physical.JournalRecord {
	var all []physical.JournalRecord
	at := func(age time.Duration) metav1.MicroTime { return metav1.NewMicroTime(time.Now().Add(-age)) }
	add := func(age time.Duration, record physical.JournalRecord) {
		record.ObjectMeta = named(strconv.Itoa(len(all) + 1))
		record.OccurredAt = at(age)
		if record.Type != physical.RecordEdit && record.Type != physical.RecordGap {
			record.Unit = "mixing"
			record.RunID = "batch-4711"
		}
		all = append(all, record)
	}
	state := func(age time.Duration, from, to string) {
		add(age, physical.JournalRecord{Type: physical.RecordState, Action: to, Changes: []physical.RecordChange{{From: from, To: to}}})
	}
	for i := range 250 {
		add(9*time.Hour, physical.JournalRecord{
			Type: physical.RecordEdit, Action: physical.ActionCreated, Actor: "carol",
			Object: &physical.RecordObject{Kind: "IOModule", Name: "meter-" + strconv.Itoa(i)},
		})
	}
	add(6*time.Hour, physical.JournalRecord{Type: physical.RecordCommand, Action: "START", Actor: "alice", Outcome: "Done"})
	add(6*time.Hour, physical.JournalRecord{Type: physical.RecordStep, Action: "start", Outcome: "Done", Message: "wait 2s"})
	state(6*time.Hour, "Idle", "Running")
	add(5*time.Hour, physical.JournalRecord{Type: physical.RecordGap, Until: new(at(280 * time.Minute)), Message: "the database was away"})
	state(3*time.Hour, "Running", "Held")
	state(150*time.Minute, "Held", "Running")
	add(7*time.Minute, physical.JournalRecord{
		Type: physical.RecordWrite, Subject: "mixing/mixer-speed", Actor: "alice", Outcome: "Done", Reason: "the paste is too thick",
		Changes: []physical.RecordChange{{Field: "mixing/mixer-speed", From: "1200", To: "1480"}},
	})
	add(204*time.Second, physical.JournalRecord{Type: physical.RecordHold, Subject: "Device(pump)", Message: "pump is Fault (Timeout)"})
	add(204*time.Second, physical.JournalRecord{
		Type: physical.RecordAlarm, Action: physical.ActionBegan, Subject: "Held", Priority: physical.AlarmHigh,
	})
	state(200*time.Second, "Running", "Held")
	return all
}

// listRecords returns the newest records of a Unit and a type.
func (s *site) listRecords(action clienttesting.Action) (bool, runtime.Object, error) {
	request := action.(clienttesting.ListActionImpl)
	matches := func(field, value string) bool {
		want, selected := request.ListRestrictions.Fields.RequiresExactMatch(field)
		return !selected || want == value
	}
	list := &physical.JournalRecordList{}
	for _, record := range slices.Backward(s.records) {
		selected := matches(physical.RecordUnitField, record.Unit) && matches(physical.RecordTypeField, string(record.Type))
		switch {
		case !selected && record.Type != physical.RecordGap:
		case len(list.Items) < int(request.ListOptions.Limit):
			list.Items = append(list.Items, record)
		default:
			list.Continue = "more"
		}
	}
	return true, list, nil
}

// Req, U-05
func TestJournalHasFiltersOlderRecordsAndGaps(t *testing.T) {
	browser.Run(t, "journal.mjs", dayShift(t).serve(t), nil)
}

// Req, U-04
func TestPageReportsWhatItCannotRead(t *testing.T) {
	s := dayShift(t)
	for resource, problem := range map[string]error{
		"alarms":         apierrors.NewForbidden(physical.Resource("alarms"), "", nil),
		"journalrecords": apierrors.NewServiceUnavailable("the database is away"),
	} {
		s.client.PrependReactor("list", resource, func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, problem })
	}
	browser.Run(t, "unreadable.mjs", s.serve(t), nil)
}

// Req: U-04
func TestUnreadableUnitsDoNotLookNormal(t *testing.T) {
	s := dayShift(t)
	s.client.PrependReactor("list", "units", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewForbidden(physical.Resource("units"), "", nil)
	})
	browser.Run(t, "unreadable-units.mjs", s.serve(t), nil)
}

// Req: R-01
func TestMissingValuesAreExplainedUntilTheyReturn(t *testing.T) {
	s := dayShift(t)
	s.full.Store(true)
	browser.Run(t, "missing-values.mjs", s.serve(t), map[string]func() error{
		"room": func() error {
			s.full.Store(false)
			return nil
		},
	})
}
