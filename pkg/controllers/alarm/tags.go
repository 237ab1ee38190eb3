package alarm

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

const (
	// comparingFor is the time in which a new runtime finds the alarms of the previous one again.
	comparingFor = 30 * time.Second
	// maxTagPath is more than the length of any CONTROLMODULE/TAG.
	maxTagPath = 512
)

// ofTags observes the alarms that the active runtime of a Unit reports. It returns nil while no runtime knows them.
func ofTags(unit *v1alpha1.Unit, contacts []runtimelink.Contact, now time.Time) *observation {
	active := slices.IndexFunc(contacts, func(c runtimelink.Contact) bool { return knowsAlarms(&c, unit) })
	if active < 0 {
		return nil
	}
	reported := &contacts[active].Reported
	o := newUnitObservation(unit, now)
	o.incomplete = reported.AlarmCount > len(reported.Alarms)
	o.runtimeStart = startOf(&contacts[active])
	for _, a := range reported.Alarms {
		source := o.source(a.Reason)
		source.Tag = a.Path()
		f := finding{
			priority: v1alpha1.AlarmPriority(a.Priority), message: a.Summary, response: a.Instruction, since: a.Since, identifies: true,
		}
		if f.priority != v1alpha1.AlarmHigh && f.priority != v1alpha1.AlarmMedium {
			f.priority = v1alpha1.AlarmLow
		}
		known := true
		switch a.Reason {
		case v1alpha1.ReasonOutsideLimits:
			source.Limit = a.Limit
			f.causes, known = outerLimit(source)
		case v1alpha1.ReasonBadMeasurement:
			f.tag = source.Tag
		case v1alpha1.ReasonNotSafe, v1alpha1.ReasonHoldValueMissing:
			f.causes = []v1alpha1.AlarmSpec{o.source(v1alpha1.ReasonNotSafe)}
		case v1alpha1.ReasonValueLost:
		default:
			known = false
		}
		if known && len(source.Tag) <= maxTagPath {
			o.raise(source, f)
		}
	}
	return o
}

// knowsAlarms reports whether a runtime is the active one, and knows the alarms of the previous one.
func knowsAlarms(c *runtimelink.Contact, unit *v1alpha1.Unit) bool {
	desired := c.Reported.Desired
	active := c.UID == unit.Status.RuntimePodUID && desired != nil && desired.ActiveRuntime == string(c.UID)
	return active && c.InContact && !c.Gone && c.Reported.AlarmsKnown && c.Reported.Runtime.UID == string(unit.UID)
}

// startOf returns when the program of a runtime started, by its clock.
func startOf(c *runtimelink.Contact) time.Time {
	return c.Reported.Runtime.Time.Add(-c.Reported.Runtime.Uptime)
}

// outerLimit returns the source of the second limit on the side of a first one. valid is false if the source names no limit of the API.
func outerLimit(source v1alpha1.AlarmSpec) (outer []v1alpha1.AlarmSpec, valid bool) {
	switch source.Limit {
	case v1alpha1.LimitHigh:
		source.Limit = v1alpha1.LimitHighHigh
	case v1alpha1.LimitLow:
		source.Limit = v1alpha1.LimitLowLow
	case v1alpha1.LimitHighHigh, v1alpha1.LimitLowLow, "":
		return nil, true
	default:
		return nil, false
	}
	return []v1alpha1.AlarmSpec{source}, true
}

// Stored returns a function that returns the active alarms of a Unit's tags. A new runtime continues them. known is false until the cache
// has all Alarms.
func Stored(alarms caches.Alarms) func(unit types.NamespacedName) (active []runtimeapi.Alarm, known bool) {
	alarmsOf := indexBySubject(alarms)
	return func(unit types.NamespacedName) ([]runtimeapi.Alarm, bool) {
		known := alarms.HasSynced()
		var active []runtimeapi.Alarm
		for _, alarm := range alarmsOf(tagsKey(unit)) {
			if status := &alarm.Status; alarm.Active() {
				active = append(active, runtimeapi.Alarm{
					TagKey: runtimeapi.ParseTagKey(alarm.Spec.Tag), Reason: alarm.Spec.Reason, Limit: alarm.Spec.Limit,
					Summary: status.Summary, Priority: string(status.Priority), Instruction: status.Instruction,
					Since: timeOf(status.RaisedAt).UTC(),
				})
			}
		}
		return active, known
	}
}

// tagFinder finds the tags of one Unit. It resolves each ControlModule once.
type tagFinder struct {
	unit     types.NamespacedName
	options  *Options
	resolved map[string]resolvedTags
}

// resolvedTags are the tags of a ControlModule, by their names.
type resolvedTags struct {
	modules  map[string]string
	describe func(tag string) string
}

func (c *Controller) newTagFinder(unit types.NamespacedName) *tagFinder {
	return &tagFinder{unit: unit, options: &c.Options, resolved: map[string]resolvedTags{}}
}

// module returns the IOModule of CONTROLMODULE/TAG, or "" if the Unit has no such tag.
func (f *tagFinder) module(path string) string {
	key := runtimeapi.ParseTagKey(path)
	return f.resolve(key.ControlModule).modules[key.Name]
}

// description returns the description of CONTROLMODULE/TAG, or "".
func (f *tagFinder) description(path string) string {
	if f.module(path) == "" {
		return ""
	}
	key := runtimeapi.ParseTagKey(path)
	return f.resolve(key.ControlModule).describe(key.Name)
}

func (f *tagFinder) resolve(name string) resolvedTags {
	tags, known := f.resolved[name]
	controlModule := f.options.ControlModules.Get(f.unit.Namespace, name)
	if known || controlModule == nil {
		return tags
	}
	moduleOf := func(name string) *v1alpha1.IOModule { return f.options.Modules.Get(f.unit.Namespace, name) }
	specOf := effective.NewSpecLookup(moduleOf, f.options.Profiles.Get)
	specs := map[string]*v1alpha1.IOModuleSpec{}
	for _, module := range effective.Requires(controlModule) {
		specs[module] = specOf(module)
	}
	unit := &v1alpha1.Unit{}
	unit.Name = f.unit.Name
	tags = resolvedTags{modules: map[string]string{}, describe: effective.Descriptions(controlModule, specOf)}
	for tag := range effective.Of(effective.Objects{Unit: unit, ControlModules: []*v1alpha1.ControlModule{controlModule}}).AllTags(specs) {
		tags.modules[tag.Name] = tag.IOModule
	}
	f.resolved[name] = tags
	return tags
}

// notOnline returns the source for a device.
func notOnline(module string) v1alpha1.AlarmSpec {
	return v1alpha1.AlarmSpec{Kind: isa18.KindIOModule, Name: module, Reason: isa18.ReasonNotOnline}
}
