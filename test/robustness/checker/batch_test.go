package checker

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant/process"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// newVessel returns a machine that fills a vessel with a batch of 20 l.
func newVessel() *script {
	s := newMachine()
	s.Process.Design.Vessel = &equipment.Vessel{Counter: v1alpha1.CounterTotal}
	return s
}

// completed returns a batch with a true amount, and a result for each text.
func completed(amount float64, reported ...string) *script {
	return newVessel().from(10, func(s *equipment.Sample) { s.Dosed = amount }).completes(10, reported...)
}

func (s *script) completes(second float64, reported ...string) *script {
	s.state(second, v1alpha1.UnitComplete, yes)
	for _, version := range s.Versions[len(s.Versions)-2:] {
		version.Object.(*v1alpha1.Unit).Status.Run = &v1alpha1.UnitRun{ID: "run"}
	}
	for _, text := range reported {
		changes := []v1alpha1.RecordChange{{Field: "amount", To: text}}
		s.Journal = append(s.Journal, v1alpha1.JournalRecord{RunID: "run", Action: v1alpha1.ActionResult, Changes: changes})
	}
	return s
}

func (s *script) alarmsFor(second float64, reason string) *script {
	s.Versions = append(s.Versions, history.Version{At: at(second), Object: &v1alpha1.Alarm{Spec: v1alpha1.AlarmSpec{Reason: reason}}})
	return s
}

func checkBatches(t *testing.T, tests map[string]expectation) {
	for name, test := range tests {
		var broken string
		for _, violation := range newMoment(&test.script.History, time.Second).auditBatches() {
			broken += violation.Rule
		}
		assert.Equal(t, test.rule, broken, name)
	}
}

func TestBatchRulesFindOnlyWrongAmounts(t *testing.T) {
	checkBatches(t, map[string]expectation{
		"an after-flow":          {completed(24.5, "24 l"), ""},
		"too little":             {completed(16, "16"), "Batch/short"},
		"too much":               {completed(40, "40"), "Batch/excess"},
		"too much with an alarm": {completed(40, "40").fault(5, 9, history.Unresponsive).alarmsFor(11, "AmountExceeded"), ""},
		"a needless alarm":       {completed(20, "20").alarmsFor(11, "AmountExceeded"), "Batch/alarm"},
		"no result":              {completed(20), "Batch/result"},
		"two results":            {completed(20, "20", "20"), "Batch/result"},
		"an early result":        {completed(24, "21"), "Batch/report"},
	})
}

func TestUncertainAmountsNeedAlarmAndCause(t *testing.T) {
	uncertain := func(amount float64, text string, incident equipment.Incident) *script {
		return completed(amount, text).suffers(5, incident).alarmsFor(11, "AmountUncertain")
	}
	wraps := func(s *script) *script {
		s.Process.Design.Vessel.Pulses = 100
		return s
	}
	checkBatches(t, map[string]expectation{
		"a top-up":                  {uncertain(40, "about 21", equipment.ToppedUp), ""},
		"a top-up without an alarm": {completed(40, "about 21").suffers(5, equipment.ToppedUp), "Batch/excessBatch/report"},
		"a flush":                   {uncertain(10, "about 21", equipment.Flushed), ""},
		"a flush without an alarm":  {completed(10, "21").suffers(5, equipment.Flushed), "Batch/shortBatch/report"},
		"a direction":               {uncertain(10, "at least 21", equipment.MeterReloads), "Batch/report"},
		"too little after a drop":   {uncertain(10, "about 21", equipment.MeterResets), "Batch/shortBatch/report"},
		"a wrap in a gap":           {wraps(uncertain(40, "about 21", equipment.Dry).fault(5, 9, history.Unresponsive)), ""},
		"a wrap without a gap":      {wraps(uncertain(40, "about 21", equipment.Dry)), "Batch/excess"},
		"a restart at rest":         {uncertain(21, "about 21", equipment.MeterRestarts), "Batch/alarm"},
	})
}

func TestTimedDoseHasTheTimeOfItsFlow(t *testing.T) {
	// The machine doses for 40 s, and flows from second 1.
	flowsUntil := func(end float64, reported string) *script {
		s := newVessel().from(end, rests).from(end, func(s *equipment.Sample) { s.Dosed = (end - 1) / 2 })
		s.Process.Design.Vessel = &equipment.Vessel{Time: 40 * time.Second}
		return s.completes(end, reported)
	}
	crashes := func(s *script) *script { return s.disturbs(20, 28, history.Runtime, history.Killed) }
	uncertain := func(s *script) *script { return crashes(s).alarmsFor(70, "AmountUncertain") }
	checkBatches(t, map[string]expectation{
		"its time":               {flowsUntil(42, "40s"), ""},
		"too short":              {flowsUntil(36, "35s"), "Batch/short"},
		"too long":               {flowsUntil(46, "45s"), "Batch/excess"},
		"time without a flow":    {flowsUntil(42, "50s"), "Batch/report"},
		"a counted gap":          {crashes(flowsUntil(42, "40s")), ""},
		"an uncounted gap":       {crashes(flowsUntil(50, "40s")), "Batch/report"},
		"the same with an alarm": {uncertain(flowsUntil(50, "about 40s")), ""},
		"a repetition":           {uncertain(flowsUntil(68, "about 40s")), "Batch/excess"},
		"a move":                 {flowsUntil(50, "49s").disturbs(20, 28, history.Runtime, history.Deleted), "Batch/excess"},
	})
}

func TestWayRulesFindOnlyBadAdvice(t *testing.T) {
	with := func(task history.Task) *script {
		s := newVessel()
		s.Tasks = []history.Task{task}
		return s
	}
	// The plant is repaired at second 50.
	advised := func(second float64, times int, step v1alpha1.AdviceStep, err error) *script {
		steps := []history.Request[v1alpha1.AdviceStep]{{Span: span(second, second), Event: step, Err: err}}
		return with(history.Task{Reached: true, RepairedAt: at(50), Steps: slices.Repeat(steps, times)})
	}
	command := v1alpha1.AdviceStep{Action: v1alpha1.AdviceCommand}
	bypass := v1alpha1.AdviceStep{Action: v1alpha1.AdviceBypass}
	checkBatches(t, map[string]expectation{
		"six commands":               {advised(60, 6, command, nil), ""},
		"seven commands":             {advised(60, 7, command, nil), "Way/long"},
		"commands before the repair": {advised(40, 7, command, nil), ""},
		"a refusal":                  {advised(40, 1, command, errors.New("refused")), "Way/refused"},
		"a bypass before the repair": {advised(40, 1, bypass, nil), ""},
		"a bypass after the repair":  {advised(60, 1, bypass, nil), "Way/override"},
		"an override":                {advised(40, 1, v1alpha1.AdviceStep{Override: true}, nil), "Way/override"},
		"a dead end":                 {with(history.Task{Advised: true}), "Way/stuck"},
		"a batch without an end":     {with(history.Task{}), "Way/expected"},
	})
}

func TestVesselRulesFindOnlyBrokenPromises(t *testing.T) {
	check := func(rule string, breaking, keeping *script) {
		checkRule(t, rule, map[string]*script{rule + " is broken": breaking}, map[string]*script{rule + " is kept": keeping})
	}
	overflows := func() *script { return newVessel().state(10, v1alpha1.UnitIdle, "").from(20, overfull) }
	check("Awake/idle", overflows(), overflows().alarmsFor(22, v1alpha1.ReasonHeld))

	drains := func() *script {
		s := newVessel().from(20, func(s *equipment.Sample) { s.Draining = true })
		s.tags.Spec.Tags[equipment.Drain].Access = v1alpha1.AccessReadWrite
		s.tags.Spec.Tags[equipment.Drain].SafeValue = new("false")
		return s
	}
	check("Awake/drain", drains(), drains().stops(22))

	runsOn := func(until float64) *script {
		s := newVessel().with(func(spec *v1alpha1.UnitSpec) {
			spec.Sequences = &v1alpha1.Sequences{Stop: []v1alpha1.Step{{Wait: seconds(20)}}}
		})
		s.state(10, v1alpha1.UnitStopping, "").from(10, rests)
		return s.from(1, func(s *equipment.Sample) { s.Mixing = s.At.Before(at(until)) })
	}
	check("Quiet/run-on", runsOn(20), runsOn(30))
	check("Complete/run-on", runsOn(40), runsOn(30))

	flow := fmt.Sprint("m/", equipment.Flow)
	bypassed := func(subject string) *script {
		s := newVessel().with(func(spec *v1alpha1.UnitSpec) {
			spec.SafeWhen = []v1alpha1.TagCondition{{Tag: flow, Below: new(1.0)}}
		}).stops(10)
		s.Versions[len(s.Versions)-1].Object.(*v1alpha1.Unit).Status.TimedOverrides = untilTheEnd(v1alpha1.OverrideBypass, subject)
		return s
	}
	check("True/bypassed", bypassed(flow), bypassed("level"))
	check("Complete/bypassed", bypassed(flow).from(10, runs), bypassed(flow))

	deadFlow := func(from float64) *script { return bypassed("level").loses(from, 100, equipment.Flow) }
	check("True/sensor", deadFlow(5), deadFlow(20))

	pending := func() *script {
		s := newVessel().fault(5, 40, history.Unresponsive).state(12, v1alpha1.UnitHeld, no)
		module := s.Versions[0].Object.(*v1alpha1.IOModule).DeepCopy()
		module.Status.TimedOverrides = untilTheEnd(v1alpha1.OverrideOutOfService, "")
		s.Versions = append(s.Versions, history.Version{At: at(20), Object: module})
		return s
	}
	atWork := func() *script { return pending().stops(42).suffers(60, equipment.LocalStart) }
	check("Service/pending", pending(), pending().stops(42))
	check("Service/fed", pending().write(41, equipment.Watchdog, 1).stops(42), pending().stops(42).write(43, equipment.Watchdog, 1))
	check("Service/started", pending().tells(50, process.Start), pending().stops(42))
	check("Service/disturbed", atWork().stops(62), atWork())
}

func untilTheEnd(kind v1alpha1.OverrideType, subject string) []v1alpha1.TimedOverride {
	o := v1alpha1.TimedOverride{Type: kind, Subject: subject}
	o.Until.Time = at(200)
	return []v1alpha1.TimedOverride{o}
}
