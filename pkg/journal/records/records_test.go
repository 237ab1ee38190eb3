package records

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/randfill"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

var now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func after(d time.Duration) *metav1.Time { return &metav1.Time{Time: now.Add(d)} }

func of(old, updated metav1.Object, actor string) []*record {
	return Of(changeBy(old, updated, actor))
}

func changeBy(old, updated metav1.Object, actor string) Change {
	return Change{
		Old: old, New: updated, Actor: actor, Time: now, RunOf: func(unit string) string { return "run-of-" + unit },
		Declarations: func(string) ([]*physical.ControlModule, []*physical.IOModule) { return nil, nil },
		Alarms:       func() []physical.Alarm { return nil },
	}
}

// finish stores the last state of a run, as the controller does.
func finish(state physical.UnitState) func(*physical.Unit) {
	return func(u *physical.Unit) {
		u.Status.State = state
		u.Status.Conditions = []metav1.Condition{{Type: physical.ConditionRunFinished, Status: metav1.ConditionTrue}}
	}
}

// summary returns the fields of a record that have a value.
func summary(r *record) string {
	parts := []string{string(r.Type), r.Action, r.Subject, r.Outcome}
	for _, change := range r.Changes {
		if r.Action == physical.ActionCreated {
			break // TestNewObjectIsRecordedWithItsValues has them.
		}
		parts = append(parts, fmt.Sprintf("%s:%s→%s", change.Field, change.From, change.To))
	}
	for _, field := range [][2]string{{"by", r.Actor}, {"why", r.Reason}, {"run", r.RunID}, {"id", r.CorrelationID}, {"msg", r.Message}} {
		if field[1] != "" {
			parts = append(parts, field[0]+"="+field[1])
		}
	}
	if !r.OccurredAt.Time.Equal(now) {
		parts = append(parts, fmt.Sprint("at=", r.OccurredAt.Sub(now)))
	}
	if r.Until != nil {
		parts = append(parts, fmt.Sprint("until=", r.Until.Sub(now)))
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), " ")
}

type object interface {
	metav1.Object
	runtime.Object
}

// life is a stored object. Each step checks the records of one write.
type life[T object] struct {
	t      *testing.T
	stored T
}

func create[T object](t *testing.T, created T, actor string, want ...string) *life[T] {
	t.Helper()
	l := &life[T]{t, created}
	l.check(of(nil, created, actor), want)
	return l
}

func (l *life[T]) step(actor string, edit func(T), want ...string) {
	l.t.Helper()
	updated := l.stored.DeepCopyObject().(T)
	edit(updated)
	if !assert.ObjectsAreEqual(specOf(l.stored), specOf(updated)) {
		updated.SetGeneration(updated.GetGeneration() + 1)
	}
	l.check(of(l.stored, updated, actor), want)
	l.stored = updated
}

func (l *life[T]) remove(actor string, want ...string) {
	l.t.Helper()
	l.check(of(l.stored, nil, actor), want)
}

func (l *life[T]) check(records []*record, want []string) {
	l.t.Helper()
	var have []string
	for _, r := range records {
		have = append(have, summary(r))
	}
	assert.Equal(l.t, want, have)
}

// send stores a command as the registry does.
func send(id string, command physical.UnitCommandName, requested time.Duration) func(*physical.Unit) {
	return func(u *physical.Unit) {
		if last := u.Status.LastCommand; last != nil {
			earlier := physical.UnitCommandRecord{ID: last.ID, Outcome: last.Outcome}
			if last.Outcome == physical.CommandAccepted {
				earlier.Outcome = physical.CommandSuperseded
				earlier.Message = "too late"
			}
			u.Status.RecentCommands = slices.Insert(u.Status.RecentCommands, 0, earlier)
		}
		u.Status.LastCommand = &physical.UnitCommandRecord{
			ID: id, Command: command, Actor: "ada", Reason: "order", Outcome: physical.CommandAccepted, RequestedAt: after(requested),
		}
	}
}

func execute(state physical.UnitState) func(*physical.Unit) {
	return func(u *physical.Unit) {
		u.Status.LastCommand.Outcome = physical.CommandDone
		u.Status.State = state
	}
}

// Req
func TestRecordsOfARun(t *testing.T) {
	type unit = *physical.Unit
	l := create(t, &physical.Unit{Status: physical.UnitStatus{State: physical.UnitIdle}}, "eve", "Edit Created by=eve")
	l.step("ada", send("1", physical.CommandStart, -time.Minute))
	l.step("", func(u unit) {
		u.Status.LastCommand.Outcome = physical.CommandExpired
		u.Status.LastCommand.BatchID = "B7"
	}, "Command START Expired by=ada why=order id=1 at=-1m0s")
	l.step("ada", send("2", physical.CommandStart, -time.Second))
	l.step("", func(u unit) {
		execute(physical.UnitRunning)(u)
		u.Status.LastCommand.Message = "started"
		u.Status.LastCommand.Warnings = []physical.CommandWarning{{Message: "alarms"}}
		u.Status.Run = &physical.UnitRun{ID: "B7", BatchID: "order-1"}
	},
		"Command START Done by=ada why=order run=B7 id=2 msg=started; warning: alarms",
		"Run Began order-1 by=ada why=order run=B7 id=2",
		"Run Rules by=ada run=B7 id=2",
		"State Running status.state:Idle→Running run=B7 id=2")
	l.step("", func(u unit) { u.Status.RuntimePodName = "other" })
	l.step("", func(u unit) {
		u.Status.State = physical.UnitHolding
		u.Status.Hold = &physical.UnitHold{StartedAt: after(0), Episode: "e1", Causes: []physical.UnitHoldCause{
			{Cause: physical.HoldCauseInterlock, Object: "door", Message: "open", DetectedAt: after(-time.Hour)},
			{Cause: physical.HoldCauseDevice, Object: "pump", DetectedAt: after(0)},
			{Cause: physical.HoldCauseInterlock, Object: "full", BadQualityTag: "tank/level", DetectedAt: after(0)},
		}}
	},
		"Hold Began Interlock(door) run=B7 id=e1 msg=open; detected 60m earlier",
		"Hold CauseAdded Device(pump) run=B7 id=e1",
		"Hold CauseAdded NoValue(tank/level) run=B7 id=e1",
		"State Holding status.state:Running→Holding run=B7 id=e1")
	l.step("", func(u unit) {
		u.Status.Hold.Episode = "e2"
		u.Status.Hold.Causes = append(u.Status.Hold.Causes, physical.UnitHoldCause{Cause: physical.HoldCauseSystem, Object: "store"})
	}, "Hold CauseAdded System(store) run=B7 id=e2")
	l.step("", func(u unit) { u.Status.State = physical.UnitRestarting }, "State Restarting status.state:Holding→Restarting run=B7")
	l.step("", func(u unit) {
		u.Status.State = physical.UnitHolding
		u.Status.Hold = &physical.UnitHold{Episode: "e3", Causes: []physical.UnitHoldCause{
			{Cause: physical.HoldCauseOperator, Object: "bo"}, {Cause: physical.HoldCauseDevice, Object: "pump"},
		}}
	},
		"Hold Began Operator by=bo run=B7 id=e3",
		"Hold CauseAdded Device(pump) run=B7 id=e3",
		"State Holding status.state:Restarting→Holding run=B7 id=e3")
	l.step("ada", send("3", physical.CommandStop, 0))
	l.step("bo", send("4", physical.CommandAbort, 0), "Command STOP Superseded by=ada why=order run=B7 id=3 msg=too late")
	l.step("", execute(physical.UnitAborting),
		"Command ABORT Done by=ada why=order run=B7 id=4", "State Aborting status.state:Holding→Aborting run=B7 id=4")
	l.step("", finish(physical.UnitAborted), "State Aborted status.state:Aborting→Aborted run=B7", "Run Ended Aborted run=B7")
	l.step("eve", func(u unit) { u.Spec.Description = "late" }, "Edit Updated spec.description:→late by=eve")
	l.step("ada", send("reset", physical.CommandReset, 0))
	l.step("", execute(physical.UnitResetting),
		"Command RESET Done by=ada why=order id=reset", "State Resetting status.state:Aborted→Resetting id=reset")
	l.step("", func(u unit) { u.Status = physical.UnitStatus{State: physical.UnitIdle} }, "State Idle status.state:Resetting→Idle")
	l.step("ada", send("5", physical.CommandStart, 0))
	l.remove("eve",
		"Edit Deleted by=eve", "Command START Superseded by=ada why=order id=5 msg=the Unit was deleted before it was executed")
}

// Req: R-06, E-10, E-11
func TestRecordsOfParametersAndManualRuns(t *testing.T) {
	type unit = *physical.Unit
	size := func(value float64) []physical.ParameterValue {
		return []physical.ParameterValue{{Name: "size", Value: value}}
	}
	l := create(t, &physical.Unit{Status: physical.UnitStatus{State: physical.UnitIdle}}, "eve", "Edit Created by=eve")
	l.step("ada", send("1", physical.CommandStart, 0))
	l.step("", func(u unit) {
		execute(physical.UnitRunning)(u)
		u.Status.Run = &physical.UnitRun{ID: "B7", Parameters: size(60)}
		u.Status.Writes = []physical.TagWriteRecord{
			{Tag: "pump/limit", Value: "5", Outcome: physical.WriteDone}, {Tag: "pump/ramp", Value: "6", Outcome: physical.WriteUncertain},
		}
	},
		"Command START Done by=ada why=order run=B7 id=1",
		"Run Began by=ada why=order run=B7 id=1",
		"Run Rules by=ada run=B7 id=1",
		"Run Parameters size:→60 pump/limit:→5 by=ada run=B7 id=1",
		"State Running status.state:Idle→Running run=B7 id=1")
	l.stored.Status.Writes = nil
	l.stored.Status.State = physical.UnitHeld
	l.step("ada", send("2", physical.CommandRestart, 0))
	l.step("", func(u unit) {
		execute(physical.UnitRestarting)(u)
		u.Status.LastCommand.Parameters = size(40)
		u.Status.Run.Parameters = size(40)
	},
		"Command RESTART Done size:→40 by=ada why=order run=B7 id=2",
		"Run Parameters size:60→40 by=ada run=B7 id=2",
		"State Restarting status.state:Held→Restarting run=B7 id=2")
	finish(physical.UnitStopped)(l.stored)
	l.step("ada", send("3", physical.CommandStart, 0))
	l.step("", func(u unit) {
		execute(physical.UnitRunning)(u)
		u.Status.LastCommand.ManualFor = &metav1.Duration{Duration: time.Minute}
		u.Status.LastCommand.Manual = true
		u.Status.Conditions = nil
		u.Status.Run = &physical.UnitRun{ID: "M1", Manual: &physical.ManualRun{Until: *after(time.Minute)}}
	},
		"Command START Manual Done by=ada why=order run=M1 id=3",
		"Run Began by=ada why=order run=M1 id=3",
		"Run Rules by=ada run=M1 id=3",
		"Run Parameters Manual by=ada run=M1 id=3 until=1m0s",
		"State Running status.state:Stopped→Running run=M1 id=3")
	l.remove("eve", "Edit Deleted by=eve run=M1", "Run Ended Deleted run=M1")
}

// Req: R-04, E-08
func TestRecordsOfAFailedStop(t *testing.T) {
	type unit = *physical.Unit
	l := create(t, &physical.Unit{Status: physical.UnitStatus{State: physical.UnitStopped}}, "eve", "Edit Created by=eve")
	for _, id := range []string{"a", "b"} {
		l.step("", func(u unit) { u.Status.FailedStop = &physical.FailedStop{ID: id, Tag: "pump/speed", Message: "runs"} })
		l.step("ada", send(id, physical.CommandClear, 0))
		l.step("", func(u unit) {
			execute(physical.UnitStopped)(u)
			u.Status.FailedStop.ClearedAt = after(0)
		}, "Command CLEAR Done by=ada why=order id="+id)
	}
	l.step("", func(u unit) { u.Status.FailedStop = nil }, "Hold Ended pump/speed id=b")
}

// kubectl --record writes its command line into the annotation (kubernetes#20508).
//
// Req: R-04
func TestCommandLineIsNotRecordedAsReason(t *testing.T) {
	const commandLine = `kubectl patch taloscluster site --patch={"spec":{"patches":[{"inline":"token: secret"}]}} --record=true`
	l := create(t, &talos.TalosCluster{}, "eve", "Edit Created by=eve")
	l.step("eve", func(c *talos.TalosCluster) {
		c.Labels = map[string]string{"line": "1"}
		c.Annotations = map[string]string{reasonAnnotation: commandLine}
	}, "Edit Updated metadata.labels[line]:→1 by=eve why=(hidden)")
}

// Req: R-04
func TestRecordsOfEdits(t *testing.T) {
	type module = *physical.ControlModule
	const byEve = " by=eve"
	l := create(t, &physical.ControlModule{Spec: physical.ControlModuleSpec{
		UnitRef: physical.UnitReference{Name: "mixer"},
		Tags:    []physical.Tag{{Name: "flow"}, {Name: "level", Alarm: &physical.TagAlarm{High: new(60.)}}},
	}}, "eve", "Edit Created"+byEve)
	l.step("eve", func(m module) {
		m.Spec.Tags[1].Alarm.High = new(99.)
		m.Annotations = map[string]string{reasonAnnotation: "new sensor"}
	}, "Edit Updated spec.tags[level].alarm.high:60→99 by=eve why=new sensor")
	l.step("eve", func(m module) { slices.Reverse(m.Spec.Tags) }, "Edit Updated spec.tags (order):[flow, level]→[level, flow]"+byEve)
	l.step("eve", func(m module) { slices.Reverse(m.Spec.Tags) }, "Edit Updated spec.tags (order):[level, flow]→[flow, level]"+byEve)
	l.step("eve", func(m module) { m.Spec.Tags = m.Spec.Tags[1:] }, "Edit Updated spec.tags[flow].name:flow→"+byEve)
	l.step("eve", func(m module) {
		m.Spec.Tags[0].Alarm = nil
		m.Spec.Tags[0].Scaling = &physical.Scaling{}
		m.Spec.Tags[0].SafeValue = new("")
		m.Spec.Tags[0].NoValue = []string{"0", "-1"}
	}, `Edit Updated spec.tags[level].scaling:→{} spec.tags[level].safeValue:→"" spec.tags[level].noValue:→[0, -1] `+
		"spec.tags[level].alarm.high:99→"+byEve)
	l.step("eve", func(m module) {
		m.Spec.TagsFrom = []physical.TagSource{{Period: &scalar.Duration{Duration: time.Second}}}
	},
		"Edit Updated spec.tagsFrom[0].period:→1s"+byEve)
	l.step("eve", func(m module) { m.Labels = map[string]string{"line": "1", "new": ""} },
		`Edit Updated metadata.labels[line]:→1 metadata.labels[new]:→""`+byEve)
	l.step("eve", func(m module) {
		m.Annotations["kubectl.kubernetes.io/last-applied-configuration"] = "{}"
		m.Finalizers = []string{"keep"}
		m.Status.ObservedGeneration++
	})
	l.step("eve", func(m module) { m.DeletionTimestamp = after(0) }, "Edit Deleted"+byEve)
	l.remove("bo", "Edit Removed by=bo")
}

// Req: R-04
func TestLargeEditLosesNoChange(t *testing.T) {
	for _, description := range []string{"pump", strings.Repeat("泵", maxValue)} {
		module := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Generation: 2}}
		for i := range maxChanges + 1 {
			module.Spec.Channels = append(module.Spec.Channels, physical.Channel{Name: fmt.Sprint("c", i), Description: description})
		}
		fields := map[string]bool{}
		for _, r := range of(&physical.IOModule{}, module, "eve") {
			assert.Equal(t, "eve", r.Actor)
			require.LessOrEqual(t, len(r.Changes), maxChanges)
			require.Less(t, r.Size(), 32<<10)
			for _, change := range r.Changes {
				fields[change.Field] = true
			}
		}
		assert.Len(t, fields, 2*len(module.Spec.Channels))
	}
}

// Req: R-04
func TestRecordsOfADevice(t *testing.T) {
	module := create(t, &physical.IOModule{Status: physical.IOModuleStatus{State: physical.ModuleUnknown}}, "eve", "Edit Created by=eve")
	module.step("", func(m *physical.IOModule) {
		m.Status = physical.IOModuleStatus{State: physical.ModuleFault, Reason: "Timeout", Message: "no response"}
	}, "Device Fault status.state:Unknown→Fault msg=Timeout: no response")
	module.step("", func(m *physical.IOModule) { m.Status.Reason = "Refused" })
	module.step("bo", func(m *physical.IOModule) {
		m.Status.TimedOverrides = []physical.TimedOverride{{Type: physical.OverrideOutOfService, Actor: "bo", Until: *after(time.Hour)}}
	}, "Override Began OutOfService by=bo until=1h0m0s")
	module.remove("eve", "Edit Deleted by=eve", "Override Ended OutOfService by=eve msg=the object was deleted")
}

// Req
func TestRecordsOfAnAlarm(t *testing.T) {
	type alarm = *physical.Alarm
	const inRun = " run=run-of-mixer"
	l := create(t, &physical.Alarm{
		Spec:   physical.AlarmSpec{Kind: "Unit", Name: "mixer", Reason: "Held"},
		Status: physical.AlarmStatus{OccurrenceID: "1", Summary: "held", Priority: physical.AlarmHigh, RaisedAt: after(-time.Minute)},
	}, "", "Alarm Began Held"+inRun+" id=1 msg=held at=-1m0s")
	first := of(nil, l.stored, "")[0]
	assert.Equal(t, &physical.RecordObject{Kind: "Unit", Name: "mixer"}, first.Object)
	assert.Equal(t, "mixer", first.Unit)
	assert.Equal(t, physical.AlarmHigh, first.Priority)

	l.step("", func(a alarm) { a.Status.Summary = "" })
	l.step("ada", func(a alarm) { a.Status.Acknowledgement = &physical.AlarmAcknowledgement{Actor: "ada", Reason: "seen"} },
		"Alarm Acknowledged Held by=ada why=seen"+inRun+" id=1")
	l.step("bo", func(a alarm) {
		a.Status.Shelf = &physical.AlarmShelf{Actor: "bo", Reason: "chatters", Until: *after(time.Hour)}
	},
		"Alarm Shelved Held by=bo why=chatters"+inRun+" id=1 until=1h0m0s")
	l.step("", func(a alarm) { a.Status.ReturnedAt = after(0) }, "Alarm Ended Held"+inRun+" id=1")
	l.remove("")
	l.step("", func(a alarm) { a.Status = physical.AlarmStatus{OccurrenceID: "2", Shelf: a.Status.Shelf} },
		"Alarm Began Held"+inRun+" id=2")
	l.step("", func(a alarm) { a.Status.OccurrenceID = "3" }, "Alarm Ended Held"+inRun+" id=2", "Alarm Began Held"+inRun+" id=3")
	l.step("bo", func(a alarm) {
		a.Status.Shelf = nil
		a.Status.Acknowledgement = &physical.AlarmAcknowledgement{Actor: "bo"}
	}, "Alarm Unshelved Held by=bo"+inRun+" id=3")
	l.remove("", "Alarm Suppressed Held"+inRun+" id=3")
	l.remove("admin", "Alarm Deleted Held by=admin"+inRun+" id=3")

	ofTag := create(t, &physical.Alarm{
		Spec:   physical.AlarmSpec{Kind: "Unit", Name: "mixer", Tag: "t/l", Reason: "OutsideLimits", Limit: "High"},
		Status: physical.AlarmStatus{OccurrenceID: "1"},
	}, "")
	ofTag.step("", func(a alarm) { a.Status.ReturnedAt = after(0) })
	ofTag.step("ada", func(a alarm) { a.Status.Acknowledgement = &physical.AlarmAcknowledgement{Actor: "ada"} },
		"Alarm Acknowledged t/l High by=ada"+inRun+" id=1")
}

// Req
func TestRecordsOfTimedOverrides(t *testing.T) {
	door := func(kind physical.OverrideType, remaining time.Duration) physical.TimedOverride {
		return physical.TimedOverride{Type: kind, Subject: "door", Actor: "bo", Reason: "repair", Until: *after(remaining)}
	}
	set := func(overrides ...physical.TimedOverride) func(*physical.Unit) {
		return func(u *physical.Unit) { u.Status.TimedOverrides = overrides }
	}
	bypass := door(physical.OverrideBypass, time.Hour)
	expired := door(physical.OverrideBypass, -time.Minute)
	const began = "Override Began Bypass door by=bo why=repair until=1h0m0s"
	const ended = "Override Ended Bypass door "
	with := func(o physical.TimedOverride) *life[*physical.Unit] {
		return &life[*physical.Unit]{t, &physical.Unit{
			Spec:   physical.UnitSpec{Interlocks: []physical.Interlock{{Name: "door"}}},
			Status: physical.UnitStatus{TimedOverrides: []physical.TimedOverride{o}},
		}}
	}
	with(bypass).step("", set(bypass))
	with(expired).step("", set(expired))
	with(bypass).step("bo", set(bypass, door(physical.OverrideUnlock, time.Hour)), strings.Replace(began, "Bypass", "Unlock", 1))
	with(door(physical.OverrideBypass, time.Minute)).step("bo", set(bypass), began)
	with(expired).step("bo", set(bypass), ended+"msg=expired at=-1m0s", began)
	with(expired).step("", set(), ended+"msg=expired at=-1m0s")
	with(bypass).step("eve", set(), ended+"by=eve")
	with(bypass).step("", set(), ended+"msg=the store was restored")
	with(bypass).step("eve", func(u *physical.Unit) {
		u.Spec.Interlocks[0].Armed = physical.ArmedRunning
		u.Status.TimedOverrides = nil
	}, "Edit Updated spec.interlocks[door].armed:→Running by=eve", ended+"by=eve msg=the condition was changed")
}

// Req: R-07
func TestRunBeginsWithItsRules(t *testing.T) {
	level := physical.TagCondition{Tag: "tank/level", Above: new(90.)}
	repair := func(kind physical.OverrideType, subject string, remaining time.Duration) physical.TimedOverride {
		return physical.TimedOverride{Type: kind, Subject: subject, Reason: "repair", Until: *after(remaining)}
	}
	idle := &physical.Unit{Spec: physical.UnitSpec{
		Interlocks: []physical.Interlock{
			{Name: "overfill", TagCondition: level},
			{Name: "dry", TagCondition: level, Armed: physical.ArmedRunning},
		},
		CompleteWhen: &physical.CompleteWhen{TagCondition: physical.TagCondition{Tag: "pump/dosed", AboveParameter: "size"}},
		Sequences:    &physical.Sequences{Start: []physical.Step{{Write: &physical.WriteStep{Tag: "pump/on", Value: "true"}}}},
	}}
	idle.Status.TimedOverrides = []physical.TimedOverride{
		repair(physical.OverrideBypass, "overfill", -time.Hour), repair(physical.OverrideBypass, "dry", time.Hour),
		repair(physical.OverrideUnlock, "ada", time.Hour), repair(physical.OverrideUnlock, "bo", -time.Hour),
	}
	running := idle.DeepCopy()
	running.Status.Run = &physical.UnitRun{ID: "R1", BatchID: "B7"}
	tank := &physical.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: "tank"}, Spec: physical.ControlModuleSpec{Tags: []physical.Tag{
		{Name: "valve", SafeValue: new("0")}, {Name: "level", Alarm: &physical.TagAlarm{High: new(80.), Instruction: "Drain it."}},
	}}}
	plc := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "plc"}}
	plc.Status.TimedOverrides = []physical.TimedOverride{repair(physical.OverrideOutOfService, "", time.Hour)}
	change := changeBy(idle, running, "")
	change.Declarations = func(string) ([]*physical.ControlModule, []*physical.IOModule) {
		return []*physical.ControlModule{tank}, []*physical.IOModule{plc, {}}
	}
	found := Of(change)
	require.Len(t, found, 2)
	assert.Equal(t, &physical.RecordObject{Kind: "Batch", Name: "B7"}, found[0].Object)
	assert.Equal(t, []physical.RecordChange{
		{Field: "interlock overfill", To: "tank/level is above 90"},
		{Field: "interlock dry", To: "tank/level is above 90; only while Running; BYPASSED for another 60m (repair)"},
		{Field: "unlock for ada", To: "for another 60m (repair)"},
		{Field: "complete when", To: "pump/dosed is above parameter size"},
		{Field: "device plc", To: "out of service for another 60m (repair)"},
		{Field: "start step 1", To: "write true to pump/on"},
		{Field: "safe value of tank/valve", To: "0"},
		{Field: "alarm of tank/level", To: "high 80, delay 10s"},
	}, found[1].Changes)

	tank.Spec.Tags = slices.Repeat(tank.Spec.Tags, maxListed)
	found = Of(change)
	assert.Len(t, found, 1+maxListed/maxChanges)
	assert.Equal(t, "1006 more are not listed", found[1].Message)
}

// Req: R-07
func TestNewObjectIsRecordedWithItsValues(t *testing.T) {
	for _, empty := range editableKinds(t) {
		full := filled(empty, 1, func(randfill.Continue) string { return "a" })
		var created, updated []physical.RecordChange
		for list, old := range map[*[]physical.RecordChange]metav1.Object{&created: nil, &updated: empty} {
			for _, r := range of(old, full, "eve") {
				if r.Type == physical.RecordEdit {
					*list = append(*list, r.Changes...)
				}
			}
		}
		require.NotEmpty(t, created)
		require.Len(t, created, min(len(updated), maxListed), "%T", empty)
		for i, change := range created {
			assert.Equal(t, physical.RecordChange{Field: updated[i].Field, To: updated[i].To}, change, "%T", empty)
		}
	}
}

// Req: R-04
func TestSubjectBeginsWithTheMachinesName(t *testing.T) {
	l := create(t, &talos.TalosMachine{}, "", "Edit Created")
	l.stored.Spec.Identity.Serial = "S1"
	l.step("bo", func(m *talos.TalosMachine) {
		m.Status.Operation = &talos.MachineOperation{ID: "1", Type: talos.OperationReboot, Step: talos.StepWaiting}
	}, "Machine Waiting S1 Reboot status.operation.step:→Waiting by=bo id=1")
}

// Req: R-04
func TestRecordsOfAMachine(t *testing.T) {
	type machine = *talos.TalosMachine
	l := create(t, &talos.TalosMachine{Status: talos.TalosMachineStatus{Phase: talos.MachinePending}}, "", "Edit Created")
	l.step("ada", func(m machine) { m.Spec.Rejected = &talos.MachineRejection{Reason: "unknown"} },
		"Edit Updated spec.rejected.reason:→unknown by=ada", "Approval Rejected by=ada why=unknown")
	l.step("ada", func(m machine) {
		m.Spec = talos.TalosMachineSpec{Approved: new(true)}
		m.Status = talos.TalosMachineStatus{Phase: talos.MachineApproved, Approval: &talos.MachineApproval{Role: talos.RoleWorker}}
	},
		"Edit Updated spec.approved:→true spec.rejected.reason:unknown→ by=ada",
		"Approval Approved by=ada msg=role worker",
		"Machine Approved status.phase:Pending→Approved")
	l.step("", func(m machine) { m.Status.Approval.InstallDisk = &talos.MachineDisk{Path: "/dev/sda"} })
	l.step("bo", func(m machine) {
		m.Status.Operation = &talos.MachineOperation{ID: "1", Type: talos.OperationReboot, Step: talos.StepWaiting}
	}, "Machine Waiting Reboot status.operation.step:→Waiting by=bo id=1")
	l.step("", func(m machine) { m.Status.Operation.Message = "waits for Units" })
	l.step("ada", func(m machine) {
		m.Status.Operation.Consent = &talos.Consent{User: "ada", Reason: "ok", Namespaces: []string{"a"}}
	},
		"Machine Consented Reboot status.operation.consent.namespaces:→[a] by=ada why=ok id=1")
	l.step("ada", func(m machine) { m.Status.Operation.Consent = nil },
		"Machine Withdrawn Reboot status.operation.consent.namespaces:[a]→ by=ada id=1")
	l.step("", func(m machine) {
		m.Status.Operation = &talos.MachineOperation{ID: "2", Type: talos.OperationUpgrade, Step: talos.StepFailed, Message: "no image"}
	},
		"Machine Ended Reboot status.operation.step:Waiting→ id=1",
		"Machine Failed Upgrade status.operation.step:→Failed id=2 msg=no image")
	l.step("", func(m machine) { m.Status.Trial = &talos.ConfigTrial{Message: "not ready"} })
	l.step("", func(m machine) { m.Status.Trial.RolledBackAt = &metav1.Time{} }, "Machine RolledBack msg=not ready")
	l.step("", func(m machine) { m.Status.Trial.HealthyAt = &metav1.Time{} })
	l.step("ada", func(m machine) {
		m.Spec.Approved = new(false)
		m.Status.Approval = nil
	}, "Edit Updated spec.approved:true→false by=ada", "Approval Withdrawn by=ada")
	l.remove("ada", "Edit Deleted by=ada")
}

// Req: R-04
func TestRecordsOfACluster(t *testing.T) {
	type cluster = *talos.TalosCluster
	l := create(t, &talos.TalosCluster{}, "ada", "Edit Created by=ada")
	l.step("ada", func(c cluster) { c.Status.Discovery = &talos.DiscoveryStatus{RequestedAt: after(0)} },
		"Machine DiscoveryRequested by=ada")
	l.step("", func(c cluster) {
		c.Status.Bootstrap = &talos.ClusterBootstrap{MachineName: "m1", CompletedAt: after(0)}
	},
		"Machine Bootstrapped m1")
	l.step("ada", func(c cluster) { c.Status.Backup = &talos.BackupStatus{RequestedAt: after(0)} }, "Backup Requested by=ada")
	l.step("", func(c cluster) { c.Status.Backup.AttemptedAt = after(0) })
	l.step("", func(c cluster) {
		c.Status.Backup.FailedAt = after(0)
		c.Status.Conditions = []metav1.Condition{{Type: talos.ConditionBackedUp, Message: "disk full"}}
	}, "Backup Failed msg=disk full")
	l.step("", func(c cluster) { c.Status.Backup = &talos.BackupStatus{SucceededAt: after(0), Name: "b1"} }, "Backup Taken b1")
	l.remove("ada", "Edit Deleted by=ada")
}

// Req: R-07
func TestHoldIsRecordedWithinASecondOfItsCause(t *testing.T) {
	for fraction := time.Duration(0); fraction < time.Second; fraction += 90 * time.Millisecond {
		for _, late := range []time.Duration{0, 20 * time.Millisecond, 1500 * time.Millisecond, time.Minute} {
			stored := after(0)
			held := stored.Add(fraction)
			hold := &physical.UnitHold{StartedAt: stored, Causes: []physical.UnitHoldCause{{DetectedAt: stored}}}
			found := Change{Time: held.Add(late)}.holdCauses(&physical.UnitStatus{}, &physical.UnitStatus{Hold: hold})
			assert.WithinRange(t, found[0].OccurredAt.Time, held, held.Add(time.Second))
		}
	}
}
