package snapshot

import (
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// Dependencies is an index of a site: the devices that each Unit needs, and the declarations of its tags. It depends only on specs, so
// snapshots share it until a spec changes.
type Dependencies struct {
	// Needs has the IOModules of each Unit, NeededBy the Units of each IOModule. Both are sorted.
	Needs, NeededBy map[string][]string
	// Parts has the ControlModules of each Unit, sorted by name.
	Parts map[string][]*physical.ControlModule
	specs map[string]*physical.IOModuleSpec

	// mu guards the two caches, which are filled on first use. Their key is the name of a Unit.
	mu   sync.Mutex
	tags map[string]map[physical.TagReference]Declaration
	// excerpts has the results of excerptOf.
	excerpts map[string][]physical.TagReference
}

// Declaration is what the page needs to know of a tag besides its value.
type Declaration struct {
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
	// compared is true for an Output, unless it accepts any value from its device.
	compared bool
	scaling  driver.Scaling
}

// Differs reports whether the tag is an Output that should have its safe value, and has another one.
func (d Declaration) Differs(value string) bool {
	if !d.compared || SameText(value, *d.SafeValue) {
		return false
	}
	// Compare the raw values, because the device rounds the safe value to its type. It may store any real number with 32 bits.
	dataType := driver.DataType(d.Type)
	if dataType == "" || dataType == driver.Float64 {
		dataType = driver.Float32
	}
	shown, err := d.scaling.Raw(value, dataType)
	safe, _ := d.scaling.Raw(*d.SafeValue, dataType)
	return err != nil || shown != safe
}

// SameText reports whether two texts mean the same value. A device may pad a string.
func SameText(a, b string) bool {
	return plantconfig.SameValue(strings.TrimRight(a, " \x00"), strings.TrimRight(b, " \x00"))
}

func newDependencies(
	controlModules map[string]*physical.ControlModule, modules map[string]*physical.IOModule, profiles map[string]*physical.DeviceProfile,
) *Dependencies {
	d := &Dependencies{
		Needs: map[string][]string{}, NeededBy: map[string][]string{}, Parts: map[string][]*physical.ControlModule{},
		specs: map[string]*physical.IOModuleSpec{}, tags: map[string]map[physical.TagReference]Declaration{},
		excerpts: map[string][]physical.TagReference{},
	}
	for _, name := range slices.Sorted(maps.Keys(controlModules)) {
		unit := controlModules[name].Spec.UnitRef.Name
		d.Parts[unit] = append(d.Parts[unit], controlModules[name])
		d.Needs[unit] = append(d.Needs[unit], plantconfig.ModulesOf(controlModules[name])...)
	}
	for _, unit := range slices.Sorted(maps.Keys(d.Needs)) {
		slices.Sort(d.Needs[unit])
		d.Needs[unit] = slices.Compact(d.Needs[unit])
		for _, module := range d.Needs[unit] {
			d.NeededBy[module] = append(d.NeededBy[module], unit)
		}
	}
	for name, module := range modules {
		d.specs[name] = &plantconfig.WithProfile(module, profiles[plantconfig.ProfileName(&module.Spec)]).Spec
	}
	return d
}

// Declarations returns the tags of a Unit. The first call for a Unit fills both caches.
func (d *Dependencies) Declarations(unit string) map[physical.TagReference]Declaration {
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
func (d *Dependencies) resolveTags(unit string) map[physical.TagReference]Declaration {
	// Many tags use the same IOModule, so index the channels of each IOModule only once.
	channels := map[string]plantconfig.Channels{}
	channelsOf := func(module string) plantconfig.Channels {
		if _, ok := channels[module]; !ok && d.specs[module] != nil {
			channels[module] = plantconfig.ChannelsOf(d.specs[module])
		}
		return channels[module]
	}
	config := plantconfig.Of(plantconfig.Objects{
		Unit: &physical.Unit{ObjectMeta: metav1.ObjectMeta{Name: unit}}, ControlModules: d.Parts[unit],
	})
	declared := map[physical.TagReference]Declaration{}
	parts := map[string]*physical.ControlModule{}
	descriptions := map[string]func(tag string) string{}
	for _, part := range d.Parts[unit] {
		parts[part.Name] = part
		descriptions[part.Name] = plantconfig.Descriptions(part, func(module string) *physical.IOModuleSpec { return d.specs[module] })
	}
	for tag := range config.AllTags(d.specs) {
		resolved, problem := channelsOf(tag.IOModule).Resolve(&tag)
		if problem != nil {
			continue
		}
		one := Declaration{
			Type: resolved.DataType, Texts: resolved.Texts, Alarm: tag.Alarm, IOModule: tag.IOModule,
			EngineeringUnit: resolved.EngineeringUnit,
			Role:            physical.RoleOf(tag.Role, tag.SafeValue), Pulse: tag.Pulse != nil, SafeValue: tag.SafeValue,

			Description: descriptions[tag.ControlModule](tag.Name), ModuleDescription: parts[tag.ControlModule].Spec.Description,
		}
		one.compared = tag.SafeValue != nil && tag.OnDifference != physical.DifferenceAccept
		one.scaling = plantconfig.ScalingOf(resolved.Scaling)
		one.Low, one.High = rangeOf(resolved)
		declared[physical.TagReference{Tag: tag.Path()}] = one
	}
	setLabels(declared)
	return declared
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

// setLabels uses the description of each tag as its label. If several tags have the same description, the name is added: "Level
// (tank1/level)". Do not use labels inside sentences, because a description can be any text.
func setLabels(declared map[physical.TagReference]Declaration) {
	uses := map[string]int{}
	for _, tag := range declared {
		uses[tag.Description]++
	}
	for key, tag := range declared {
		if tag.Description == "" {
			continue
		}
		tag.Label = tag.Description
		if uses[tag.Description] > 1 {
			tag.Label += " (" + key.Tag + ")"
		}
		declared[key] = tag
	}
}
