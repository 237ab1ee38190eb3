package plantconfig

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// vessel is the Unit tank with a ControlModule of the same name, and the IOModule plc.
type vessel struct {
	unit v1alpha1.UnitSpec
	tank *v1alpha1.ControlModule
	plc  *v1alpha1.IOModuleSpec
}

func newVessel(unit v1alpha1.UnitSpec) vessel {
	plc := modbusAt("tcp://192.0.2.1")
	plc.Channels = []v1alpha1.Channel{
		{Name: "level", Address: "input:0", DataType: v1alpha1.DataTypeUint16},
		{Name: "zones", Address: "input:10", DataType: v1alpha1.DataTypeUint16, Count: ptr.To[int32](2)},
		{Name: "door", Address: "coil:0", DataType: v1alpha1.DataTypeBool},
		{Name: "limit", Address: "input:12", DataType: "uint16", Range: &v1alpha1.ValueRange{Low: new(10.), High: new(90.)}},
	}
	tank := writer("tank", 1, "plc", "holding:1", func(tag *v1alpha1.Tag) { tag.Range = &v1alpha1.ValueRange{High: new(100.)} })
	ref := tank.Spec.Tags[0].IOModuleRef
	tank.Spec.Tags = append(tank.Spec.Tags,
		v1alpha1.Tag{
			Name: "alive", IOModuleRef: ref, Address: "holding:3", DataType: "uint16",
			Access: v1alpha1.AccessWrite, Role: v1alpha1.TagRoleWatchdog,
		},
		v1alpha1.Tag{
			Name: "size", IOModuleRef: ref, Address: "holding:4", DataType: "uint16",
			Access: v1alpha1.AccessWrite, Role: v1alpha1.TagRoleSetpoint,
		},
	)
	tank.Spec.TagsFrom = []v1alpha1.TagSource{{IOModuleRef: ref, Channels: []string{"*"}, Prefix: "in-"}}
	return vessel{unit: unit, tank: tank, plc: &plc}
}

func (v vessel) specOf(string) *v1alpha1.IOModuleSpec { return v.plc }

func (v vessel) config() Config {
	unit := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "tank"}, Spec: v.unit}
	return Of(Objects{Unit: unit, ControlModules: []*v1alpha1.ControlModule{v.tank}})
}

func (v vessel) plan() HoldPlan { return v.config().HoldPlan(v.specOf) }

func completing(tag string, in ...string) v1alpha1.UnitSpec {
	return v1alpha1.UnitSpec{CompleteWhen: &v1alpha1.CompleteWhen{TagCondition: v1alpha1.TagCondition{Tag: tag, In: in}}}
}

func interlocked(c v1alpha1.TagCondition, allows ...string) v1alpha1.UnitSpec {
	return v1alpha1.UnitSpec{Interlocks: []v1alpha1.Interlock{{TagCondition: c, Allows: allows}}}
}

// Req: E-01, E-02, E-10, E-11
func TestReferencesMustFitTheirTags(t *testing.T) {
	write := func(tag, value string) v1alpha1.UnitSpec {
		steps := []v1alpha1.Step{{Write: &v1alpha1.WriteStep{Tag: tag, Value: value}}}
		return v1alpha1.UnitSpec{Sequences: &v1alpha1.Sequences{Complete: steps}}
	}
	and := func(c v1alpha1.TagComparison) v1alpha1.UnitSpec {
		return interlocked(v1alpha1.TagCondition{Tag: "tank/in-level", Above: new(1.), And: []v1alpha1.TagComparison{c}})
	}
	allowing := func(tag string) v1alpha1.UnitSpec {
		return interlocked(v1alpha1.TagCondition{Tag: "tank/in-level", Above: new(1.)}, tag)
	}
	for _, tc := range []struct {
		unit    v1alpha1.UnitSpec
		refused bool
	}{
		{write("tank/out", "100"), false},
		{write("tank/out", "101"), true},
		{write("tank/out", ""), true},
		{write("tank/in-level", "1"), true},
		{write("tank/alive", "1"), true},
		{write("tank/size", "1"), false},
		{completing("tank/out", "101"), false},
		{completing("tank/in-zones[1]", "1"), false},
		{completing("tank/in-zones[2]", "1"), true},
		{completing("tank/out", "1", "open"), true},
		{completing("tank/size", "1"), true},
		{completing("pump/speed", "1"), true},
		{interlocked(v1alpha1.TagCondition{Tag: "tank/in-door", Above: new(0.)}), true},
		{and(v1alpha1.TagComparison{Tag: "tank/in-door", In: []string{"true"}}), false},
		{and(v1alpha1.TagComparison{Tag: "tank/in-door", In: []string{"open"}}), true},
		{and(v1alpha1.TagComparison{Tag: "tank/in-level", Below: new(0.)}), true},
		{and(v1alpha1.TagComparison{Tag: "tank/in-level", BelowTag: "tank/in-limit"}), false},
		{and(v1alpha1.TagComparison{Tag: "tank/in-door", BelowTag: "tank/in-limit"}), true},
		{and(v1alpha1.TagComparison{Tag: "tank/in-level", BelowTag: "tank/in-zones[0]"}), true},
		{and(v1alpha1.TagComparison{Tag: "tank/in-level", AboveTag: "tank/out"}), true},
		{and(v1alpha1.TagComparison{Tag: "tank/in-level", AboveTag: "tank/in-door"}), true},
		{allowing("tank/size"), true},
		{allowing("tank/in-door"), true},
		{v1alpha1.UnitSpec{KeyValues: []string{"tank/in-level", "tank/level"}}, true},
	} {
		v := newVessel(tc.unit)
		errs := v.config().CheckReferences(ReferencesOf(&tc.unit), v.specOf)
		if !tc.refused {
			assert.Empty(t, errs)
		} else if assert.Len(t, errs, 1) {
			golden.Record(t, errs[0].Error())
		}
	}
	v := newVessel(completing("tank/in-level", "1"))
	v.plc = nil
	assert.Contains(t, fmt.Sprint(v.config().CheckReferences(ReferencesOf(&v.unit), v.specOf)), "Not found")
}

// Each field of the logic that names a tag must be a reference. Otherwise the runtime would not read the tag.
//
// Req: E-01, E-10, E-11
func TestReferencesNameEveryTagOfTheLogic(t *testing.T) {
	f := filler(1)
	var spec v1alpha1.UnitSpec
	f.Fill(&spec)
	logic := LogicOf(&spec)
	names := func() (all []string) {
		for _, r := range logic.References() {
			all = append(all, r.Tag.Path())
			isAllows := strings.Contains(r.Path.String(), "allows")
			assert.Equal(t, isAllows, r.Condition == nil && r.Write == nil, r.Path.String())
			if r.Condition != nil {
				assert.Equal(t, r.Tag, runtimeapi.ParseTagKey(r.Condition.Tag), r.Path.String())
			}
		}
		return all
	}
	before := names()
	changeEachField(f, reflect.ValueOf(&spec), "", func(path string) {
		logic = LogicOf(&spec)
		// A valid comparison has only one limit. Of the two that it has here, aboveTag counts.
		namesTag := strings.HasSuffix(path, ".Tag.") || strings.HasSuffix(path, ".AboveTag.") || strings.HasSuffix(path, ".Allows.")
		assert.Equal(t, namesTag, !slices.Equal(before, names()), path)
	})
}

// Req: E-01, E-02
func TestDigestCoversAllLogic(t *testing.T) {
	assert.Empty(t, newVessel(v1alpha1.UnitSpec{Sequences: &v1alpha1.Sequences{}}).plan().Digest)
	assert.NotEmpty(t, newVessel(v1alpha1.UnitSpec{SafeWithin: &scalar.Duration{Duration: time.Second}}).plan().Digest)
	for seed := range int64(3) {
		f := filler(seed)
		v := newVessel(v1alpha1.UnitSpec{})
		f.Fill(&v.unit)
		before := v.plan().Digest
		changeEachField(f, reflect.ValueOf(&v.unit), "", func(path string) {
			name, _, _ := strings.Cut(path, ".")
			fields := []string{"Interlocks", "CompleteWhen", "Sequences", "SafeWhen", "SafeWithin", "Parameters"}
			onlyShown := regexp.MustCompile("Description|Instruction|NeedsReset").MatchString(path)
			isLogic := slices.Contains(fields, name) && !onlyShown
			assert.Equal(t, isLogic, v.plan().Digest != before, "seed %d, %s", seed, path)
		})
	}
}

// Req: E-01
func TestDigestCoversTagsOfTheLogic(t *testing.T) {
	unit := completing("tank/in-level", "1")
	for name, tc := range map[string]struct {
		edit    func(vessel)
		changes bool
	}{
		"address":     {func(v vessel) { v.plc.Channels[0].Address = "input:1" }, true},
		"scaling":     {func(v vessel) { v.plc.Channels[0].Scaling = &v1alpha1.Scaling{Factor: new(2.)} }, true},
		"device":      {func(v vessel) { v.plc.Modbus.Endpoint = "tcp://192.0.2.2" }, true},
		"unit":        {func(v vessel) { v.plc.Channels[0].EngineeringUnit = "%" }, false},
		"another tag": {func(v vessel) { v.tank.Spec.Tags[0].Address = "holding:9" }, false},
	} {
		v := newVessel(unit)
		tc.edit(v)
		assert.Equal(t, tc.changes, v.plan().Digest != newVessel(unit).plan().Digest, name)
	}
}

// Req: E-01
func TestPlanMissesTagsThatLogicNewlyLacks(t *testing.T) {
	complete := newVessel(completing("tank/out", "1"))
	broken := complete
	broken.plc = nil
	none := newVessel(v1alpha1.UnitSpec{})
	for name, tc := range map[string]struct {
		before, after vessel
		want          []string
	}{
		"module lost":          {complete, broken, []string{"tank/out"}},
		"new logic lacks it":   {none, broken, []string{"tank/out"}},
		"both lack it":         {broken, broken, nil},
		"logic removed":        {complete, none, nil},
		"new logic has it all": {none, complete, nil},
	} {
		removed, unresolved := tc.before.plan().Missing(tc.after.plan())
		assert.Empty(t, removed, name)
		assert.Equal(t, tc.want, unresolved, name)
	}
}

// Req: E-01
func TestUnknownTagNamesSimilarTagsOfTagsFrom(t *testing.T) {
	for wrong, want := range map[string]string{
		"tank/in-levl":   `Did you mean "tank/in-level"?`,
		"tank/level":     "tank: in-level, ",
		"tank/in-filler": "tank: in-fill[0], ",
		"tank/pressure":  "tank: in-pressure, ",
	} {
		v := newVessel(completing(wrong, "1"))
		v.plc.Channels = append(v.plc.Channels,
			v1alpha1.Channel{Name: "fill", Address: "input:20", DataType: "uint16", Count: ptr.To[int32](100)},
			v1alpha1.Channel{Name: "pressure", Address: "input:200", DataType: "uint16"})
		assert.ErrorContains(t, v.config().CheckReferences(ReferencesOf(&v.unit), v.specOf).ToAggregate(), want)
	}
}

// The server finds a tag of tagsFrom by its name, and the runtime lists them all. Both must have the same tags.
func TestReferencesFindTheTagsOfTheRuntime(t *testing.T) {
	for _, prefix := range []string{"", "in-", "zones"} {
		for _, pattern := range []string{"*", "z*", "level", "zones[0]"} {
			v := newVessel(v1alpha1.UnitSpec{})
			v.tank.Spec.TagsFrom[0].Prefix = prefix
			v.tank.Spec.TagsFrom[0].Channels = []string{pattern}
			config := v.config()
			channels := SpecLookup(v.specOf).Channels()
			listed := map[runtimeapi.TagKey]*Tag{}
			for tag := range TagsOf(config.Sources, nil, channels) {
				listed[tag.TagKey] = &tag
			}
			var references []Reference
			for name := range strings.FieldsSeq("level level.1 level[0] zones zones[0] zones[1] zones[01] zones[2] door limit") {
				references = append(references, Reference{Tag: runtimeapi.TagKey{ControlModule: "tank", Name: prefix + name}})
			}
			assert.Equal(t, listed, config.FindTags(references, channels), "%s %s", prefix, pattern)
		}
	}
}

// Req: E-01
func TestConditionNeedsValueThatTagCanHave(t *testing.T) {
	tenths := &Resolved{}
	tenths.DataType = v1alpha1.DataTypeInt16
	tenths.Scaling = &v1alpha1.Scaling{Factor: new(0.1), Offset: new(-40.0)}
	for raw := -300; raw < 900; raw++ {
		text := strconv.FormatFloat(float64(raw)/10, 'f', 1, 64)
		assert.Empty(t, checkReachable(tenths, text, nil), text)
		assert.Len(t, checkReachable(tenths, text+"4", nil), 1, text)
	}
}
