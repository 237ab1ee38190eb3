package console

import (
	"maps"
	"math"
	"slices"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// dependencies is an index of a site: the devices that each Unit needs, and the declarations of its tags. It depends only on specs, so
// snapshots share it until a spec changes.
type dependencies struct {
	// needs has the IOModules of each Unit, neededBy the Units of each IOModule. Both are sorted.
	needs, neededBy map[string][]string
	// parts has the ControlModules of each Unit, sorted by name.
	parts map[string][]*physical.ControlModule
	specs map[string]*physical.IOModuleSpec

	// mu guards the two caches, which are filled on first use. Their key is the name of a Unit.
	mu   sync.Mutex
	tags map[string]map[physical.TagReference]declaration
	// excerpts has the results of excerptOf.
	excerpts map[string][]physical.TagReference
}

// declaration is what the page needs to know of a tag besides its value.
type declaration struct {
	// Low and High are the range of the tag in its engineering units; nil is no limit.
	Low, High       *float64
	EngineeringUnit string
	// Alarm is nil if the tag has none.
	Alarm    *physical.TagAlarm
	IOModule string
	// Role is empty for a read-only tag. Pulse is true for a Command with a pulse.
	Role      physical.TagRole
	Pulse     bool
	SafeValue *string
	Type      physical.DataType
	Texts     map[string]string
	// Description is that of the tag, and ModuleDescription that of its ControlModule.
	Description, ModuleDescription string
	// Label names the tag among all tags of its Unit. It is empty without a description.
	Label string
}

func newDependencies(
	controlModules map[string]*physical.ControlModule, modules map[string]*physical.IOModule, profiles map[string]*physical.DeviceProfile,
) *dependencies {
	d := &dependencies{
		needs: map[string][]string{}, neededBy: map[string][]string{}, parts: map[string][]*physical.ControlModule{},
		specs: map[string]*physical.IOModuleSpec{}, tags: map[string]map[physical.TagReference]declaration{},
		excerpts: map[string][]physical.TagReference{},
	}
	for _, name := range slices.Sorted(maps.Keys(controlModules)) {
		unit := controlModules[name].Spec.UnitRef.Name
		d.parts[unit] = append(d.parts[unit], controlModules[name])
		d.needs[unit] = append(d.needs[unit], plantconfig.ModulesOf(controlModules[name])...)
	}
	for _, unit := range slices.Sorted(maps.Keys(d.needs)) {
		slices.Sort(d.needs[unit])
		d.needs[unit] = slices.Compact(d.needs[unit])
		for _, module := range d.needs[unit] {
			d.neededBy[module] = append(d.neededBy[module], unit)
		}
	}
	for name, module := range modules {
		d.specs[name] = &plantconfig.WithProfile(module, profiles[plantconfig.ProfileName(&module.Spec)]).Spec
	}
	return d
}

// declarations returns the tags of a Unit. The first call for a Unit fills both caches.
func (d *dependencies) declarations(unit string) map[physical.TagReference]declaration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if known, ok := d.tags[unit]; ok {
		return known
	}
	declared := d.resolveTags(unit)
	d.tags[unit] = declared
	d.excerpts[unit] = excerptOf(declared)
	return declared
}

// resolveTags combines each tag in the ControlModules of a Unit with its channel: the data point of the device that the tag refers to.
// It leaves out tags that cannot be resolved.
func (d *dependencies) resolveTags(unit string) map[physical.TagReference]declaration {
	// Many tags use the same IOModule, so index the channels of each IOModule only once.
	channels := map[string]plantconfig.Channels{}
	channelsOf := func(module string) plantconfig.Channels {
		if _, ok := channels[module]; !ok && d.specs[module] != nil {
			channels[module] = plantconfig.ChannelsOf(d.specs[module])
		}
		return channels[module]
	}
	config := plantconfig.Of(plantconfig.Objects{
		Unit: &physical.Unit{ObjectMeta: metav1.ObjectMeta{Name: unit}}, ControlModules: d.parts[unit],
	})
	declared := map[physical.TagReference]declaration{}
	parts := map[string]*physical.ControlModule{}
	descriptions := map[string]func(tag string) string{}
	for _, part := range d.parts[unit] {
		parts[part.Name] = part
		descriptions[part.Name] = plantconfig.Descriptions(part, func(module string) *physical.IOModuleSpec { return d.specs[module] })
	}
	for tag := range config.AllTags(d.specs) {
		resolved, problem := channelsOf(tag.IOModule).Resolve(&tag)
		if problem != nil {
			continue
		}
		one := declaration{
			Type: resolved.DataType, Texts: resolved.Texts, Alarm: tag.Alarm, IOModule: tag.IOModule,
			EngineeringUnit: resolved.EngineeringUnit,
			Role:            physical.RoleOf(tag.Role, tag.SafeValue), Pulse: tag.Pulse != nil, SafeValue: tag.SafeValue,

			Description: descriptions[tag.ControlModule](tag.Name), ModuleDescription: parts[tag.ControlModule].Spec.Description,
		}
		one.Low, one.High = rangeOf(resolved)
		declared[physical.TagReference{Tag: tag.Path()}] = one
	}
	setLabels(declared)
	return declared
}

// excerpt selects the count most important tags of a Unit, and adds those of spec.keyValues and of its conditions. count is at most
// maxTagRows. If the Unit has at most that many tags, the result is nil, which means all tags.
func (d *dependencies) excerpt(unit *physical.Unit, count int) []physical.TagReference {
	// This call also fills d.excerpts.
	if len(d.declarations(unit.Name)) <= count {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	keys := slices.Clone(d.excerpts[unit.Name][:count])
	add := func(name string) {
		if key := tagReference(name); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	for _, name := range unit.Spec.KeyValues {
		add(name)
	}
	// Take the conditions of all steps. Otherwise each step would need a new stream.
	for _, reference := range plantconfig.LogicOf(&unit.Spec).References() {
		if reference.Write == nil {
			add(reference.Tag.Path())
		}
	}
	return keys
}

// rangeOf returns the intersection of all declared ranges of a tag, in the units of the tag. For 0 to 100 and 20 to 150, that is 20 to
// 100. An end without a limit is nil.
func rangeOf(tag plantconfig.Resolved) (low, high *float64) {
	scaling := plantconfig.ScalingOf(tag.Scaling)
	from := math.Inf(-1)
	to := math.Inf(1)
	for _, limit := range tag.Limits {
		ends := limit.In(scaling)
		from = max(from, ends.Low)
		to = min(to, ends.High)
	}
	if !math.IsInf(from, 0) {
		low = &from
	}
	if !math.IsInf(to, 0) {
		high = &to
	}
	return low, high
}
