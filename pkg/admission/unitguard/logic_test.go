package unitguard

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

func always(isa88.State) bool    { return true }
func never(isa88.State) bool     { return false }
func notIdle(s isa88.State) bool { return s != isa88.Idle }

// assertGuarded checks in each state whether an edit needs the verb. others are stored too. before may be a version of the Unit.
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
		p := &plant{informed: site(false), live: site(false)}
		for _, object := range append(others, inState(unit)) {
			kind := "Unit"
			switch object.(type) {
			case *physical.ControlModule:
				kind = "ControlModule"
			case *physical.IOModule:
				kind = "IOModule"
			}
			converted, err := served(kind, object)
			require.NoError(t, err)
			p.objects = append(p.objects, converted.(runtime.Object))
		}
		p.guard = p.plugin(t)
		want := int32(http.StatusOK)
		if guarded(state) {
			want = http.StatusForbidden
		}
		err := p.write(t, inState(before), inState(after), "eve", true)
		assert.Equal(t, want, code(err), "in %s: %v", state, err)
		p.may = []string{"mixer"}
		assert.NoError(t, p.write(t, inState(before), inState(after), "ada", true), "in %s", state)
	}
}

func interlocked(tag string) *physical.Unit {
	return changed(storedUnit(physical.UnitIdle), func(u *physical.Unit) {
		u.Spec.Interlocks = []physical.Interlock{{Name: "overfill", TagCondition: physical.TagCondition{Tag: tag, Above: ptr.To(90.)}}}
	})
}

// Req: E-01, S-12
func TestBypassNeedsOverrideInEveryState(t *testing.T) {
	now := time.Now()
	plain := interlocked("drive/level")
	bypassed := func(hours time.Duration, edit func(*physical.Interlock)) *physical.Unit {
		return changed(plain, func(u *physical.Unit) {
			u.Spec.Interlocks[0].Bypass = &physical.InterlockBypass{Reason: "sensor", Until: metav1.NewTime(now.Add(hours * time.Hour))}
			edit(&u.Spec.Interlocks[0])
		})
	}
	keep := func(*physical.Interlock) {}
	otherTag := func(i *physical.Interlock) { i.Tag = "drive/speed" }
	stored := bypassed(2, keep)
	for name, tc := range map[string]struct {
		before, after runtime.Object
		guarded       func(isa88.State) bool
	}{
		"new Unit":              {nil, stored, always},
		"set":                   {plain, stored, always},
		"extended":              {stored, bypassed(3, keep), always},
		"renewed":               {bypassed(-1, keep), stored, always},
		"another reason":        {stored, bypassed(2, func(i *physical.Interlock) { i.Bypass.Reason = "none" }), always},
		"renamed":               {stored, bypassed(2, func(i *physical.Interlock) { i.Name = "door" }), always},
		"armed at other times":  {stored, bypassed(2, func(i *physical.Interlock) { i.Armed = physical.ArmedRunning }), always},
		"another tag":           {stored, bypassed(1, otherTag), always},
		"another tag after end": {bypassed(-1, keep), bypassed(-1, otherTag), isa88.Active},
		"unchanged":             {stored, stored, never},
		"shortened":             {stored, bypassed(1, keep), never},
		"ended":                 {stored, plain, never},
		"interlock removed":     {stored, storedUnit(physical.UnitIdle), isa88.Active},
	} {
		t.Run(name, func(t *testing.T) { assertGuarded(t, tc.guarded, tc.before, tc.after, plain) })
	}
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
		"reset removed": {reset, sequenced(nil), isa88.Active},
		"other nodes":   {abort, changed(abort, func(u *physical.Unit) { u.Spec.NodeSelector = map[string]string{"a": "b"} }), notIdle},
		"new interlock": {
			abort, changed(interlocked("a/b"), func(u *physical.Unit) { u.Spec.Sequences = abort.Spec.Sequences }), isa88.Active,
		},
	} {
		t.Run(name, func(t *testing.T) { assertGuarded(t, tc.guarded, tc.before, tc.after, tc.before) })
	}
}

// Req: E-02, S-16
func TestTagsOfAbortAndResetAreGuarded(t *testing.T) {
	drive := changed(storedControlModule(), func(c *physical.ControlModule) { c.Spec.Tags[0].HoldValue = nil })
	press := storedIOModule()
	moved := func(n int) *physical.ControlModule {
		return changed(drive, func(c *physical.ControlModule) { c.Spec.Tags[n].Address = "holding:9" })
	}
	for name, tc := range map[string]struct {
		before, after runtime.Object
		redirects     bool
	}{
		"tag moved":             {drive, moved(0), true},
		"ControlModule created": {nil, drive, true},
		"another device":        {press, changed(press, func(m *physical.IOModule) { m.Spec.Modbus.Endpoint = "tcp://192.0.2.2" }), true},
		"module on the line":    {nil, changed(press, func(m *physical.IOModule) { m.Name = "other" }), true},
		"other tag moved":       {drive, moved(1), false},
		"ControlModule deleted": {drive, nil, false},
		"IOModule deleted":      {press, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			guarded := isa88.Active
			assertGuarded(t, guarded, tc.before, tc.after, sequenced(&physical.Sequences{Start: writeSpeed("1")}), drive, press)
			if tc.redirects {
				guarded = notIdle
			}
			assertGuarded(t, guarded, tc.before, tc.after, sequenced(&physical.Sequences{Abort: writeSpeed("1")}), drive, press)
			assertGuarded(t, guarded, tc.before, tc.after, sequenced(&physical.Sequences{ResetSteps: writeSpeed("1")}), drive, press)
		})
	}
}

// Req: E-01, S-16
func TestNewTagCannotFeedAnInterlock(t *testing.T) {
	drive := storedControlModule()
	grown := changed(drive, func(c *physical.ControlModule) {
		c.Spec.Tags = append(c.Spec.Tags, physical.Tag{Name: "new", Address: "holding:77", IOModuleRef: c.Spec.Tags[0].IOModuleRef})
	})
	assertGuarded(t, never, drive, grown, interlocked("drive/level"), drive, storedIOModule())
	assertGuarded(t, isa88.Active, drive, grown, interlocked("drive/new"), drive, storedIOModule())
}

// Req: S-16
func TestRefusalNamesFieldsAsInManifests(t *testing.T) {
	before := interlocked("drive/level")
	before.Status.State = physical.UnitRunning
	before.Spec.Sequences = &physical.Sequences{ResetSteps: writeSpeed("1")}
	after := changed(before, func(u *physical.Unit) {
		u.Spec.Interlocks[0].Above = ptr.To(99.)
		u.Spec.Sequences.ResetSteps = writeSpeed("2")
	})
	assert.ErrorContains(t, (&plant{}).write(t, before, after, "eve", true),
		"interlocks[0].above 90 → 99, sequences.reset[0].write.value 1 → 2")
}
