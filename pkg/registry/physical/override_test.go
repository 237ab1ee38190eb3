package physical

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/warning"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/randfill"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// overridden is a store with one Unit or IOModule, and its subresource override.
type overridden struct {
	*Override
	stored runtime.Object
	clock  *clocktesting.FakeClock
	denied error
	dryRun []string
	// warnings are those of the last request.
	warnings []string
}

func (o *overridden) AddWarning(_, text string) { o.warnings = append(o.warnings, text) }

func newOverridden(stored runtime.Object, types ...physical.OverrideType) *overridden {
	o := &overridden{stored: stored, clock: clocktesting.NewFakeClock(time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC))}
	o.Override = &Override{status: o, types: types, clock: o.clock}
	return o
}

func overriddenUnit() *overridden {
	unit := &physical.Unit{Spec: physical.UnitSpec{Interlocks: []physical.Interlock{{Name: "door"}, {Name: "lid"}}}}
	return newOverridden(unit, physical.OverrideBypass, physical.OverrideUnlock)
}

func (o *overridden) ChangeStatus(_ context.Context, _ string, dryRun []string, change func(runtime.Object) error) (runtime.Object, error) {
	// The store repeats a change after a conflict.
	_ = change(o.stored.DeepCopyObject())
	changed := o.stored.DeepCopyObject()
	err := change(changed)
	if err == nil && len(dryRun) == 0 {
		o.stored = changed
	}
	return changed, err
}

// send returns the overrides of the response.
func (o *overridden) send(actor string, spec physical.OverrideRequestSpec) (string, error) {
	o.warnings = nil
	ctx := warning.WithWarningRecorder(request.WithUser(context.Background(), &user.DefaultInfo{Name: actor}), o)
	// The server ignores the status of a request.
	sent := &physical.OverrideRequest{Spec: spec, Status: physical.OverrideRequestStatus{TimedOverrides: make([]physical.TimedOverride, 1)}}
	admit := func(context.Context, runtime.Object) error { return o.denied }
	response, err := o.Create(ctx, "a", sent, admit, &metav1.CreateOptions{DryRun: o.dryRun})
	if err != nil {
		return "", err
	}
	return listOverrides(response.(*physical.OverrideRequest).Status.TimedOverrides), nil
}

func listOverrides(overrides []physical.TimedOverride) string {
	var texts []string
	for _, o := range overrides {
		texts = append(texts, fmt.Sprintf("%s by %s until %s", o.Subject, o.Actor, o.Until.Format("15")))
	}
	return strings.Join(texts, ", ")
}

func beginning(kind physical.OverrideType, subject string, duration time.Duration) physical.OverrideRequestSpec {
	return physical.OverrideRequestSpec{Type: kind, Subject: subject, Reason: "repair", Duration: &metav1.Duration{Duration: duration}}
}

func ending(kind physical.OverrideType, subject string) physical.OverrideRequestSpec {
	return physical.OverrideRequestSpec{Type: kind, Subject: subject, End: true}
}

// Req: A-13
func TestRequestChangesOnlyItsOverride(t *testing.T) {
	const (
		bypass = physical.OverrideBypass
		unlock = physical.OverrideUnlock
	)
	o := overriddenUnit()
	for i, step := range []struct {
		after            time.Duration
		actor            string
		spec             physical.OverrideRequestSpec
		response, stored string
	}{
		{0, "ada", ending(bypass, "door"), "", ""},
		{0, "ada", beginning(bypass, "door", 3*time.Hour), "door by ada until 15", "door by ada until 15"},
		{0, "bo", beginning(bypass, "door", time.Hour), "door by bo until 13", "door by bo until 13"},
		{0, "bo", ending(unlock, "door"), "", "door by bo until 13"},
		{0, "bo", ending(unlock, ""), "", "door by bo until 13"},
		{time.Hour, "bo", ending(bypass, "door"), "", "door by bo until 13"},
		{0, "ada", beginning(unlock, "", time.Hour), "ada by ada until 14", "ada by ada until 14"},
		{0, "ada", beginning(unlock, "flux", time.Hour), "flux by ada until 14", "ada by ada until 14, flux by ada until 14"},
		{0, "bo", ending(unlock, "ada"), "ada by ada until 14", "flux by ada until 14"},
		{0, "bo", beginning(unlock, "", time.Hour), "bo by bo until 14", "flux by ada until 14, bo by bo until 14"},
		{0, "cy", ending(unlock, ""), "flux by ada until 14, bo by bo until 14", ""},
	} {
		o.clock.Step(step.after)
		for _, o.dryRun = range [][]string{{metav1.DryRunAll}, nil} {
			response, err := o.send(step.actor, step.spec)
			require.NoError(t, err, i)
			assert.Equal(t, step.response, response, i)
		}
		require.Equal(t, step.stored, listOverrides(*overridesOf(o.stored)), i)
	}
}

// Req: A-13
func TestEndingNothingWarnsOfRemainingOverrides(t *testing.T) {
	const bypass, unlock = physical.OverrideBypass, physical.OverrideUnlock
	o := overriddenUnit()
	warningsOf := func(spec physical.OverrideRequestSpec) string {
		_, err := o.send("ada", spec)
		require.NoError(t, err)
		return strings.Join(o.warnings, "\n")
	}
	assert.Empty(t, warningsOf(beginning(bypass, "door", 2*time.Hour)))
	assert.Empty(t, warningsOf(beginning(unlock, "flux", time.Hour)))
	for _, mistyped := range []physical.OverrideRequestSpec{ending(bypass, "dor"), ending(unlock, "flox"), ending(unlock, "door")} {
		assert.Contains(t, warningsOf(mistyped), "Bypass door, Unlock flux")
	}
	assert.Empty(t, warningsOf(ending(bypass, "door")))
	o.clock.Step(time.Hour)
	assert.Empty(t, warningsOf(ending(bypass, "door")), "only an expired unlock remains")
}

// Req: A-13
func TestInvalidOverrideIsNotStored(t *testing.T) {
	module := func() *overridden { return newOverridden(&physical.IOModule{}, physical.OverrideOutOfService) }
	plain := func() *overridden { return newOverridden(&physical.Unit{}, physical.OverrideBypass) }
	for want, c := range map[string]struct {
		store func() *overridden
		spec  physical.OverrideRequestSpec
	}{
		`supported values: "door", "lid"`:      {overriddenUnit, beginning(physical.OverrideBypass, "dor", time.Hour)},
		"the Unit has no interlocks":           {plain, beginning(physical.OverrideBypass, "door", time.Hour)},
		"spec.subject: Required":               {overriddenUnit, ending(physical.OverrideBypass, "")},
		"only printable characters":            {overriddenUnit, beginning(physical.OverrideUnlock, "\x1b[2J", time.Hour)},
		"spec.subject: Too long":               {overriddenUnit, beginning(physical.OverrideUnlock, strings.Repeat("a", 513), time.Hour)},
		`supported values: "Bypass", "Unlock"`: {overriddenUnit, beginning(physical.OverrideOutOfService, "", time.Hour)},
		`supported values: "OutOfService"`:     {module, beginning(physical.OverrideUnlock, "", time.Hour)},
		"spec.subject: Forbidden":              {module, beginning(physical.OverrideOutOfService, "a", time.Hour)},
		"must be 1s to 168h":                   {module, beginning(physical.OverrideOutOfService, "", 169*time.Hour)},
		"spec.duration: Required":              {module, physical.OverrideRequestSpec{Type: physical.OverrideOutOfService}},
	} {
		o := c.store()
		_, err := o.send("ada", c.spec)
		assert.True(t, apierrors.IsInvalid(err), want)
		assert.ErrorContains(t, err, want)
		assert.Empty(t, *overridesOf(o.stored), want)
	}
	o := module()
	o.denied = errors.New("no")
	_, err := o.send("ada", beginning(physical.OverrideOutOfService, "", time.Hour))
	assert.Equal(t, o.denied, err)
	assert.Empty(t, *overridesOf(o.stored))
}

// Req: A-13
func TestUnlocksAreLimited(t *testing.T) {
	o := overriddenUnit()
	unlock := func(user int) error {
		_, err := o.send(fmt.Sprint(user), beginning(physical.OverrideUnlock, "", time.Hour))
		return err
	}
	for user := range maxUnlocks {
		require.NoError(t, unlock(user))
	}
	assert.ErrorContains(t, unlock(maxUnlocks), "end an unlock first")
	assert.NoError(t, unlock(0), "a replacement")
	_, err := o.send("ada", beginning(physical.OverrideBypass, "door", time.Hour))
	assert.NoError(t, err)
	o.clock.Step(time.Hour)
	assert.NoError(t, unlock(maxUnlocks), "the others have expired")
}

// Req: A-13
func TestEachChangeOfInterlockEndsItsBypass(t *testing.T) {
	strategy := object.Main[*physical.Unit, physical.UnitSpec, physical.UnitStatus]{Parts: unitParts()}
	stored := overriddenUnit().stored.(*physical.Unit)
	stored.Status.TimedOverrides = []physical.TimedOverride{
		{Type: physical.OverrideBypass, Subject: "door"},
		{Type: physical.OverrideBypass, Subject: "lid"},
		{Type: physical.OverrideUnlock, Subject: "door"},
	}
	after := func(edit func(interlocks []physical.Interlock) []physical.Interlock) []physical.TimedOverride {
		unit := &physical.Unit{Spec: physical.UnitSpec{Interlocks: edit(stored.Spec.DeepCopy().Interlocks)}}
		strategy.PrepareForUpdate(t.Context(), unit, stored)
		return unit.Status.TimedOverrides
	}
	all := stored.Status.DeepCopy().TimedOverrides
	assert.Equal(t, all, after(func(i []physical.Interlock) []physical.Interlock { return []physical.Interlock{i[1], i[0]} }), "reordered")
	assert.Equal(t, all[1:], after(func(i []physical.Interlock) []physical.Interlock { return i[1:] }), "removed")
	filler := randfill.NewWithSeed(1).NilChance(0)
	for member := range reflect.TypeFor[physical.Interlock]().Fields() {
		assert.Equal(t, all[1:], after(func(i []physical.Interlock) []physical.Interlock {
			for reflect.DeepEqual(i[0], stored.Spec.Interlocks[0]) {
				filler.Fill(reflect.ValueOf(&i[0]).Elem().FieldByIndex(member.Index).Addr().Interface())
			}
			return i
		}), member.Name)
	}

	created := stored.DeepCopy()
	strategy.PrepareForCreate(t.Context(), created)
	assert.Empty(t, created.Status.TimedOverrides)
}

// Req: E-13
func TestEditOfSafeWhenEndsOnlyItsBypass(t *testing.T) {
	stored := &physical.Unit{Spec: physical.UnitSpec{SafeWhen: []physical.TagCondition{{Tag: "m/flow"}, {Tag: "m/speed"}}}}
	bypass := func(tag string) error {
		spec := &physical.OverrideRequestSpec{Type: physical.OverrideBypass, Subject: tag, Duration: &metav1.Duration{Duration: time.Hour}}
		_, err := beginOverride(stored, spec, "ada", time.Now())
		return err
	}
	require.NoError(t, bypass("m/flow"))
	require.NoError(t, bypass("m/speed"))
	edited := stored.DeepCopy()
	edited.Spec.SafeWhen[0].Below = new(3.0)
	endChangedBypasses(t.Context(), edited, stored)
	assert.Equal(t, []string{"m/speed"}, edited.BypassedAt(time.Now()))
	assert.Error(t, bypass("m/level"))
}
