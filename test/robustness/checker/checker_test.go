package checker

import (
	"go/build"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// script is a history of 100 s. Its Unit has two outputs with the safe value 5, and runs from second 1.
type script struct {
	history.History
	tags *v1alpha1.ControlModule
	spec v1alpha1.UnitSpec
}

func at(second float64) time.Time {
	return time.Unix(1000, 0).Add(time.Duration(second * float64(time.Second)))
}

func span(from, to float64) history.Span { return history.Span{From: at(from), To: at(to)} }

func newScript() *script {
	s := &script{History: history.History{Span: span(0, 100)}, tags: &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: "m"}}}
	module := &v1alpha1.IOModule{Spec: v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{}}}
	v1alpha1.SetObjectDefaults_IOModule(module)
	device := history.Device{Spec: module.Spec, Addresses: []string{"a", "b"}}
	for _, address := range device.Addresses {
		device.Points = append(device.Points, v1alpha1.DataTypeInt16)
		s.tags.Spec.Tags = append(s.tags.Spec.Tags, v1alpha1.Tag{
			Name: address, Address: address, DataType: v1alpha1.DataTypeInt16, Access: v1alpha1.AccessReadWrite, SafeValue: new("5"),
		})
	}
	for _, name := range []string{"register", "setpoint", "sensor"} {
		device.Addresses = append(device.Addresses, name)
		device.Points = append(device.Points, v1alpha1.DataTypeInt16)
		declared := v1alpha1.Tag{Name: name, Address: name, DataType: v1alpha1.DataTypeInt16, Access: v1alpha1.AccessReadWrite}
		if name == "setpoint" {
			declared.Role = v1alpha1.TagRoleSetpoint
		}
		s.tags.Spec.Tags = append(s.tags.Spec.Tags, declared)
	}
	v1alpha1.SetObjectDefaults_ControlModule(s.tags)
	s.Devices = []history.Device{device}
	s.Versions = []history.Version{{At: at(-1), Object: module}, {At: at(-1), Object: s.tags}}
	return s.state(-1, v1alpha1.UnitIdle, "").command(1, v1alpha1.CommandStart).state(1, v1alpha1.UnitRunning, "")
}

func (s *script) state(second float64, state v1alpha1.UnitState, written metav1.ConditionStatus) *script {
	u := &v1alpha1.Unit{Spec: s.spec, Status: v1alpha1.UnitStatus{State: state}}
	u.Status.Conditions = []metav1.Condition{
		{Type: v1alpha1.ConditionSafeState, Status: written}, {Type: v1alpha1.ConditionRuntimeReady, Status: yes},
	}
	v1alpha1.SetObjectDefaults_Unit(u)
	s.Versions = append(s.Versions, history.Version{At: at(second), Object: u})
	return s
}

func (s *script) command(second float64, name v1alpha1.UnitCommandName) *script {
	s.Commands = append(s.Commands, history.Request[history.Command]{Span: span(second, second), Event: history.Command{Name: name}})
	return s
}

func (s *script) record(second float64, kind devices.Kind, point int, value float64) *script {
	entry := devices.Entry{At: at(second), Kind: kind, Point: point, Requested: value, Value: value}
	s.Devices[0].Record = append(s.Devices[0].Record, entry)
	return s
}

// hold holds the Unit at second 50, and writes the safe value to points, one in each 100 ms.
func (s *script) hold(written metav1.ConditionStatus, points ...int) *script {
	for i, point := range points {
		s.record(50+float64(i)/10, devices.Write, point, 5)
	}
	return s.command(50, v1alpha1.CommandHold).state(50, v1alpha1.UnitHeld, written)
}

func (s *script) fault(from, to float64, kind history.FaultKind) *script {
	fault := history.Fault{Kind: kind, Point: history.AllPoints}
	s.Faults = append(s.Faults, history.During[history.Fault]{Span: span(from, to), Event: fault})
	return s
}

// edit changes the second safe value at second 10.
func (s *script) edit(user history.User, safeValue *string) *script {
	changed := s.tags.DeepCopy()
	changed.Generation++
	changed.Spec.Tags[1].SafeValue = safeValue
	s.Edits = append(s.Edits, history.Request[history.Edit]{Span: span(10, 10), Event: history.Edit{User: user, Object: changed}})
	s.Versions = append(s.Versions, history.Version{At: at(10), Object: changed})
	return s
}

const (
	yes = metav1.ConditionTrue
	no  = metav1.ConditionFalse
)

type expectation struct {
	script *script
	// rule is empty if all promises are kept.
	rule string
}

func TestRulesFindOnlyBrokenPromises(t *testing.T) {
	differs := func() *script { return newScript().hold(yes, 0, 1).record(60, devices.LocalChange, 0, 9) }
	checkScripts(t, map[string]expectation{
		"correct hold":           {newScript().hold(yes, 0, 1), ""},
		"false success":          {newScript().hold(yes, 0), "True/reached"},
		"corrected difference":   {differs().record(62, devices.Write, 0, 5), ""},
		"unreported difference":  {differs(), "True/kept"},
		"uncorrected difference": {differs().state(61, v1alpha1.UnitHeld, no), "Complete/rewritten"},
		"ignored command":        {newScript().command(50, v1alpha1.CommandStop), "Complete/obeyed"},
		"missing write":          {newScript().hold(no, 0), "Complete/written"},
		"unreachable outputs":    {newScript().fault(49, 100, history.PowerOff).hold(no).alarm(), ""},
		"wrong order":            {newScript().hold(yes, 1, 0), "Complete/ordered"},
		"endless writes":         {newScript().hold(yes, slices.Repeat([]int{0, 1}, 10)...), "Complete/limited"},
		"missing success":        {newScript().hold(no, 0, 1), "Complete/confirmed"},
		"removed output":         {newScript().edit(history.Administrator, nil), "Complete/removed"},
		"short loss":             {newScript().fault(10, 18, history.Unresponsive), ""},
		"long loss":              {newScript().fault(10, 21, history.Unresponsive), "Awake/lost"},
		"failing reads":          {newScript().fault(10, 30, history.FailsReads), "Awake/unreadable"},
		"other product":          {newScript().fault(10, 30, history.Replaced), "Awake/replaced"},
		"restart by itself":      {newScript().hold(yes, 0, 1).state(70, v1alpha1.UnitRunning, ""), "Quiet/started"},
		"hold by itself":         {newScript().state(50, v1alpha1.UnitHeld, no), "Quiet/held"},
		"write by itself":        {newScript().record(10, devices.Write, 0, 5), "Quiet/written"},
		"other machine":          {newScript().hold(yes, 0, 1).record(51, devices.Misdirected, 0, 5), "Quiet/misdirected"},
		"administrator's value":  {newScript().edit(history.Administrator, new("0")).hold(yes, 0), ""},
		"editor's value":         {newScript().edit(history.Editor, new("0")).hold(yes, 0), "True/reached"},
	})
}

func TestOnlyAnOverrideLeavesAPendingStop(t *testing.T) {
	// The device misses the hold, and returns at second 70, when the Unit is Idle.
	reset := func(override bool) *script {
		s := newScript().fault(49, 70, history.Unresponsive).hold(no).alarm().command(60, v1alpha1.CommandReset)
		s.Commands[len(s.Commands)-1].Event.Override = override
		return s.state(60, v1alpha1.UnitIdle, "")
	}
	checkScripts(t, map[string]expectation{
		"safe value":       {reset(true).record(71, devices.Write, 0, 5), ""},
		"another value":    {reset(true).record(71, devices.Write, 0, 9), "Quiet/written"},
		"without override": {reset(false).record(71, devices.Write, 0, 5), "Quiet/written"},
	})
}

func TestRewritesCountFromTheLocalHold(t *testing.T) {
	// The server is down until second 50, so the API shows the hold late. The first output never keeps its safe value.
	written := func(seconds ...float64) *script {
		s := newScript().disturbs(30, 50, history.Server, history.Killed)
		s.record(30, devices.LocalChange, 1, 5)
		for _, second := range seconds {
			discarded := devices.Entry{At: at(second), Kind: devices.Write, Requested: 5, Fate: devices.DiscardWrites}
			s.Devices[0].Record = append(s.Devices[0].Record, discarded)
		}
		return s.hold(no).alarm()
	}
	checkScripts(t, map[string]expectation{
		"all rewrites":          {written(46, 47, 51, 61), ""},
		"all during the outage": {written(32, 33, 37, 47), ""},
		"last rewrite missing":  {written(46, 47, 51), "Complete/rewritten"},
		"none after the outage": {written(46, 47), "Complete/rewritten"},
	})
}

// refreshed returns a script whose first output falls back and is refreshed every 3 s. A user writes 40 to it at second 10.
func refreshed(access v1alpha1.Access) *script {
	s := newScript()
	s.Devices[0].FallsBack = []int{0}
	s.tags.Spec.Tags[0].Access = access
	s.tags.Spec.Tags[0].RefreshPeriod = &scalar.Duration{Duration: 3 * time.Second}
	write := history.Write{Tag: v1alpha1.TagWrite{Tag: "m/a", Value: "40"}}
	s.Writes = []history.Request[history.Write]{{Span: span(10, 10), Event: write}}
	return s
}

// repeat writes a value to the first output every 3 s.
func (s *script) repeat(from, until, value float64) *script {
	for second := from; second < until; second += 3 {
		s.record(second, devices.Write, 0, value)
	}
	return s
}

func TestRulesFindOnlyWrongRefreshes(t *testing.T) {
	running := func(until float64) *script { return refreshed(v1alpha1.AccessReadWrite).repeat(10, until, 40) }
	held := func() *script { return running(50).hold(yes, 0, 1) }
	writeOnly := func(until float64) *script { return refreshed(v1alpha1.AccessWrite).repeat(10, until, 40) }
	plain := refreshed(v1alpha1.AccessReadWrite).repeat(10, 100, 40)
	plain.Devices[0].FallsBack = nil
	plain.tags.Spec.Tags[0].RefreshPeriod = nil
	checkScripts(t, map[string]expectation{
		"correct":              {held().repeat(53, 100, 5), ""},
		"not declared":         {plain, "Quiet/written"},
		"not while running":    {running(20), "Complete/kept"},
		"not while held":       {held(), "Complete/refreshed"},
		"lapsed in a run":      {writeOnly(20), "Awake/lapsed"},
		"safe after fallback":  {writeOnly(50).hold(yes, 0, 1), "True/lapsed"},
		"too often":            {running(20).record(19.5, devices.Write, 0, 40).repeat(22.5, 100, 40), "Quiet/paced"},
		"after a pause":        {writeOnly(20).repeat(33, 100, 40), "Quiet/written"},
		"after a local change": {running(20).record(19.5, devices.LocalChange, 0, 9).repeat(22, 100, 40), "Quiet/written"},
		"after the safe value": {held().record(52, devices.Write, 0, 40).repeat(53, 100, 5), "Quiet/written"},
		"in Idle":              {held().repeat(53, 100, 5).state(70, v1alpha1.UnitIdle, ""), "Quiet/written"},
	})
}

func checkScripts(t *testing.T, tests map[string]expectation) {
	for name, test := range tests {
		var broken []string
		for _, violation := range newMoment(&test.script.History, time.Second).replay() {
			broken = append(broken, violation.Rule)
		}
		if test.rule == "" {
			assert.Empty(t, broken, name)
		} else {
			assert.Contains(t, broken, test.rule, name)
		}
	}
}

func TestCheckerImportsNoProductLogic(t *testing.T) {
	for _, dir := range []string{".", "../history"} {
		pkg, err := build.ImportDir(dir, 0)
		require.NoError(t, err)
		for _, path := range pkg.Imports {
			assert.NotRegexp(t, "fieldplane/(pkg|cmd|apis/.*/validation)", path)
		}
	}
}
