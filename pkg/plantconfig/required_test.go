package plantconfig

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: S-22
func TestConfigOfMonitoredTags(t *testing.T) {
	reading := func(module string, monitorOnly bool) *v1alpha1.ControlModule {
		tag := v1alpha1.Tag{Alarm: &v1alpha1.TagAlarm{When: v1alpha1.AlarmWhileRunning}}
		tag.IOModuleRef.Name = module
		return &v1alpha1.ControlModule{Spec: v1alpha1.ControlModuleSpec{MonitorOnly: monitorOnly, Tags: []v1alpha1.Tag{tag}}}
	}
	for name, tc := range map[string]struct {
		other       *v1alpha1.ControlModule
		monitorOnly bool
		when        v1alpha1.AlarmWhen
	}{
		"the Unit only monitors":     {reading("pump", true), true, v1alpha1.AlarmAlways},
		"it requires another device": {reading("pump", false), true, v1alpha1.AlarmWhileRunning},
		"it requires the same one":   {reading("meter", false), false, v1alpha1.AlarmWhileRunning},
	} {
		energy := reading("meter", true)
		config := Of(Objects{
			Unit: &v1alpha1.Unit{}, ControlModules: []*v1alpha1.ControlModule{tc.other, energy},
			IOModules: map[string]*v1alpha1.IOModule{"meter": {}},
		})
		assert.Equal(t, tc.monitorOnly, config.Modules[0].MonitorOnly, name)
		assert.Equal(t, tc.when, config.Tags[1].Alarm.When, name)
		assert.Equal(t, reading("meter", true), energy, "the cached object stays as it is")
	}
}

// Req: R-07
func TestIndexFindsTheDeviceOfEachTag(t *testing.T) {
	x := NewIndex()
	heat := &v1alpha1.ControlModule{}
	heat.Name = "heat"
	for _, name := range []string{"north", "south"} {
		module := &v1alpha1.IOModule{}
		module.Name = name
		module.Spec = v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolSimulation, Channels: []v1alpha1.Channel{{Name: "power"}}}
		x.Update(nil, module)
		ref := v1alpha1.IOModuleReference{Name: name}
		heat.Spec.Tags = append(heat.Spec.Tags, v1alpha1.Tag{Name: name, IOModuleRef: ref})
		heat.Spec.TagsFrom = append(heat.Spec.TagsFrom, v1alpha1.TagSource{IOModuleRef: ref, Channels: []string{"*"}, Prefix: name + "/"})
	}
	x.Update(nil, heat)
	for tag, want := range map[string]string{"heat/north": "north", "heat/south/power": "south", "heat/west": "", "cold/north": ""} {
		assert.Equal(t, want, x.ModuleOfTag(unitOf(heat), tag), tag)
	}
}
