package checker

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// says adds a record to the journal.
func (s *script) says(second float64, kind v1alpha1.RecordType, action, subject string) *script {
	record := v1alpha1.JournalRecord{OccurredAt: metav1.NewMicroTime(at(second)), Type: kind, Action: action, Subject: subject}
	s.Journal = append(s.Journal, record)
	return s
}

// where changes the last record.
func (s *script) where(change func(*v1alpha1.JournalRecord)) *script {
	change(&s.Journal[len(s.Journal)-1])
	return s
}

func (s *script) gap(from, to float64) *script {
	s.says(from, v1alpha1.RecordGap, v1alpha1.ActionUnobserved, "")
	return s.where(func(r *v1alpha1.JournalRecord) { r.Until = new(metav1.NewMicroTime(at(to))) })
}

func (s *script) disturbs(from, to float64, program history.Program, kind history.DisturbanceKind) *script {
	d := history.Disturbance{Program: program, Kind: kind}
	s.Disturbances = append(s.Disturbances, history.During[history.Disturbance]{Span: span(from, to), Event: d})
	return s
}

func (s *script) raises(second float64, reasons ...string) *script {
	for _, reason := range reasons {
		alarm := &v1alpha1.Alarm{ObjectMeta: metav1.ObjectMeta{Name: reason}, Spec: v1alpha1.AlarmSpec{Reason: reason}}
		alarm.Status.OccurrenceID = fmt.Sprint(second)
		s.Versions = append(s.Versions, history.Version{At: at(second), Object: alarm})
	}
	return s
}

func checkAudits(t *testing.T, tests map[string]expectation) {
	for name, test := range tests {
		m := newMoment(&test.script.History, time.Second)
		m.replay()
		var broken string
		for _, violation := range m.audit() {
			broken += violation.Rule + " "
		}
		if test.rule == "" {
			assert.Empty(t, broken, name)
		} else {
			assert.Contains(t, broken, test.rule, name)
		}
	}
}

// Req: R-07
func TestAuditFindsOnlyWrongRecordsOfAlarms(t *testing.T) {
	// The value is high from second 20 to 35.
	high := func(began, ended float64) *script {
		s := newScript().sense(20, 200).sense(35, 0)
		s.tags.Spec.Tags[sensor].Alarm = &v1alpha1.TagAlarm{High: new(100.0)}
		for action, second := range map[string]float64{v1alpha1.ActionBegan: began, v1alpha1.ActionEnded: ended} {
			if second > 0 {
				s.says(second, v1alpha1.RecordAlarm, action, "m/sensor High")
			}
		}
		return s
	}
	began := func(s *script, second float64) *script {
		return s.says(second, v1alpha1.RecordAlarm, v1alpha1.ActionBegan, "m/sensor High")
	}
	killed := func(s *script, program history.Program) *script { return s.disturbs(18, 24, program, history.Killed) }
	ofServer := func(r *v1alpha1.JournalRecord) { r.Unit = "another" }
	drained := func(state v1alpha1.UnitState, oneConnection bool) *script {
		s := high(0, 35).state(10, state, yes).disturbs(15, 25, history.Probe, history.Drained)
		s.Devices[0].OneConnection = oneConnection
		return s
	}
	// The alarm is raised at second 30. The runtime fails at a time, and the next one begins the alarm again.
	again := func(second float64) *script {
		s := began(high(20, 35), second+1).says(35, v1alpha1.RecordAlarm, v1alpha1.ActionEnded, "m/sensor High")
		return s.disturbs(second, second+1, history.Runtime, history.Killed).gap(second, second+1)
	}
	// An earlier occurrence has both records. The next one begins in a gap, and its end at second 60 has no record.
	unended := func() *script {
		s := killed(began(high(0, 0), -5).says(-4, v1alpha1.RecordAlarm, v1alpha1.ActionEnded, "m/sensor High"), history.Runtime)
		s.Devices[0].Record[1].At = at(60)
		return s.gap(18, 25)
	}
	checkAudits(t, map[string]expectation{
		"takeover as raised":  {again(30.2), ""},
		"takeover later":      {again(26), "Recorded/twice"},
		"takeover at the end": {again(33.5), ""},
		"takeover, no server": {killed(again(26), history.Server), ""},
		"server long before":  {again(26).disturbs(5, 10, history.Server, history.Killed), "Recorded/twice"},
		"only a lost server":  {killed(began(high(20, 35), 23), history.Server), "Recorded/twice"},
		"invented after it":   {began(killed(again(26), history.Server), 60), "Recorded/invented"},
		"mistaken for an old": {killed(unended(), history.Server), ""},
		"no end, with server": {unended(), "Recorded/missing"},
		"no end of a new one": {began(killed(unended(), history.Server), 25), "Recorded/missing"},
		"correct":             {high(21.9, 35), ""},
		"no begin":            {high(0, 35), "Recorded/missing"},
		"no end":              {high(20, 0), "Recorded/missing"},
		"after the delay":     {high(30, 45), "Recorded/missing"},
		"too early":           {high(17, 35), "Recorded/invented"},
		"invented":            {began(high(20, 35), 60), "Recorded/invented"},
		"too short":           {began(high(20, 35).sense(60, 200).sense(63, 0), 60), "Recorded/invented"},
		"twice":               {began(high(20, 35), 20.5), "Recorded/twice"},
		"again after a gap":   {began(high(20, 35), 25).disturbs(22, 24, history.Runtime, history.Killed).gap(22, 25), "Recorded/twice"},
		"unreadable":          {high(0, 0).fault(15, 40, history.FailsReads), ""},
		"edited":              {high(0, 0).edit(history.Administrator, nil), ""},
		"lost server":         {killed(high(0, 35), history.Server), "Recorded/missing"},
		"lost runtime":        {killed(high(0, 35), history.Runtime), "Recorded/missing"},
		"moved probe":         {drained(v1alpha1.UnitHeld, true), ""},
		"probe must stay":     {drained(v1alpha1.UnitRunning, true), "Recorded/missing"},
		"own connection":      {drained(v1alpha1.UnitHeld, false), "Recorded/missing"},
		"late after a gap":    {killed(high(25, 35), history.Runtime).gap(18, 25), ""},
		"gap of another":      {killed(high(0, 35), history.Runtime).gap(18, 25).where(ofServer), "Recorded/missing"},
		"gap for the server":  {killed(high(0, 35), history.Server).gap(18, 25), "Recorded/gap"},
		"gap for a move":      {high(20, 35).disturbs(18, 19, history.Runtime, history.Deleted).gap(18, 25), "Recorded/gap"},
		"gap long after loss": {killed(high(25, 35), history.Runtime).gap(18, 70), "Recorded/gap"},
	})
}

// Req: R-07
func TestAuditFindsOnlyWrongRecordsOfStops(t *testing.T) {
	pressed := func(seconds ...float64) *script {
		s := newScript().with(func(spec *v1alpha1.UnitSpec) {
			spec.Sequences = &v1alpha1.Sequences{Stop: []v1alpha1.Step{{Write: &v1alpha1.WriteStep{Tag: "m/register", Value: "1"}}}}
		})
		s.write(20, register, 1).write(30, register, 1)
		for _, second := range seconds {
			s.says(second, v1alpha1.RecordStop, v1alpha1.ActionCommand, "m/register").where(func(r *v1alpha1.JournalRecord) {
				r.Changes = []v1alpha1.RecordChange{{Field: "m/register", To: "1"}}
				r.Outcome = string(v1alpha1.WriteDone)
			})
		}
		return s
	}
	counted := func(count int32) *script {
		return pressed(20).where(func(r *v1alpha1.JournalRecord) {
			r.Count = count
			r.Until = new(metav1.NewMicroTime(at(30)))
		})
	}
	refused := pressed(20, 30)
	refused.Devices[0].Record[1].Fate = devices.RefuseWrites
	repeated := pressed(20, 30.5).write(30.5, register, 1).disturbs(30, 30.2, history.Runtime, history.Killed).gap(29, 30.3)
	survived := pressed(20, 30, 31.5).write(30.8, register, 1).disturbs(30, 30.2, history.Runtime, history.Killed).gap(29, 30.3)
	shared := func(s *script) *script {
		s.Devices[0].OneConnection = true
		return s
	}
	held := func() *script { return newScript().hold(yes, 0, 1) }
	checkAudits(t, map[string]expectation{
		"correct":           {pressed(20, 30.9), ""},
		"counted":           {counted(2), ""},
		"miscounted":        {counted(3), "Recorded/writes"},
		"missing":           {pressed(20), "Recorded/writes"},
		"late":              {pressed(20, 32), "Recorded/writes"},
		"early":             {pressed(20, 28.5), "Recorded/writes"},
		"queued":            {shared(pressed(20, 28.5)), ""},
		"queued too long":   {shared(pressed(20, 25)), "Recorded/writes"},
		"twice":             {pressed(20, 30, 30.1), "Recorded/writes"},
		"refused, not done": {refused, "Recorded/writes"},
		"in a gap":          {pressed(20).disturbs(30, 31, history.Runtime, history.Killed).gap(29, 32), ""},
		"response in a gap": {pressed(20).disturbs(31, 32, history.Runtime, history.Killed).gap(30.1, 33), ""},
		"before a gap":      {pressed(20).disturbs(31, 32, history.Runtime, history.Killed).gap(30.5, 33), "Recorded/writes"},
		"after a gap":       {repeated, ""},
		"recorded in a gap": {survived, ""},
		"safe values":       {held().says(50, v1alpha1.RecordStop, v1alpha1.ActionSafeValues, ""), ""},
		"no safe values":    {held(), "Recorded/held"},
	})
}

// Req: R-07
func TestOnlyRepeatedEventsMayHaveTwoRecords(t *testing.T) {
	suppressed := func(alarms ...types.UID) *script {
		s := newScript()
		for _, uid := range alarms {
			s.raises(20, v1alpha1.ReasonValueLost).Versions[len(s.Versions)-1].Object.SetUID(uid)
			s.says(30, v1alpha1.RecordAlarm, v1alpha1.ActionSuppressed, "").
				where(func(r *v1alpha1.JournalRecord) { r.CorrelationID = "20" })
		}
		return s
	}
	uncertain := func(copies int, oneConnection bool, probeLost float64) *script {
		s := newScript().disturbs(probeLost, probeLost+1, history.Probe, history.Killed)
		s.Devices[0].OneConnection = oneConnection
		for range copies {
			s.says(30, v1alpha1.RecordStop, v1alpha1.ActionCommand, "m/register")
			s.where(func(r *v1alpha1.JournalRecord) { r.Outcome = string(v1alpha1.WriteUncertain) })
		}
		return s
	}
	checkAudits(t, map[string]expectation{
		"two Alarms":        {suppressed("a", "b"), ""},
		"one Alarm":         {suppressed("a", "a"), "Recorded/twice"},
		"broken connection": {uncertain(2, true, 28), ""},
		"three attempts":    {uncertain(3, true, 28), "Recorded/twice"},
		"own connection":    {uncertain(2, false, 28), "Recorded/twice"},
		"broken long ago":   {uncertain(2, true, 10), "Recorded/twice"},
	})
}

// Req: R-07
func TestDeletedRuntimeExcusesOnlyShortGapsInHolds(t *testing.T) {
	held := func() *script {
		return newScript().hold(yes, 0, 1).says(50, v1alpha1.RecordStop, v1alpha1.ActionSafeValues, "")
	}
	moved := func(s *script) *script { return s.disturbs(49, 49.3, history.Runtime, history.Deleted) }
	checkAudits(t, map[string]expectation{
		"from the safe values": {moved(held()).gap(50, 51.3), ""},
		"too long":             {moved(held()).gap(50, 52), "Recorded/gap"},
		"not deleted":          {held().gap(50, 51.3), "Recorded/gap"},
		"running":              {moved(newScript()).gap(50, 51.3), "Recorded/gap"},
	})
}

// Req: R-07
func TestAuditFindsOnlyWrongCauses(t *testing.T) {
	// The interlock of the sensor trips at second 20, and that of the register later.
	held := func(later, recorded float64, causes ...v1alpha1.UnitHoldCause) *script {
		s := newScript().sense(20, 1).record(later, devices.LocalChange, register, 1)
		for name, second := range map[string]float64{"sensor": 20, "register": later} {
			s.says(second, v1alpha1.RecordInterlock, v1alpha1.ActionTripped, name).with(func(spec *v1alpha1.UnitSpec) {
				condition := v1alpha1.TagCondition{Tag: "m/" + name, Above: new(0.0)}
				declared := v1alpha1.Interlock{Name: name, TagCondition: condition, Armed: v1alpha1.ArmedAlways}
				spec.Interlocks = append(spec.Interlocks, declared)
			})
		}
		s.state(21, v1alpha1.UnitHeld, yes).says(recorded, v1alpha1.RecordHold, v1alpha1.ActionBegan, "")
		hold := &v1alpha1.UnitHold{PreviousState: v1alpha1.UnitRunning, Causes: causes}
		s.Versions[len(s.Versions)-1].Object.(*v1alpha1.Unit).Status.Hold = hold
		return s
	}
	loggingIn := func(recorded float64) *script {
		s := held(20.6, recorded, v1alpha1.UnitHoldCause{Cause: v1alpha1.HoldCauseInterlock, Object: "sensor"})
		s.Devices[0].Protocol = v1alpha1.ProtocolOPCUA
		s.Devices[0].Delay = 120 * time.Millisecond
		return s.disturbs(19, 20, history.Runtime, history.Killed).gap(19, 20)
	}
	by := func(name string, simultaneous bool) v1alpha1.UnitHoldCause {
		return v1alpha1.UnitHoldCause{Cause: v1alpha1.HoldCauseInterlock, Object: name, Simultaneous: simultaneous}
	}
	checkAudits(t, map[string]expectation{
		"right":            {held(20.6, 21, by("sensor", false), by("register", false)), ""},
		"simultaneous":     {held(20.6, 21, by("register", false), by("sensor", true)), ""},
		"wrong":            {held(20.6, 21, by("register", false), by("sensor", false)), "Recorded/first"},
		"not simultaneous": {held(26, 21, by("sensor", false), by("register", true)), "Recorded/first"},
		"after a login":    {loggingIn(25), ""},
		"long after it":    {loggingIn(27), "Recorded/tripped"},
		"late hold":        {held(20.6, 25, by("sensor", false)), "Recorded/tripped"},
	})
}

// Req: R-07
func TestOnlyLongFreezeExplainsBadQuality(t *testing.T) {
	tripped := func(from float64, kind history.DisturbanceKind) *script {
		s := newScript().disturbs(from, 30, history.Runtime, kind).gap(from, 30).with(func(spec *v1alpha1.UnitSpec) {
			condition := v1alpha1.TagCondition{Tag: "m/sensor", Above: new(0.0)}
			spec.Interlocks = []v1alpha1.Interlock{{Name: "sensor", TagCondition: condition, Armed: v1alpha1.ArmedAlways}}
		})
		s.says(30.1, v1alpha1.RecordInterlock, v1alpha1.ActionTripped, "sensor")
		s.where(func(r *v1alpha1.JournalRecord) { r.Outcome = "BadQuality" })
		return s.says(31, v1alpha1.RecordInterlock, v1alpha1.ActionCleared, "sensor")
	}
	checkAudits(t, map[string]expectation{
		"frozen":             {tripped(10, history.Frozen), ""},
		"frozen briefly":     {tripped(28, history.Frozen), "Recorded/invented"},
		"killed":             {tripped(10, history.Killed), "Recorded/invented"},
		"cleared while true": {tripped(10, history.Frozen).sense(20, 1), "Recorded/invented"},
	})
}

// Req: R-07
func TestRulesFindFloodsAndMissingAlarms(t *testing.T) {
	cut := func() *script {
		return newScript().fault(20, 40, history.PowerOff).raises(25, "NotOnline", "Held", "NotSafe")
	}
	checkAudits(t, map[string]expectation{
		"three":          {cut(), ""},
		"an excursion":   {cut().raises(26, v1alpha1.ReasonOutsideLimits), ""},
		"after a repair": {cut().raises(41, v1alpha1.ReasonBadMeasurement), "Quiet/flood"},
		"held batch":     {cut().raises(26, "AmountUncertain"), "Quiet/flood"},
		"complete batch": {cut().state(25, v1alpha1.UnitCompleting, no).raises(26, "AmountUncertain"), ""},
		"two problems":   {cut().fault(30, 35, history.FailsReads).raises(31, v1alpha1.ReasonBadMeasurement), ""},
	})
	checkScripts(t, map[string]expectation{
		"no NotSafe": {newScript().fault(49, 100, history.PowerOff).hold(no), "Complete/alarmed"},
	})
}

// Req: R-02
func TestRulesFindWrongAlarmsForBrokers(t *testing.T) {
	publishing := func(status metav1.ConditionStatus) *script {
		s := newScript().with(func(spec *v1alpha1.UnitSpec) { spec.Publish = &v1alpha1.UnitPublish{} })
		s.state(1, v1alpha1.UnitRunning, no)
		unit := s.Versions[len(s.Versions)-1].Object.(*v1alpha1.Unit)
		unit.Status.Conditions[0] = metav1.Condition{Type: v1alpha1.ConditionPublishing, Status: status}
		return s
	}
	checkScripts(t, map[string]expectation{
		"alarmed":          {publishing(no).raises(61, publishingFailed), ""},
		"late":             {publishing(no).raises(80, publishingFailed), "Complete/published"},
		"connected":        {publishing(yes).raises(61, publishingFailed), "Quiet/published"},
		"does not publish": {newScript().raises(61, publishingFailed), "Quiet/published"},
	})
	checkAudits(t, map[string]expectation{
		"own problem": {newScript().fault(20, 40, history.PowerOff).raises(25, "NotOnline", "Held", "NotSafe", publishingFailed), ""},
	})
}
