package unitguard

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

func always(isa88.State) bool    { return true }
func never(isa88.State) bool     { return false }
func notIdle(s isa88.State) bool { return s != isa88.Idle }

// assertGuarded checks in each state whether an edit is guarded. others are stored too. before may be a version of the Unit.
func assertGuarded(
	t *testing.T, guarded func(isa88.State) bool, before, after runtime.Object, unit *physical.Unit, others ...runtime.Object,
) {
	t.Helper()
	for _, state := range isa88.States() {
		inState := func(object runtime.Object) runtime.Object {
			if u, ok := object.(*physical.Unit); ok {
				return changed(u, func(u *physical.Unit) { u.Status.State = physical.UnitState(state) })
			}
			return object
		}
		p := &unitPlant{overrides: unlocks("ada", time.Hour, "mixer"), informed: site(false), live: site(false)}
		p.objects = append(slices.Clone(others), inState(unit))
		p.guard = p.plugin(t)
		want := int32(http.StatusOK)
		if guarded(state) {
			want = http.StatusForbidden
		}
		err := p.write(t, inState(before), inState(after), "eve", true)
		assert.Equal(t, want, admissiontest.Code(err), "in %s: %v", state, err)
		assert.NoError(t, p.write(t, inState(before), inState(after), "ada", true), "in %s", state)
		if state == isa88.Idle && !plantconfig.AwaitsSafeWhen(unit) {
			p.may = []string{"mixer"}
			assert.NoError(t, p.write(t, inState(before), inState(after), "flux", true), "in Idle, the verb is enough")
		}
	}
}

func interlocked(tag string) *physical.Unit {
	return changed(storedUnit(physical.UnitIdle), func(u *physical.Unit) {
		u.Spec.Interlocks = []physical.Interlock{{Name: "overfill", TagCondition: physical.TagCondition{Tag: tag, Above: new(90.)}}}
	})
}

func writeSpeed(value string) []physical.Step {
	return []physical.Step{{Write: &physical.WriteStep{Tag: "drive/speed", Value: value}}}
}

func sequenced(sequences *physical.Sequences) *physical.Unit {
	return changed(storedUnit(physical.UnitIdle), func(u *physical.Unit) { u.Spec.Sequences = sequences })
}

// Req: E-02, S-16
func TestSequencesAreGuardedExceptInIdle(t *testing.T) {
	reset := sequenced(&physical.Sequences{ResetSteps: writeSpeed("1")})
	abort := sequenced(&physical.Sequences{Abort: writeSpeed("1")})
	for name, tc := range map[string]struct {
		before, after *physical.Unit
		guarded       func(isa88.State) bool
	}{
		"added":         {sequenced(nil), abort, notIdle},
		"reset added":   {sequenced(nil), reset, notIdle},
		"changed":       {reset, sequenced(&physical.Sequences{ResetSteps: writeSpeed("2")}), notIdle},
		"abort removed": {abort, sequenced(nil), notIdle},
		"reset removed": {reset, sequenced(nil), notIdle},
		"other nodes":   {abort, changed(abort, func(u *physical.Unit) { u.Spec.NodeSelector = map[string]string{"a": "b"} }), notIdle},
		"new interlock": {
			abort, changed(interlocked("a/b"), func(u *physical.Unit) { u.Spec.Sequences = abort.Spec.Sequences }), isa88.Active,
		},
	} {
		t.Run(name, func(t *testing.T) { assertGuarded(t, tc.guarded, tc.before, tc.after, tc.before) })
	}
}

func safeWhen(tag string) *physical.Unit {
	return changed(storedUnit(physical.UnitIdle), func(u *physical.Unit) {
		u.Spec.SafeWhen = []physical.TagCondition{{Tag: tag, Below: new(1.)}}
	})
}

// Req: E-05, S-16
func TestSafeWhenIsGuardedExceptInIdle(t *testing.T) {
	unit := safeWhen("drive/level")
	for name, edit := range map[string]func(*physical.Unit){
		"limit":       func(u *physical.Unit) { u.Spec.SafeWhen[0].Below = new(99.) },
		"removed":     func(u *physical.Unit) { u.Spec.SafeWhen = nil },
		"safeWithin":  func(u *physical.Unit) { u.Spec.SafeWithin = &scalar.Duration{Duration: time.Minute} },
		"other nodes": func(u *physical.Unit) { u.Spec.NodeSelector = map[string]string{"a": "b"} },
	} {
		t.Run(name, func(t *testing.T) { assertGuarded(t, notIdle, unit, changed(unit, edit), unit) })
	}
}

// Req: E-02, E-05, S-16
func TestTagsUsedAtRestAreGuarded(t *testing.T) {
	drive := changed(storedControlModule(), func(c *physical.ControlModule) { c.Spec.Tags[0].SafeValue = nil })
	press := storedIOModule()
	edited := func(edit func(*physical.ControlModuleSpec)) *physical.ControlModule {
		return changed(drive, func(c *physical.ControlModule) { edit(&c.Spec) })
	}
	type spec = physical.ControlModuleSpec
	neighbour := changed(press, func(m *physical.IOModule) { m.Name = "other" })
	until := []physical.Step{{Until: &physical.UntilStep{TagCondition: physical.TagCondition{Tag: "drive/speed", In: []string{"0"}}}}}
	for name, tc := range map[string]struct {
		before, after runtime.Object
		guardedAtRest bool
	}{
		"tag moved":             {drive, edited(func(s *spec) { s.Tags[0].Address = "holding:9" }), true},
		"tag scaled":            {drive, edited(func(s *spec) { s.Tags[0].Scaling = nil }), true},
		"tag read-only":         {drive, edited(func(s *spec) { s.Tags[0].Access = physical.AccessRead }), true},
		"range narrowed":        {drive, edited(func(s *spec) { s.Tags[0].Range = &physical.ValueRange{Low: new(5.)} }), true},
		"tag removed":           {drive, edited(func(s *spec) { s.Tags = s.Tags[1:] }), true},
		"another Unit":          {drive, edited(func(s *spec) { s.UnitRef.Name = "other" }), true},
		"safe value removed":    {storedControlModule(), drive, true},
		"ControlModule created": {nil, drive, true},
		"ControlModule deleted": {drive, nil, true},
		"another device":        {press, changed(press, func(m *physical.IOModule) { m.Spec.Modbus.Endpoint = "tcp://192.0.2.2" }), true},
		"IOModule deleted":      {press, nil, true},
		"module on the line":    {nil, neighbour, true},
		"neighbour deleted":     {neighbour, nil, false},
		"other tag moved":       {drive, edited(func(s *spec) { s.Tags[1].Address = "holding:9" }), false},
		"other tag removed":     {drive, edited(func(s *spec) { s.Tags = s.Tags[:1] }), false},
		"alarm":                 {drive, edited(func(s *spec) { s.Tags[0].Alarm = &physical.TagAlarm{} }), false},
	} {
		t.Run(name, func(t *testing.T) {
			guarded := isa88.Active
			assertGuarded(t, guarded, tc.before, tc.after, sequenced(&physical.Sequences{Start: writeSpeed("1")}), drive, press)
			assertGuarded(t, guarded, tc.before, tc.after, interlocked("drive/speed"), drive, press)
			if tc.guardedAtRest {
				guarded = notIdle
			}
			for _, unit := range []*physical.Unit{
				safeWhen("drive/speed"),
				sequenced(&physical.Sequences{Stop: writeSpeed("1")}),
				sequenced(&physical.Sequences{Stop: until}),
				sequenced(&physical.Sequences{Abort: writeSpeed("1")}),
				sequenced(&physical.Sequences{ResetSteps: writeSpeed("1")}),
			} {
				assertGuarded(t, guarded, tc.before, tc.after, unit, drive, press)
				if tc.after == nil {
					dying := changed(unit, func(u *physical.Unit) {
						u.DeletionTimestamp = &metav1.Time{}
						u.Finalizers = []string{"a/b"}
					})
					assertGuarded(t, never, tc.before, nil, dying, drive, press)
				}
			}
		})
	}
}

// Req: E-05, S-16
func TestSafeWhenFromTagsFromIsGuarded(t *testing.T) {
	press := changed(storedIOModule(), func(m *physical.IOModule) {
		m.Spec.Channels = []physical.Channel{
			{Name: "state", Address: "input:0", DataType: "uint16"},
			{Name: "many", Address: "input:1", DataType: "uint16", Count: ptr.To[int32](3)},
		}
	})
	full := changed(press, func(m *physical.IOModule) { m.Spec.Channels[1].Count = ptr.To[int32](plantconfig.MaxTags) })
	source := physical.IOModuleReference{Name: "press"}
	drive := changed(storedControlModule(), func(c *physical.ControlModule) {
		c.Spec.Tags = nil
		c.Spec.TagsFrom = []physical.TagSource{{IOModuleRef: source, Channels: []string{"*"}}}
	})
	withTag := func(name string) *physical.ControlModule {
		return changed(drive, func(c *physical.ControlModule) {
			c.Spec.Tags = []physical.Tag{{Name: name, Address: "holding:77", DataType: "uint16", IOModuleRef: source}}
		})
	}
	unit := safeWhen("drive/state")
	for name, tc := range map[string]struct {
		before, after runtime.Object
		module        *physical.IOModule
		guarded       func(isa88.State) bool
	}{
		"replaced":         {drive, withTag("state"), press, notIdle},
		"displaced":        {drive, withTag("new"), full, notIdle},
		"another tag":      {drive, withTag("new"), press, isa88.Active},
		"another prefix":   {drive, changed(drive, func(c *physical.ControlModule) { c.Spec.TagsFrom[0].Prefix = "a" }), press, notIdle},
		"channel moved":    {press, changed(press, func(m *physical.IOModule) { m.Spec.Channels[0].Address = "input:9" }), press, notIdle},
		"IOModule deleted": {press, nil, press, notIdle},
	} {
		t.Run(name, func(t *testing.T) { assertGuarded(t, tc.guarded, tc.before, tc.after, unit, drive, tc.module) })
	}
}

// Req: E-05, S-16
func TestSecondWriterOfStopCommandNeedsOverride(t *testing.T) {
	drive := changed(storedControlModule(), func(c *physical.ControlModule) { c.Spec.Tags[0].SafeValue = nil })
	thief := changed(storedControlModule(), func(c *physical.ControlModule) {
		c.Name = "thief"
		c.Spec.UnitRef.Name = "other"
	})
	for state, want := range map[physical.UnitState]int32{physical.UnitIdle: http.StatusOK, physical.UnitStopped: http.StatusForbidden} {
		unit := sequenced(&physical.Sequences{Stop: writeSpeed("1")})
		unit.Status.State = state
		p := &unitPlant{objects: []runtime.Object{unit}}
		p.guard = p.plugin(t)
		p.inform(t, storedIOModule())
		p.inform(t, drive)
		assert.Equal(t, want, admissiontest.Code(p.write(t, nil, thief, "eve", true)), state)
	}
}

// Req: E-05
func TestUnitThatAwaitsSafeWhenResistsDeletion(t *testing.T) {
	for _, tc := range []struct {
		status  metav1.ConditionStatus
		reason  string
		guarded func(isa88.State) bool
	}{
		{metav1.ConditionTrue, "Confirmed", isa88.Active},
		{metav1.ConditionUnknown, "NotSupervised", isa88.Active},
		{metav1.ConditionUnknown, "Pending", always},
	} {
		unit := safeWhen("drive/level")
		unit.Status.Conditions = []metav1.Condition{{Type: "SafeState", Status: tc.status, Reason: tc.reason}}
		assertGuarded(t, tc.guarded, unit, nil, unit)
	}
}

// Req: E-08, S-16
func TestUnsafeUnitIsGuardedLikeAnActiveOne(t *testing.T) {
	missing := func(reason string) physical.UnitStatus {
		return physical.UnitStatus{Conditions: []metav1.Condition{{Type: "SafeState", Status: metav1.ConditionFalse, Reason: reason}}}
	}
	for name, tc := range map[string]struct {
		status  physical.UnitStatus
		notSafe bool
	}{
		"latched":           {physical.UnitStatus{FailedStop: &physical.FailedStop{}}, true},
		"cleared":           {physical.UnitStatus{FailedStop: &physical.FailedStop{ClearedAt: &metav1.Time{}}}, false},
		"device is lost":    {missing(physical.ReasonSafeValuesUnreachable), true},
		"plan is outdated":  {missing(physical.ReasonHoldPlanOutdated), false},
		"output is skipped": {missing(physical.ReasonSafeValuesSkipped), false},
	} {
		tc.status.State = physical.UnitStopped
		for _, w := range writes() {
			w, objects := w.in(physical.UnitStopped)
			for _, object := range append(objects, w.stored) {
				if u, ok := object.(*physical.Unit); ok && u.Name == "mixer" {
					u.Status = tc.status
				}
			}
			want := int32(http.StatusOK)
			if w.drives() || (tc.notSafe && w.needs != "") {
				want = http.StatusForbidden
			}
			p := &unitPlant{objects: objects, informed: site(false), live: site(false)}
			// The deletion of a collection has no name.
			err := p.write(t, w.stored, w.updated, "eve", w.updated != nil)
			assert.Equal(t, want, admissiontest.Code(err), "%s, %s: %v", name, w.name, err)
			if err != nil && tc.notSafe {
				assert.ErrorContains(t, err, `Unit "mixer" is Stopped and not safe`)
			}
			p.may = []string{"mixer"}
			locked := w.rewrites() || (tc.notSafe && w.needs != "")
			assert.Equal(t, locked, p.write(t, w.stored, w.updated, "flux", true) != nil, "%s, %s", name, w.name)
			p.overrides = unlocks("ada", time.Hour, "mixer")
			assert.NoError(t, p.write(t, w.stored, w.updated, "ada", true), "%s, %s", name, w.name)
		}
	}
}

// Req: S-16
func TestRefusalNamesFieldsAsInManifests(t *testing.T) {
	before := interlocked("drive/level")
	before.Status.State = physical.UnitRunning
	before.Spec.Sequences = &physical.Sequences{ResetSteps: writeSpeed("1")}
	after := changed(before, func(u *physical.Unit) {
		u.Spec.Interlocks[0].Above = new(99.)
		u.Spec.Sequences.ResetSteps = writeSpeed("2")
	})
	assert.ErrorContains(t, (&unitPlant{}).write(t, before, after, "eve", true),
		"interlocks[0].above 90 → 99, sequences.reset[0].write.value 1 → 2")
}
