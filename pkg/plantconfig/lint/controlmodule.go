package lint

import (
	"cmp"
	"maps"
	"math"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/typo"
	"github.com/fieldplane/fieldplane/pkg/util/wildcard"
)

func tagPath(i int) *field.Path { return field.NewPath("spec", "tags").Index(i) }

// controlModule checks the references, the tags and the outputs of a ControlModule.
func (c *check) controlModule(m *v1alpha1.ControlModule) {
	// Tolerate a missing Unit at a creation, because ControlModules are applied before their Unit. Until the Unit exists, also tolerate
	// missing IOModules, which kustomize applies later. The creation of the Unit checks its ControlModules again.
	unit := resolve[*v1alpha1.Unit](c, field.NewPath("spec", "unitRef", "name"), m.Spec.UnitRef.Name, c.editIsCreate)
	modulesMayFollow := c.editIsCreate && unit == nil

	// byModule has the indexes in spec.tags of the tags of each IOModule.
	byModule := map[string][]int{}
	for i := range m.Spec.Tags {
		name := m.Spec.Tags[i].IOModuleRef.Name
		byModule[name] = append(byModule[name], i)
	}
	for _, name := range slices.Sorted(maps.Keys(byModule)) {
		if c.timeIsUp() {
			return
		}
		path := tagPath(byModule[name][0]).Child("ioModuleRef", "name")
		module := resolve[*v1alpha1.IOModule](c, path, name, modulesMayFollow)
		if c.canCheck(name) {
			c.tags(m, byModule[name], &v1alpha1.IOModule{ObjectMeta: module.ObjectMeta, Spec: *c.specOf(name), Status: module.Status})
		} else if c.onlyModules == nil {
			// Without the filter onlyModules, canCheck fails only for a missing IOModule or profile. Run the checks that need neither.
			channels := c.specOf.Channels()(name)
			for _, i := range byModule[name] {
				c.fail(channels.CheckAdmitted(&m.Spec.Tags[i], tagPath(i))...)
			}
		}
	}
	for i, source := range m.Spec.TagsFrom {
		path := field.NewPath("spec", "tagsFrom").Index(i)
		resolve[*v1alpha1.IOModule](c, path.Child("ioModuleRef", "name"), source.IOModuleRef.Name, modulesMayFollow)
		if c.canCheck(source.IOModuleRef.Name) {
			c.channelPatterns(path.Child("channels"), source)
		}
	}
	_, errs := plantconfig.CheckSources(m, c.specOf.Channels())
	c.fail(errs...)
	c.fail(UncheckedAlarms(m, c.specOf.Channels())...)
	c.outputs(m)
}

// canCheck reports whether an IOModule and its profile exist, and whether the IOModule passes the filter c.onlyModules. That filter has the
// IOModules that an edit concerns, or is nil for all.
func (c *check) canCheck(module string) bool {
	if c.onlyModules != nil && !c.onlyModules.Has(module) {
		return false
	}
	spec := c.specOf(module)
	// Merging a profile clears ProfileRef, so a remaining ProfileRef means that the profile is missing.
	return spec != nil && spec.ProfileRef == nil
}

// tags checks the tags of m that have the given indexes. They all use module, which is already merged with its profile.
func (c *check) tags(m *v1alpha1.ControlModule, indexes []int, module *v1alpha1.IOModule) {
	channels := plantconfig.ChannelsOf(&module.Spec)
	var (
		// addressed has the tags that give an address instead of a channel name, and paths has their field paths in the same order.
		addressed []v1alpha1.Channel
		paths     []*field.Path
	)
	// c.supervision warns about a device's heartbeat and watchdogs, and normally runs in the check of the IOModule. A user who edits this
	// ControlModule must see these warnings too, so report them once, at the first Command or watchdog.
	mustCheckSupervision := c.edited == metav1.Object(m)
	firstReaders := map[readValue]string{}
	for _, i := range indexes {
		tag := &m.Spec.Tags[i]
		path := tagPath(i)
		needsSupervision := tag.Role == v1alpha1.TagRoleCommand || tag.Role == v1alpha1.TagRoleWatchdog
		if mustCheckSupervision && needsSupervision {
			mustCheckSupervision = false
			c.supervision(path.Child("role"), module, m)
		}
		if errs := channels.Check(tag, path); len(errs) > 0 {
			c.fail(errs...)
			continue
		}
		r, _ := channels.ResolveDeclared(m.Name, tag)
		c.rangeAndAlarm(path, tag, channels, &r)
		c.unreachableBounds(path.Child("validRange"), channels, &r)
		if tag.Address != "" {
			addressed = append(addressed, r.Channel)
			paths = append(paths, path)
		}
		c.warnIfReadTwice(path, tag, &r, firstReaders)
	}
	c.addresses(&module.Spec, addressed, func(i int) *field.Path { return paths[i] })
}

// readValue identifies the value that a tag reads from its device.
type readValue struct {
	address   string
	dataType  v1alpha1.DataType
	wordOrder v1alpha1.WordOrder
	scaling   driver.Scaling
	valid     driver.Range
}

// warnIfReadTwice warns if an earlier read-only tag reads the same value. Otherwise it adds the name of the tag to firstReaders.
func (c *check) warnIfReadTwice(path *field.Path, tag *v1alpha1.Tag, r *plantconfig.Resolved, firstReaders map[readValue]string) {
	// A second tag may exist for its alarm, because a tag can have only one alarm.
	if r.Access != v1alpha1.AccessRead || tag.Alarm != nil {
		return
	}
	value := readValue{r.Address, r.DataType, r.WordOrder, plantconfig.ScalingOf(r.Scaling), r.ValidReadings()}
	if first := firstReaders[value]; first != "" {
		c.warn(path, cmp.Or(tag.Address, tag.Channel),
			"is also the value of tag %s: correct the address or channel, or use that tag", first)
		return
	}
	firstReaders[value] = tag.Name
}

// rangeAndAlarm compares the range of a tag with its data type, and its alarm with both.
func (c *check) rangeAndAlarm(path *field.Path, tag *v1alpha1.Tag, channels plantconfig.Channels, r *plantconfig.Resolved) {
	// tolerance is relative to the number: with 0.01, the number may be 1% outside the values.
	warnIfOutside := func(values driver.Range, tolerance float64, fix string, number *float64, parent, member string) {
		if number == nil {
			return
		}
		// The distance is negative for a number inside the values.
		distanceOutside := max(values.Low-*number, *number-values.High)
		if distanceOutside > tolerance*math.Abs(*number) {
			c.warn(path.Child(parent, member), *number, "is outside the values of the tag, %s: correct it, or %s", values, fix)
		}
	}
	if low, high, known := channels.ReadableRange(r); known && tag.Range != nil {
		// Tolerate 1%, because an analog converter often ends just below a round number, such as 9.9997 V for a range of 10 V.
		const rounding = 0.01
		warnIfOutside(driver.Range{Low: low, High: high}, rounding, "the dataType or scaling", tag.Range.Low, "range", "low")
		warnIfOutside(driver.Range{Low: low, High: high}, rounding, "the dataType or scaling", tag.Range.High, "range", "high")
	}
	alarm := tag.Alarm
	if alarm == nil {
		return
	}
	const noTolerance = 0
	values := valuesOf(channels, r)
	warnIfOutside(values, noTolerance, fixOfTag, alarm.LowLow, "alarm", "lowLow")
	warnIfOutside(values, noTolerance, fixOfTag, alarm.Low, "alarm", "low")
	warnIfOutside(values, noTolerance, fixOfTag, alarm.High, "alarm", "high")
	warnIfOutside(values, noTolerance, fixOfTag, alarm.HighHigh, "alarm", "highHigh")
	c.warnAboutListedValues(path.Child("alarm", "in"), alarm.In, r, values)
}

// channelPatterns warns about each pattern of a tagsFrom entry that matches no channel. It skips an entry with only one pattern, because
// CheckSources already reports that as an error.
func (c *check) channelPatterns(path *field.Path, source v1alpha1.TagSource) {
	declared := c.specOf(source.IOModuleRef.Name).Channels
	if len(source.Channels) < 2 || c.timeIsUp() {
		return
	}
	names := make([]string, len(declared))
	for i := range declared {
		names[i] = declared[i].Name
	}
	for i, pattern := range source.Channels {
		if !slices.ContainsFunc(names, wildcard.Patterns{pattern}.Match) {
			c.warn(path.Index(i), pattern, "matches no channel of IOModule %s%s", source.IOModuleRef.Name, typo.Hint(pattern, names))
		}
	}
}

// outputs reports the tags of a ControlModule that write the same output as another tag.
func (c *check) outputs(m *v1alpha1.ControlModule) {
	// Without an edit, a whole set of manifests is checked, and each ControlModule needs its own conflicts.
	if c.edited == nil {
		c.conflicts = new(c.Index.Conflicts(m))
	} else if c.conflicts == nil {
		// The conflicts of an edit cover all affected ControlModules, so compute them once.
		c.conflicts = new(c.Index.Conflicts(c.edited))
	}
	for _, conflict := range *c.conflicts {
		// Find the side of the conflict that is in this ControlModule. If both are, report the newer tag.
		own := conflict.Newer
		if own.ControlModule != m.Name {
			own = conflict.Older
		}
		if own.ControlModule != m.Name {
			continue
		}
		if i := slices.IndexFunc(m.Spec.Tags, func(tag v1alpha1.Tag) bool { return tag.Name == own.Name }); i >= 0 {
			const fix = ". Correct the address, or keep only the tag that stops the equipment"
			c.fail(field.Invalid(tagPath(i), field.OmitValueType{}, conflict.String()+fix))
		}
	}
}
