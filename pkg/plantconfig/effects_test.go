package plantconfig

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/randfill"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

func filler(seed int64) *randfill.Filler {
	return randfill.NewWithSeed(seed).NilChance(0).NumElements(1, 1).Funcs(
		func(s *string, c randfill.Continue) { *s = fmt.Sprint("s", c.Uint32()) },
	)
}

// changeEachField gives one field after the other a new value, calls check, and restores the field.
func changeEachField(f *randfill.Filler, v reflect.Value, path string, check func(path string)) {
	_, isScalar := v.Interface().(json.Marshaler)
	switch {
	case v.Kind() == reflect.Pointer:
		changeEachField(f, v.Elem(), path, check)
	case v.Kind() == reflect.Slice:
		changeEachField(f, v.Index(0), path, check)
	case v.Kind() == reflect.Struct && !isScalar:
		for i := range v.NumField() {
			changeEachField(f, v.Field(i), path+v.Type().Field(i).Name+".", check)
		}
	default:
		previous := v.Interface()
		for reflect.DeepEqual(previous, v.Interface()) {
			v.SetZero()
			f.Fill(v.Addr().Interface())
		}
		check(path)
		v.Set(reflect.ValueOf(previous))
	}
}

func indexWith(objects ...metav1.Object) *Index {
	x := NewIndex()
	for _, object := range objects {
		x.Update(nil, object)
	}
	return x
}

func onMixer(x *Index, before, after metav1.Object) Effects {
	return ptr.Deref(x.EffectsOf(before, after)["mixer"], Effects{})
}

func withSafeValue(tag *v1alpha1.Tag) { tag.SafeValue = new("0") }

// Req: S-16
func TestEveryFieldIsGuardedUnlessListed(t *testing.T) {
	harmlessAtRest := []string{
		"Unit.UnknownHoldAfter", "Unit.Interlocks", "Unit.CompleteWhen",
		"Unit.Metrics", "ControlModule.UnitRef", "ControlModule.TagsFrom", "ControlModule.Tags.Alarm",
		"ControlModule.MonitorOnly",
	}
	textOrLayout := regexp.MustCompile(`\.(Description|Instruction|Summary|Area|KeyValues)\.$`)
	listed := func(list []string, path string) bool {
		return slices.ContainsFunc(list, func(entry string) bool { return strings.HasPrefix(path, entry+".") })
	}
	specOf := func(object metav1.Object) reflect.Value { return reflect.ValueOf(object).Elem().FieldByName("Spec") }
	for seed := range int64(5) {
		f := filler(seed)
		c := &v1alpha1.ControlModule{}
		m := &v1alpha1.IOModule{}
		objects := []metav1.Object{&v1alpha1.Unit{}, c, m, &v1alpha1.DeviceProfile{}, &v1alpha1.Controller{}}
		for _, object := range objects {
			object.SetName("mixer")
			f.Fill(specOf(object).Addr().Interface())
		}
		c.Spec.UnitRef.Name = "mixer"
		c.Spec.Tags[0].IOModuleRef.Name = "mixer"
		m.Spec.ProfileRef.Name = "mixer"
		m.Spec.ControllerRef.Name = "mixer"
		x := indexWith(objects...)
		for _, before := range objects {
			after := before.(runtime.Object).DeepCopyObject().(metav1.Object)
			changeEachField(f, specOf(after), reflect.TypeOf(after).Elem().Name()+".", func(path string) {
				e := onMixer(x, before, after)
				free := textOrLayout.MatchString(path)
				assert.Equal(t, free, len(e.Active) == 0, "seed %d, %s", seed, path)
				atRest := slices.Concat(e.AtRest, e.OnLogicAtRest(&v1alpha1.UnitSpec{}))
				assert.NotContains(t, fmt.Sprint(e.Active), "..", "seed %d, %s", seed, path)
				assert.Equal(t, free || listed(harmlessAtRest, path), len(atRest) == 0, "seed %d, %s", seed, path)
				if unit, ok := after.(*v1alpha1.Unit); ok && free {
					assert.Equal(t, LogicOf(&before.(*v1alpha1.Unit).Spec), LogicOf(&unit.Spec), "%s changes the hold plan", path)
				}
			})
			assertMetadataGuarded(t, x, before)
		}
	}
}

// assertMetadataGuarded checks that only new finalizers and owners of an object concern the Unit mixer.
func assertMetadataGuarded(t *testing.T, x *Index, plain metav1.Object) {
	t.Helper()
	for name, tc := range map[string]struct {
		add     func(metav1.Object)
		guarded bool
	}{
		"label":      {func(o metav1.Object) { o.SetLabels(map[string]string{"a": "b"}) }, false},
		"annotation": {func(o metav1.Object) { o.SetAnnotations(map[string]string{"a": "b"}) }, false},
		"finalizer":  {func(o metav1.Object) { o.SetFinalizers([]string{"example.com/keep"}) }, true},
		"owner":      {func(o metav1.Object) { o.SetOwnerReferences([]metav1.OwnerReference{{Name: "gone", UID: "1"}}) }, true},
	} {
		edited := plain.(runtime.Object).DeepCopyObject().(metav1.Object)
		tc.add(edited)
		assert.Equal(t, tc.guarded, len(onMixer(x, plain, edited).Active) > 0, "%T gets a %s", plain, name)
		assert.Empty(t, onMixer(x, edited, edited).Active, "%T keeps a %s", plain, name)
		assert.Empty(t, onMixer(x, edited, plain).Active, "%T loses a %s", plain, name)
	}
}

// Req: S-16
func TestRuntimeGetsEveryFieldOfTags(t *testing.T) {
	f := filler(1)
	var c v1alpha1.ControlModule
	f.Fill(&c.Spec)
	encode := func() string {
		text, err := json.Marshal([]any{unitOf(&c), tagsOf(&c), SourcesOf(&c), IsMonitorOnly(&v1alpha1.Unit{}, &c)})
		require.NoError(t, err)
		return string(text)
	}
	before := encode()
	changeEachField(f, reflect.ValueOf(&c.Spec), "", func(path string) {
		staysInServer := strings.HasSuffix(path, "Description.") || path == "Tags.StoppedBy."
		assert.Equal(t, staysInServer, before == encode(), path)
	})
}

// A runtime that is older than its server knows neither Trigger nor stoppedBy.
//
// Req: E-08
func TestRuntimeGetsTriggerAsPlainCommand(t *testing.T) {
	encode := func(tag v1alpha1.Tag) string {
		text, err := json.Marshal(tagOf("motor", &tag))
		require.NoError(t, err)
		return string(text)
	}
	command := encode(v1alpha1.Tag{Role: v1alpha1.TagRoleCommand})
	assert.Equal(t, command, encode(v1alpha1.Tag{Role: v1alpha1.TagRoleTrigger}))
	assert.Equal(t, command, encode(v1alpha1.Tag{Role: v1alpha1.TagRoleCommand, StoppedBy: []string{"motor/stop"}}))
}

// Req: S-08, S-16
func TestAliasesAreOneLineAndDevice(t *testing.T) {
	hosts := [][]string{
		{"127.0.0.1", "localhost", "LOCALHOST.", "plc.localhost", "[::1]", "0.0.0.0", "[::]", "[::ffff:7f00:1]"},
		{"127.0.0.2"}, {"notlocalhost"}, {"plc.example", "PLC.Example."},
		{"[2001:db8::1]", "[2001:DB8:0::01]", "[2001:db8::1%25eth0]"}, {"[fe80::1%25eth0]"}, {"[fe80::1%25eth1]"},
	}
	for address, at := range map[string]func(string) v1alpha1.IOModuleSpec{
		"holding:1": func(host string) v1alpha1.IOModuleSpec { return modbusAt("tcp://" + host) },
		"ns=2;i=1":  func(host string) v1alpha1.IOModuleSpec { return opcuaAt("opc.tcp://" + host) },
		"Speed":     func(host string) v1alpha1.IOModuleSpec { return ethernetipAt("tcp://"+host, "") },
	} {
		for _, aliases := range hosts {
			for _, host := range slices.Concat(hosts...) {
				other := module("other", at(host))
				far := module("other", at("far"))
				other.Spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: "other"}
				x := indexWith(module("press", at(aliases[0])), other, writer("mixer", 1, "press", address, withSafeValue))
				for what, count := range map[string]int{
					"conflict":        len(x.Conflicts(writer("second", 2, "other", address))),
					"created":         len(onMixer(x, nil, other).Active),
					"created at rest": len(onMixer(x, nil, other).AtRest),
					"deleted":         len(onMixer(x, other, nil).Active),
					"moved in":        len(onMixer(x, far, other).Active),
					"moved out":       len(onMixer(x, other, far).Active),
					"late profile":    len(onMixer(x, nil, &v1alpha1.DeviceProfile{ObjectMeta: other.ObjectMeta}).Active),
				} {
					if (count > 0) != slices.Contains(aliases, host) {
						t.Errorf("%s at %s and %s, %s: have %d", address, aliases[0], host, what, count)
					}
				}
			}
		}
	}
}

// Req: S-12, S-16
func TestModuleEditsMoveOutputsAndWatchdogs(t *testing.T) {
	before := module("press", modbusAt("tcp://192.0.2.1"))
	watchdog := writer("mixer", 1, "press", "holding:1", func(tag *v1alpha1.Tag) { tag.Role = v1alpha1.TagRoleWatchdog })
	watchdog.Name = "alive"
	x := indexWith(before, watchdog, writer("mixer", 1, "press", "holding:2", withSafeValue))
	for name, tc := range map[string]struct {
		after              metav1.Object
		leaving, watchdogs int
	}{
		"another notation":  {module("press", modbusAt("tcp://192.0.2.1:502")), 0, 0},
		"invalid addresses": {module("press", opcuaAt("opc.tcp://192.0.2.1")), 0, 1},
		"another device":    {module("press", modbusAt("tcp://192.0.2.2")), 1, 1},
		"deleted":           {nil, 1, 0},
	} {
		e := onMixer(x, before, tc.after)
		assert.Len(t, e.Leaving, tc.leaving, name)
		assert.Len(t, e.Watchdogs, tc.watchdogs, name)
	}
}

// Req: S-16
func TestUnitHasAtMostMaxUnitTags(t *testing.T) {
	spec := modbusAt("tcp://192.0.2.1")
	spec.Channels = []v1alpha1.Channel{{Name: "many", Address: "input:0", Count: ptr.To[int32](2000)}}
	var sources []Source
	for i := range 300 {
		sources = append(sources, Source{ControlModule: fmt.Sprint(i), Channels: []string{"*"}})
	}
	explicit := []runtimeapi.TagKey{{ControlModule: "last", Name: "out"}}
	count := len(explicit)
	for range TagsOf(sources, explicit, func(string) Channels { return ChannelsOf(&spec) }) {
		count++
	}
	assert.Equal(t, MaxUnitTags, count)
}

// Req: S-16
func TestTextsConcernOnlyUsersOfModule(t *testing.T) {
	before := module("press", modbusAt("tcp://gateway"))
	before.Spec.Channels = []v1alpha1.Channel{{Name: "force", Address: "holding:1"}}
	neighbour := module("other", modbusAt("tcp://gateway"))
	x := indexWith(before, neighbour, writer("mixer", 1, "press", "holding:1"), writer("dryer", 2, "other", "holding:2", withSafeValue))
	after := before.DeepCopy()
	after.Spec.Channels[0].EngineeringUnit = "kN"
	assert.Equal(t, []string{"mixer"}, slices.Sorted(maps.Keys(x.EffectsOf(after, before))))

	after.Spec.Modbus.MaxConnections = ptr.To[int32](1)
	assert.Equal(t, []string{"dryer", "mixer"}, slices.Sorted(maps.Keys(x.EffectsOf(after, before))))
}

// Req: E-10, S-16
func TestParametersAreGuardedAtRestOnlyForReset(t *testing.T) {
	steps := []v1alpha1.Step{{Write: &v1alpha1.WriteStep{Tag: "plc/size", ValueParameter: "size"}}}
	for guarded, sequences := range map[bool]*v1alpha1.Sequences{false: {Start: steps}, true: {ResetSteps: steps}} {
		before := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "mixer"}, Spec: v1alpha1.UnitSpec{
			Parameters: []v1alpha1.UnitParameter{{Name: "size", Default: new(60.)}}, Sequences: sequences,
			SafeWhen: []v1alpha1.TagCondition{{Tag: "plc/state"}},
		}}
		after := before.DeepCopy()
		after.Spec.Parameters[0].Default = new(40.)
		e := onMixer(indexWith(before), before, after)
		assert.NotEmpty(t, e.Active)
		assert.Equal(t, guarded, len(e.OnLogicAtRest(&before.Spec)) > 0)
	}
}

// Req: S-16
func TestLimitGetsItsOwnTextsWithoutUnlock(t *testing.T) {
	withAlarm := func(perLimit ...v1alpha1.AlarmLimitSettings) metav1.Object {
		return writer("mixer", 1, "press", "holding:1", func(tag *v1alpha1.Tag) {
			tag.Alarm = &v1alpha1.TagAlarm{High: new(80.), PerLimit: perLimit}
		})
	}
	plain := withAlarm()
	x := indexWith(module("press", modbusAt("tcp://192.0.2.1")), plain)
	for entry, guarded := range map[v1alpha1.AlarmLimitSettings]bool{
		{Limit: v1alpha1.LimitHigh, Instruction: "Vent it."}:                          false,
		{Limit: v1alpha1.LimitHigh, Summary: "Too full"}:                              false,
		{Limit: v1alpha1.LimitHigh, Summary: "Too full", Priority: v1alpha1.AlarmLow}: true,
	} {
		assert.Equal(t, guarded, len(onMixer(x, plain, withAlarm(entry)).Active) > 0, "%v is added", entry)
		assert.Equal(t, guarded, len(onMixer(x, withAlarm(entry), plain).Active) > 0, "%v is removed", entry)
	}
}
