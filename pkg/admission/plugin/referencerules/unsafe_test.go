package referencerules

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
)

const (
	skidLevel = `"input:1", dataType: int16, scaling: {factor: 0.1}`
	skidTotal = `"input:3", dataType: int16, scaling: {factor: 0.1}`
	liveZero  = `"input:1", dataType: int16, scaling: {factor: 0.00625, offset: -25}`
)

// unsafeSkids are versions that a runtime can execute, but with a wrong result. Each has its replacements, and a part of its refusal.
var unsafeSkids = map[string]struct {
	replacements []string
	refusal      string
}{
	"blind interlock": {[]string{skidLevel, liveZero}, "on a wire break"},
	"other unit":      {[]string{skidTotal, skidTotal + ", engineeringUnit: m3"}, "spell them alike"},
	"toggle":          {[]string{"tag: c/pump-stop", "tag: c/pump-start"}, "use a stop button"},
	"slow interlock":  {[]string{skidLevel, skidLevel + ", period: 10m"}, "set its period"},
	"timed run":       {[]string{"for: 10s", "for: 40s"}, "Continue for a dose"},
	"never trips":     {[]string{"above: 90,", "above: 90, and: [{tag: c/level, below: 5}],"}, "use two interlocks"},
}

// Req: A-14
func TestUnsafeLogicCannotStartInAnyOrder(t *testing.T) {
	for name, c := range unsafeSkids {
		unsafe := admissiontest.ReadSkid(t, c.replacements...)
		for _, order := range skidOrders {
			s := newStore()
			err := s.apply(t, unsafe.In(order)...)
			// An IOModule may have the range or the fault time, and is never refused for the mistake of a Unit.
			if strings.HasSuffix(name, " interlock") && strings.HasSuffix(order, "I") {
				require.NoError(t, err, order)
				assert.Contains(t, strings.Join(s.warnings, "\n"), c.refusal, order)
				assert.ErrorContains(t, s.blockers(t, unsafe).ToAggregate(), c.refusal, order)
			} else {
				assert.ErrorContains(t, err, c.refusal, "%s, %s", name, order)
			}
			assert.NoError(t, s.apply(t, admissiontest.ReadSkid(t).In(order)...), "correction of %s, %s", name, order)
		}
	}
}

// Req: A-14
func TestStoredUnsafeLogicStaysEditable(t *testing.T) {
	for name, c := range unsafeSkids {
		for _, order := range skidOrders {
			stored := admissiontest.ReadSkid(t, c.replacements...)
			s := newStore()
			for _, object := range stored.In(order) {
				require.NoError(t, s.client.Tracker().Add(object))
			}
			assert.NoError(t, s.apply(t, stored.In(order)...), "%s, %s", name, order)

			unrelated := []string{"safeWithin: 5s", "safeWithin: 6s", "coil:4", "coil:9"}
			edited := admissiontest.ReadSkid(t, slices.Concat(c.replacements, unrelated)...)
			edited.Unit.Spec.Interlocks = slices.Insert(edited.Unit.Spec.Interlocks, 0, physical.Interlock{
				Name: "hot", TagCondition: physical.TagCondition{Tag: "c/temp", Above: new(90.0)},
			})
			for _, object := range edited.In(order) {
				object.(metav1.Object).SetFinalizers([]string{"example.com/f"})
			}
			assert.NoError(t, s.apply(t, edited.In(order)...), "edit of %s, %s", name, order)
			assert.ErrorContains(t, s.blockers(t, edited).ToAggregate(), c.refusal, "%s, %s", name, order)

			valid := admissiontest.ReadSkid(t)
			assert.NoError(t, s.apply(t, valid.In(order)...), "correction of %s, %s", name, order)
			assert.Empty(t, s.blockers(t, valid))
		}
	}
}

// Req: F-16
func TestEditCannotRemoveNeededValidRange(t *testing.T) {
	s := newStore()
	require.NoError(t, s.apply(t, admissiontest.ReadSkid(t, skidLevel, liveZero+", validRange: {low: -2.4}").In("ICU")...))
	assert.ErrorContains(t, s.apply(t, admissiontest.ReadSkid(t, skidLevel, liveZero).ControlModule), "on a wire break")
	assert.NoError(t, s.apply(t, admissiontest.ReadSkid(t, skidLevel, liveZero+", validRange: {}").ControlModule))
}

// Req: E-01
func TestEditCannotSlowDownInterlock(t *testing.T) {
	withPeriod := func(period string) admissiontest.Skid {
		return admissiontest.ReadSkid(t, skidLevel, skidLevel+", period: "+period)
	}
	s := newStore()
	require.NoError(t, s.apply(t, withPeriod("5s").In("ICU")...))
	assert.ErrorContains(t, s.apply(t, withPeriod("10m").ControlModule), "set its period")

	s = newStore()
	for _, object := range withPeriod("10m").In("ICU") {
		require.NoError(t, s.client.Tracker().Add(object))
	}
	assert.NoError(t, s.apply(t, withPeriod("1m").ControlModule), "a stored mistake stays editable")
}

// Req: F-16
func TestOnlyNewUncheckedAlarmIsRefused(t *testing.T) {
	withTags := func(tags ...string) admissiontest.Skid {
		const tag = `  - {name: %s, ioModuleRef: {name: plc}, address: "input:9", dataType: int16, scaling: {offset: -25},
     alarm: {high: 80, instruction: Look.}}` + "\n"
		listed := "  tags:\n"
		for _, name := range tags {
			listed += fmt.Sprintf(tag, name)
		}
		return admissiontest.ReadSkid(t, "  tags:\n", listed)
	}
	s := newStore()
	require.ErrorContains(t, s.apply(t, withTags("a").In("IC")...), "on a wire break")
	require.NoError(t, s.client.Tracker().Add(withTags("a", "b").ControlModule))
	assert.NoError(t, s.apply(t, withTags("b").In("CU")...))
	assert.ErrorContains(t, s.apply(t, withTags("b", "c").ControlModule), "on a wire break")
}

// Req: A-14
func TestOneApplyChangesUnitOfTagAndParameter(t *testing.T) {
	s := newStore()
	require.NoError(t, s.apply(t, admissiontest.ReadSkid(t, skidTotal, skidTotal+", engineeringUnit: l").In("ICU")...))
	inKilograms := admissiontest.ReadSkid(t, skidTotal, skidTotal+", engineeringUnit: kg", "engineeringUnit: l", "engineeringUnit: kg")
	assert.NoError(t, s.apply(t, inKilograms.In("ICU")...))
}

// Flux checks each object of a commit against the stored objects. docs/howto/gitops.md has the order of the two commits.
//
// Req: F-16
func TestTagAndNewConditionNeedTwoCommits(t *testing.T) {
	for name, c := range map[string]struct{ before, after, condition string }{
		"validRange":      {liveZero, liveZero + ", validRange: {low: -2.4}", "above: 90"},
		"range":           {liveZero, liveZero + ", range: {low: 0, high: 100}", "above: 90"},
		"opt-out":         {liveZero, liveZero + ", validRange: {}", "above: 90"},
		"engineeringUnit": {skidLevel + ", engineeringUnit: m3", skidLevel + ", engineeringUnit: l", "aboveParameter: size"},
	} {
		stored := admissiontest.ReadSkid(t, skidLevel, c.before, "tag: c/level", "tag: c/temp")
		wanted := admissiontest.ReadSkid(t, skidLevel, c.after, "above: 90", c.condition)
		s := newStore()
		require.NoError(t, s.apply(t, stored.In("ICU")...), name)
		require.Error(t, s.apply(t, wanted.Unit), name)
		require.NoError(t, s.apply(t, wanted.In("CU")...), name)
		if name != "engineeringUnit" {
			require.ErrorContains(t, s.apply(t, stored.ControlModule), "or first this Unit", name)
		}
		assert.NoError(t, s.apply(t, stored.In("UC")...), name)
	}
}

// Req: A-14
func TestGarbledSafeValueIsCorrectedBeforeNewUnit(t *testing.T) {
	withSafeValue := func(text string) admissiontest.Skid {
		return admissiontest.ReadSkid(t, "  tags:\n", `  tags:
  - {name: note, ioModuleRef: {name: plc}, address: "holding:9", dataType: string, count: 8, access: ReadWrite, safeValue: `+text+"}\n")
	}
	stored, wanted := withSafeValue(`"Zur\uFFFDck"`), withSafeValue("Zurück")
	s := newStore()
	require.NoError(t, s.client.Tracker().Add(stored.Module))
	require.NoError(t, s.client.Tracker().Add(stored.ControlModule))
	require.ErrorContains(t, s.apply(t, wanted.Unit), "UTF-8")
	assert.NoError(t, s.apply(t, wanted.In("CU")...))
}

// Req: A-14
func TestUnreachableLimitCannotStartInAnyOrder(t *testing.T) {
	const refusal = "is never true: tag c/level has values from"
	skid := admissiontest.ReadSkid(t, "above: 90,", "above: 16000,")
	for _, order := range skidOrders {
		s := newStore()
		if err := s.apply(t, skid.In(order)...); strings.HasSuffix(order, "U") {
			assert.ErrorContains(t, err, refusal, order)
		} else {
			assert.ErrorContains(t, s.blockers(t, skid).ToAggregate(), refusal, order)
		}
	}
}
