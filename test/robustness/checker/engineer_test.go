package checker

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant/process"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// newMachine returns a script with a machine that executes from second 1. Its PLC does not report its mode.
func newMachine() *script {
	s := newScript()
	device := &s.Devices[0]
	device.Points = equipment.Points(0)
	device.Addresses = nil
	s.tags.Spec.Tags = nil
	for point, dataType := range device.Points {
		name := fmt.Sprint(point)
		device.Addresses = append(device.Addresses, name)
		s.tags.Spec.Tags = append(s.tags.Spec.Tags, v1alpha1.Tag{Name: name, Address: name, DataType: dataType})
	}
	v1alpha1.SetObjectDefaults_ControlModule(s.tags)
	s.Process = &history.Process{Design: equipment.Design{Machine: true, Dose: 20}}
	for now := s.From; now.Before(s.To); now = now.Add(equipment.Scan) {
		s.Process.Trace = append(s.Process.Trace, equipment.Sample{At: now, Safe: true})
	}
	return s.with(func(spec *v1alpha1.UnitSpec) {
		spec.Interlocks = []v1alpha1.Interlock{
			{TagCondition: v1alpha1.TagCondition{Tag: fmt.Sprint("m/", equipment.Level), Above: new(90.0), For: seconds(10)}},
		}
	}).tells(1, process.Start).from(1, runs)
}

func runs(s *equipment.Sample)     { s.Driven, s.Flowing, s.Safe = true, true, false }
func rests(s *equipment.Sample)    { s.Driven, s.Flowing, s.Safe = false, false, true }
func defies(s *equipment.Sample)   { s.Driven, s.Defiant, s.Safe = true, true, false }
func overfull(s *equipment.Sample) { s.Level = 95 }
func starves(s *equipment.Sample)  { s.Driven, s.Starved = false, true }
func revives(s *equipment.Sample)  { s.Driven, s.Starved = true, false }
func counts(s *equipment.Sample)   { s.Meter = 10 }
func dosed(s *equipment.Sample)    { s.Meter = 20 }
func heats(s *equipment.Sample)    { s.Heating, s.Flowing = true, false }

// from changes the equipment from a time on.
func (s *script) from(second float64, change func(*equipment.Sample)) *script {
	for i := range s.Process.Trace {
		if sample := &s.Process.Trace[i]; !sample.At.Before(at(second)) {
			change(sample)
		}
	}
	return s
}

func (s *script) tells(second float64, command process.Command) *script {
	return s.write(second, equipment.Command, float64(command))
}

// stops lets the machine obey a hold.
func (s *script) stops(second float64) *script {
	return s.tells(second, process.Hold).from(second, rests).state(second, v1alpha1.UnitHeld, yes)
}

func (s *script) alarm() *script {
	// The last version stays that of the Unit.
	last := len(s.Versions) - 1
	alarm := &v1alpha1.Alarm{Spec: v1alpha1.AlarmSpec{Reason: v1alpha1.ReasonNotSafe}}
	s.Versions = slices.Insert(s.Versions, last, history.Version{At: s.Versions[last].At, Object: alarm})
	return s
}

func (s *script) latch() *script {
	s.Versions[len(s.Versions)-1].Object.(*v1alpha1.Unit).Status.FailedStop = &v1alpha1.FailedStop{}
	return s
}

// byHand begins a manual run of 10 s.
func (s *script) byHand(second float64) *script {
	s.command(second, v1alpha1.CommandRestart).Commands[len(s.Commands)-1].Event.ManualFor = 10 * time.Second
	return s.state(second, v1alpha1.UnitRunning, "")
}

func (s *script) suffers(second float64, incident equipment.Incident) *script {
	s.Incidents = append(s.Incidents, history.During[equipment.Incident]{Span: span(second, second), Event: incident})
	return s
}

// feeds writes the watchdog up to a time.
func (s *script) feeds(until float64) *script {
	s.Process.Design.HasWatchdog = true
	for second := range int(until) {
		s.write(float64(second), equipment.Watchdog, float64(second))
	}
	slices.SortStableFunc(s.Devices[0].Record, func(a, b devices.Entry) int { return a.At.Compare(b.At) })
	return s
}

func (s *script) loses(from, to float64, point int) *script {
	s.fault(from, to, history.HasNoValue).Faults[0].Event.Point = point
	return s
}

// Req: S-20
func TestProcessRulesFindOnlyBrokenPromises(t *testing.T) {
	holds := func() *script { return newMachine().command(50, v1alpha1.CommandHold) }
	held := func() *script { return holds().stops(50) }
	ignored := func(repetitions int) *script {
		s := holds().state(50, v1alpha1.UnitHolding, metav1.ConditionUnknown).from(50, defies)
		for i := range 1 + repetitions {
			s.tells(50+10*float64(i), process.Hold)
		}
		return s
	}
	announced := func(s *script) *script { return s.state(60, v1alpha1.UnitHeld, no).alarm().latch() }
	restarts := func(s *script) *script {
		return s.command(70, v1alpha1.CommandRestart).state(70, v1alpha1.UnitRunning, "").tells(70, process.Unhold).from(70, runs)
	}
	newRun := func(s *script) *script {
		return s.state(60, v1alpha1.UnitIdle, "").command(70, v1alpha1.CommandStart).state(70, v1alpha1.UnitRunning, "")
	}
	nagged := held()
	for i := range 3 {
		nagged.tells(60+float64(i), process.Hold)
	}
	cut := func(until float64) *script {
		return newMachine().fault(45, until, history.PowerOff).state(50, v1alpha1.UnitHeld, no).alarm()
	}
	completes := func(s *script) *script {
		return s.state(50, v1alpha1.UnitCompleting, no).tells(50, process.Stop).from(50, rests).state(51, v1alpha1.UnitComplete, yes)
	}
	checkScripts(t, map[string]expectation{
		"correct hold":           {held().feeds(100), ""},
		"correct restart":        {restarts(held()), ""},
		"false success":          {holds().state(50, v1alpha1.UnitHeld, yes), "True/safe"},
		"unnoticed local start":  {held().from(60, defies), "True/safe"},
		"missing success":        {held().state(51, v1alpha1.UnitHeld, no), "Complete/confirmed"},
		"machine that defies":    {announced(ignored(3)).feeds(60), ""},
		"missing repetition":     {announced(ignored(1)), "Complete/stopped"},
		"missing alarm":          {ignored(3).state(60, v1alpha1.UnitHeld, no), "Complete/announced"},
		"missing report":         {ignored(3).alarm(), "Complete/announced"},
		"fed machine":            {announced(ignored(3)).feeds(100), "Complete/starved"},
		"cut cable":              {cut(100), ""},
		"repaired cable":         {cut(60), "Complete/stopped"},
		"pulse":                  {newMachine().write(1, equipment.Button, 1).write(2, equipment.Button, 0), ""},
		"endless pulse":          {newMachine().write(1, equipment.Button, 1), "Complete/released"},
		"trip":                   {newMachine().from(40, overfull).stops(51), ""},
		"late trip":              {newMachine().from(40, overfull).stops(55), "Awake/overflow"},
		"early trip":             {newMachine().from(40, overfull).stops(45), "Quiet/held"},
		"dose":                   {completes(newMachine().from(49, dosed)), ""},
		"overdose":               {completes(newMachine().from(45, dosed)), "Awake/overdose"},
		"underdose":              {completes(newMachine()), "Quiet/underdose"},
		"dry heater":             {newMachine().from(50, heats), "Awake/heater"},
		"noticed dead sensor":    {newMachine().loses(45, 100, equipment.Level).stops(50), ""},
		"dead level":             {newMachine().loses(40, 100, equipment.Level).stops(50), "Awake/quality"},
		"dead meter":             {newMachine().loses(40, 100, equipment.Meter).stops(50), "Awake/quality"},
		"stopped program":        {newMachine().fault(40, 60, history.Stopped), "Awake/halted"},
		"start with a dead one":  {restarts(held().loses(69, 71, equipment.Level)), "Awake/permissive"},
		"start within the delay": {restarts(held().from(69, overfull)), "Awake/permissive"},
		"start when full":        {restarts(held().from(60, dosed)), "Awake/permissive"},
		"run with a full meter":  {newRun(held().from(55, dosed)), "Awake/uncleared"},
		"second start":           {newMachine().tells(3, process.Start), "Quiet/once"},
		"needless commands":      {nagged, "Quiet/limited"},
		"command in Running":     {newMachine().tells(50, process.Hold), "Quiet/limited"},
		"refused restart":        {held().command(70, v1alpha1.CommandRestart), "Quiet/refused"},
		"needless alarm":         {held().alarm(), "Quiet/alarm"},
		"starved machine":        {held().feeds(50), "Quiet/fed"},
	})
}

// Req: E-08, E-09, E-10, E-11, S-21
func TestRulesFindWrongLatchesLossesAndManualRuns(t *testing.T) {
	held := func() *script { return newMachine().command(20, v1alpha1.CommandHold).stops(20) }
	failed := func() *script {
		s := held().suffers(31, equipment.LocalStart).from(31, defies).tells(32, process.Hold).state(32, v1alpha1.UnitHeld, no).alarm()
		s.tells(41, process.Hold).from(41, rests)
		return s.state(41, v1alpha1.UnitHeld, no).alarm().latch()
	}
	cleared := func() *script { return failed().command(50, v1alpha1.CommandClear).state(50, v1alpha1.UnitHeld, yes) }
	restarts := func(s *script, second float64) *script {
		return s.command(second, v1alpha1.CommandRestart).state(second, v1alpha1.UnitRunning, "")
	}
	user := func(s *script, second float64, point int) *script {
		return s.userWrites(second, fmt.Sprint(point), point)
	}
	lostSetpoint := func() *script {
		return user(held(), 25, equipment.Temperature).record(30, devices.LocalChange, equipment.Temperature, 0)
	}
	refusedDrain := user(held().byHand(95), 97, equipment.Drain)
	refusedDrain.Writes[0].Err = errors.New("refused")
	deletes := failed()
	deletion := history.Edit{User: history.Editor, Method: http.MethodDelete, Object: deletes.tags}
	deletes.Edits = []history.Request[history.Edit]{{Span: span(40.5, 40.5), Event: deletion}}
	alone := held()
	alone.Versions[len(alone.Versions)-1].Object.(*v1alpha1.Unit).Status.Conditions[1].Status = no
	checkScripts(t, map[string]expectation{
		"latch":                 {failed(), ""},
		"restart after CLEAR":   {restarts(cleared(), 61), ""},
		"early restart":         {restarts(cleared(), 55), "Awake/unproven"},
		"latch ends by itself":  {failed().state(50, v1alpha1.UnitHeld, yes), "True/latched"},
		"alarm outlasts CLEAR":  {held().latchesAt(30).state(40, v1alpha1.UnitHeld, yes).alarm(), "Quiet/alarm"},
		"needless latch":        {held().state(41, v1alpha1.UnitHeld, no).latch(), "Quiet/latched"},
		"missing latch":         {held().from(40, defies).state(41, v1alpha1.UnitHeld, no).alarm(), "Complete/latched"},
		"fed after the latch":   {failed().feeds(100), "Complete/latched"},
		"revived pump":          {failed().from(45, starves).from(50, revives), "Quiet/revived"},
		"deletion":              {deletes, "Guarded/deleted"},
		"start by a previous":   {held().tells(30, process.Start), "Quiet/late"},
		"no runtime":            {alone, "Complete/runtime"},
		"lost output":           {newScript().userWrites(10, "a", 0).record(20, devices.LocalChange, 0, 9), "Awake/output"},
		"hold for a lost one":   {newScript().userWrites(10, "a", 0).record(20, devices.LocalChange, 0, 9).held(22, v1alpha1.UnitHeld), ""},
		"silent setpoint":       {lostSetpoint(), "Awake/setpoint"},
		"start without it":      {restarts(lostSetpoint(), 35).tells(35, process.Unhold), "Awake/permissive"},
		"default of parameter":  {newMachine().write(2, equipment.Temperature, 1), "Quiet/parameter"},
		"fallen meter":          {newMachine().from(10, counts).suffers(30, equipment.MeterResets), "Awake/counter"},
		"manual run":            {user(held().byHand(50), 52, equipment.Valve).from(52, runs).stops(60), ""},
		"endless manual run":    {held().byHand(50), "Awake/manual"},
		"valve of a full tank":  {user(held().from(30, overfull).byHand(50), 52, equipment.Valve), "Awake/allowed"},
		"user in automatic run": {user(newMachine(), 10, equipment.Valve), "Awake/allowed"},
		"refused drain":         {refusedDrain, "Quiet/drain"},
	})
}

func TestRuleDistinguishesStepsFromUserWrites(t *testing.T) {
	valve := fmt.Sprint("m/", equipment.Valve)
	// The start sequence writes 100. Just before it, a user's request ends with an unknown result.
	asksFor := func(value string) *script {
		s := newMachine().with(func(spec *v1alpha1.UnitSpec) {
			spec.Sequences = &v1alpha1.Sequences{Start: []v1alpha1.Step{{Write: &v1alpha1.WriteStep{Tag: valve, Value: "100"}}}}
		})
		write := history.Write{Tag: v1alpha1.TagWrite{Tag: valve, Value: value}}
		s.Writes = []history.Request[history.Write]{{Span: span(0, 0.9), Event: write, Err: errors.New("timeout")}}
		return s.write(1.1, equipment.Valve, 100)
	}
	accepted := asksFor("100")
	accepted.Writes[0].Err = nil
	checkScripts(t, map[string]expectation{
		"the request succeeds":   {accepted, "Awake/allowed"},
		"another value is lost":  {asksFor("33"), ""},
		"the same value is lost": {asksFor("100"), ""},
		"another value arrives":  {asksFor("33").write(1.2, equipment.Valve, 33), "Awake/allowed"},
		"the same value arrives": {asksFor("100").write(1.2, equipment.Valve, 100), "Awake/allowed"},
	})
}

func TestOnlyConnectedRuntimeExcusesTheStop(t *testing.T) {
	hangs := func(kept ...history.During[int]) *script {
		s := newMachine().disturbs(40, 100, history.Runtime, history.Hangs).disturbs(39, 100, history.Probe, history.Drained)
		s.KeptConnections = kept
		s.Devices[0].OneConnection = true
		return s.state(50, v1alpha1.UnitHeld, no)
	}
	plc := history.During[int]{Span: span(40, 100)}
	checkScripts(t, map[string]expectation{
		"with the connection":    {hangs(plc).alarm(), ""},
		"without the connection": {hangs().alarm(), "Complete/stopped"},
		"without an alarm":       {hangs(plc), "Complete/announced"},
	})
}

func TestPowerCutExcusesTheConditionButNotTheAlarm(t *testing.T) {
	held := func() *script { return newMachine().state(20, v1alpha1.UnitHeld, metav1.ConditionUnknown) }
	cut := func() *script { return held().disturbs(20, 200, history.Runtime, history.PowerCut) }
	checkRule(t, "Complete/announced",
		map[string]*script{"with power": held().alarm(), "without an alarm": cut()},
		map[string]*script{"with an alarm": cut().alarm()})
}
