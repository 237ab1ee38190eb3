package plantconfig

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// limitErrors returns the errors of a condition on a tag, for each place that can have a condition.
func limitErrors(tag v1alpha1.Tag, condition v1alpha1.TagCondition) map[string]string {
	tag.Name = "value"
	tag.IOModuleRef.Name = "plc"
	condition.Tag = "tank/value"
	until := []v1alpha1.Step{{Until: &v1alpha1.UntilStep{TagCondition: condition}}}
	found := map[string]string{}
	for place, unit := range map[string]v1alpha1.UnitSpec{
		"spec.interlocks[0]":           {Interlocks: []v1alpha1.Interlock{{TagCondition: condition}}},
		"spec.completeWhen":            {CompleteWhen: &v1alpha1.CompleteWhen{TagCondition: condition}},
		"spec.safeWhen[0]":             {SafeWhen: []v1alpha1.TagCondition{condition}},
		"spec.sequences.hold[0].until": {Sequences: &v1alpha1.Sequences{Hold: until}},
	} {
		v := newVessel(unit)
		v.tank.Spec.Tags = []v1alpha1.Tag{tag}
		found[place] = ""
		if errs := v.config().CheckReferences(ReferencesOf(&unit), v.specOf); len(errs) > 0 {
			found[place] = errs[0].Error()
		}
	}
	return found
}

// The test compares the rule with a walk through all values of the tag.
//
// Req: E-01, E-05
func TestLimitMustSeparateValuesOfTheTag(t *testing.T) {
	kinds := []struct {
		address   string
		dataType  v1alpha1.DataType
		low, high int
	}{
		{"holding:9", v1alpha1.DataTypeUint16, 0, math.MaxUint16},
		{"holding:9", v1alpha1.DataTypeInt16, math.MinInt16, math.MaxInt16},
		{"holding:9", v1alpha1.DataTypeBCD16, 0, 9999},
		{"holding:9.low", v1alpha1.DataTypeUint8, 0, math.MaxUint8},
		{"holding:9.4-6", "", 0, 7},
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 600 {
		kind := kinds[random.IntN(len(kinds))]
		factor := []float64{1, 0.5, -1, -0.25, 4}[random.IntN(5)]
		offset := []float64{0, -40, 7}[random.IntN(3)]
		tag := v1alpha1.Tag{
			Address: kind.address, DataType: kind.dataType, Scaling: &v1alpha1.Scaling{Factor: &factor, Offset: &offset},
			Range: &v1alpha1.ValueRange{Low: new(1.), High: new(2.)},
		}
		near := func() int { return []int{kind.low + random.IntN(3), kind.high - random.IntN(3)}[random.IntN(2)] }
		missing := map[int]bool{}
		for range random.IntN(4) {
			raw := near()
			missing[raw] = true
			tag.NoValue = append(tag.NoValue, fmt.Sprint(raw))
		}
		limit := (float64(near())+float64(random.IntN(5)-2)/2)*factor + offset
		condition := v1alpha1.TagCondition{Below: &limit}
		name := "below"
		if random.IntN(2) == 0 {
			condition = v1alpha1.TagCondition{Above: &limit}
			name = "above"
		}
		never := true
		always := true
		for raw := kind.low; raw <= kind.high && (never || always); raw++ {
			if value := float64(raw)*factor + offset; !missing[raw] {
				passes := (name == "above" && value > limit) || (name == "below" && value < limit)
				never = never && !passes
				always = always && passes
			}
		}
		for place, have := range limitErrors(tag, condition) {
			input := fmt.Sprintf("%v × %v + %v without %v, %s %v", kind, factor, offset, tag.NoValue, name, limit)
			if never || (always && place == "spec.safeWhen[0]") {
				require.Contains(t, have, place+"."+name+": Invalid", input)
			} else {
				require.Empty(t, have, input)
			}
		}
	}
}

// Req: E-01
func TestLimitsOfFloatsAndDeviceScaledTags(t *testing.T) {
	scaledBy := func(dataType v1alpha1.DataType) v1alpha1.Tag {
		return v1alpha1.Tag{Address: "input:20", DataType: dataType, ScaleFrom: "level"}
	}
	for _, tc := range []struct {
		tag       v1alpha1.Tag
		condition v1alpha1.TagCondition
		refused   bool
	}{
		{v1alpha1.Tag{Address: "input:20", DataType: v1alpha1.DataTypeFloat32}, v1alpha1.TagCondition{Above: new(1e38)}, false},
		{v1alpha1.Tag{Address: "input:20", DataType: v1alpha1.DataTypeFloat32}, v1alpha1.TagCondition{Above: new(1e39)}, true},
		{v1alpha1.Tag{Address: "input:20", DataType: v1alpha1.DataTypeFloat64}, v1alpha1.TagCondition{Above: new(1e39)}, false},
		{v1alpha1.Tag{Address: "input:20", DataType: v1alpha1.DataTypeUint64}, v1alpha1.TagCondition{Above: new(1e19)}, false},
		{scaledBy(v1alpha1.DataTypeUint16), v1alpha1.TagCondition{Above: new(1e9)}, false},
		{scaledBy(v1alpha1.DataTypeUint16), v1alpha1.TagCondition{Below: new(0.)}, true},
		{scaledBy(v1alpha1.DataTypeInt16), v1alpha1.TagCondition{Below: new(-1e9)}, false},
	} {
		have := limitErrors(tc.tag, tc.condition)["spec.completeWhen"]
		assert.Equal(t, tc.refused, have != "", "%s: %s", tc.tag.DataType, have)
	}

	// The IOModule may come later, with a channel that scales the tag.
	v := newVessel(interlocked(v1alpha1.TagCondition{Tag: "tank/out", Above: new(1e6)}))
	assert.Len(t, v.config().CheckReferences(ReferencesOf(&v.unit), v.specOf), 1)
	v.plc = nil
	assert.Empty(t, v.config().CheckReferences(ReferencesOf(&v.unit), v.specOf))
}

// Req: R-05
func TestSecondLimitsMustBeReachable(t *testing.T) {
	spec := modbusAt("tcp://192.0.2.1")
	spec.Channels = []v1alpha1.Channel{{Name: "level", Address: "input:0", DataType: v1alpha1.DataTypeUint16}}
	for _, tc := range []struct {
		lowLow, highHigh float64
		refused          []string
	}{
		{1, 65534, nil},
		{0, 100, []string{"tag.alarm.lowLow"}},
		{1, 65535, []string{"tag.alarm.highHigh"}},
	} {
		tag := &v1alpha1.Tag{Channel: "level", Alarm: &v1alpha1.TagAlarm{LowLow: &tc.lowLow, HighHigh: &tc.highHigh}}
		var refused []string
		for _, err := range ChannelsOf(&spec).Check(tag, field.NewPath("tag")) {
			refused = append(refused, err.Field)
		}
		assert.Equal(t, tc.refused, refused, "%+v", tc)
	}
}

// Req: E-01
func TestLimitOutsideDeclaredRangeIsFound(t *testing.T) {
	for limit, outside := range map[float64]bool{0.5: true, 1: false, 4: false, 5: false, 400: true} {
		for _, condition := range []v1alpha1.TagCondition{{Tag: "tank/value", Above: &limit}, {Tag: "tank/value", Below: &limit}} {
			v := newVessel(interlocked(condition))
			tag := v1alpha1.Tag{
				Name: "value", Address: "input:20", DataType: "uint16", Range: &v1alpha1.ValueRange{Low: new(1.), High: new(5.)},
			}
			tag.IOModuleRef.Name = "plc"
			v.tank.Spec.Tags = []v1alpha1.Tag{tag}
			neverPassed := condition.Above != nil && limit == 5 || condition.Below != nil && limit == 1
			errs := v.config().CheckRanges(v.specOf)
			assert.Equal(t, outside || neverPassed, len(errs) > 0, condition.Describe())
			assert.Equal(t, neverPassed, len(errs) > 0 && errs[0].Origin == OriginRangeEnd, condition.Describe())
		}
	}
}
