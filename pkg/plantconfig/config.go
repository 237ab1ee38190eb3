// Package plantconfig computes the effective configuration of a Unit from its objects (requirement S-08): where its runtime runs,
// its tags, what HOLD writes, and what supervises its devices. The server, the runtime and admission share this code, so that they agree.
package plantconfig

import (
	"maps"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Objects are the input of a configuration. Missing objects are absent.
type Objects struct {
	Unit           *v1alpha1.Unit
	ControlModules []*v1alpha1.ControlModule
	// IOModules have the settings of their profiles.
	IOModules map[string]*v1alpha1.IOModule
}

// Config is the effective configuration of a Unit.
type Config struct {
	// Unit has the runtime's nodes and the causes of a hold. It is nil without a Unit.
	Unit *v1alpha1.UnitSpec
	// Tags are in the order in which HOLD writes them: ControlModules by name, and their tags as declared.
	Tags []Tag
	// Sources are the entries of tagsFrom. Their tags are read-only and not in Tags.
	Sources []Source
	// Modules are the IOModules of the tags, sorted by name.
	Modules []Module
	Logic   Logic

	// monitorOnly has the names of the ControlModules that set spec.monitorOnly.
	monitorOnly []string
}

// Tag is a tag in the runtime's config file. Channels.Resolve adds the settings of its channel.
type Tag struct {
	runtimeapi.TagKey
	IOModule  string               `json:"ioModule"`
	Address   string               `json:"address,omitempty"`
	Channel   string               `json:"channel,omitempty"`
	DataType  v1alpha1.DataType    `json:"dataType,omitempty"`
	Count     *int32               `json:"count,omitempty"`
	WordOrder v1alpha1.WordOrder   `json:"wordOrder,omitempty"`
	Access    v1alpha1.Access      `json:"access,omitempty"`
	Period    *scalar.Duration     `json:"period,omitempty"`
	Scaling   *v1alpha1.Scaling    `json:"scaling,omitempty"`
	Unit      string               `json:"unit,omitempty"`
	SafeValue *string              `json:"safeValue,omitempty"`
	Range     *v1alpha1.ValueRange `json:"range,omitempty"`
	NoValue   []string             `json:"noValue,omitempty"`
	ScaleFrom string               `json:"scaleFrom,omitempty"`
	Texts     map[string]string    `json:"texts,omitempty"`
	Role      v1alpha1.TagRole     `json:"role,omitempty"`
	Alarm     *v1alpha1.TagAlarm   `json:"alarm,omitempty"`
	// Description is set by DescribeAlarms.
	Description string `json:"description,omitempty"`

	ValidRange    *v1alpha1.ValueRange      `json:"validRange,omitempty"`
	OnDifference  v1alpha1.DifferencePolicy `json:"onDifference,omitempty"`
	RefreshPeriod *scalar.Duration          `json:"refreshPeriod,omitempty"`
	Pulse         *scalar.Duration          `json:"pulse,omitempty"`

	// Only the server's checks need these two. A runtime treats a Trigger as a Command, so that is its Role.
	trigger   bool
	stoppedBy []string
}

// Module is an IOModule that the Unit uses.
type Module struct {
	*v1alpha1.IOModule
	// MonitorOnly is true if the Unit does not require it.
	MonitorOnly bool
}

// Of returns the effective configuration. It ignores ControlModules of other Units. Tags, sources and logic have canonical
// durations, because they go into the config file and into the digest of the hold plan.
func Of(objects Objects) Config {
	var c Config
	if objects.Unit != nil {
		c.Unit = &objects.Unit.Spec
		c.Logic = scalar.Canonical(LogicOf(c.Unit))
	}
	members := slices.DeleteFunc(slices.Clone(objects.ControlModules), func(controlModule *v1alpha1.ControlModule) bool {
		return objects.Unit == nil || controlModule.Spec.UnitRef.Name != objects.Unit.Name
	})
	// required has an entry for each IOModule that the Unit uses.
	required := map[string]bool{}
	for _, controlModule := range members {
		requires := !IsMonitorOnly(objects.Unit, controlModule)
		for _, name := range ModulesOf(controlModule) {
			required[name] = required[name] || requires
		}
		if controlModule.Spec.MonitorOnly {
			c.monitorOnly = append(c.monitorOnly, controlModule.Name)
		}
		c.Tags = append(c.Tags, scalar.Canonical(tagsOf(controlModule))...)
		c.Sources = append(c.Sources, scalar.Canonical(SourcesOf(controlModule))...)
	}
	slices.SortStableFunc(c.Tags, func(a, b Tag) int { return strings.Compare(a.ControlModule, b.ControlModule) })
	slices.SortStableFunc(c.Sources, func(a, b Source) int { return strings.Compare(a.ControlModule, b.ControlModule) })
	for _, name := range slices.Sorted(maps.Keys(required)) {
		module := objects.IOModules[name]
		if module == nil {
			continue
		}
		c.Modules = append(c.Modules, Module{IOModule: module, MonitorOnly: !required[name]})
	}
	if AllMonitorOnly(objects.Unit, members) {
		// No user starts this Unit, so "when: Running" would switch an alarm off permanently.
		alarmAlways(c.Tags)
	}
	return c
}

// alarmAlways lets the alarms of the tags apply in every state.
func alarmAlways(tags []Tag) {
	for i := range tags {
		if tag := &tags[i]; tag.Alarm != nil && tag.Alarm.When == v1alpha1.AlarmWhileRunning {
			tag.Alarm = tag.Alarm.DeepCopy()
			tag.Alarm.When = v1alpha1.AlarmAlways
		}
	}
}

// ModulesOf returns the names of the IOModules that a ControlModule uses, sorted.
func ModulesOf(controlModule *v1alpha1.ControlModule) []string {
	names := map[string]bool{}
	for i := range controlModule.Spec.Tags {
		names[controlModule.Spec.Tags[i].IOModuleRef.Name] = true
	}
	for i := range controlModule.Spec.TagsFrom {
		names[controlModule.Spec.TagsFrom[i].IOModuleRef.Name] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// tagsOf returns the tags of a ControlModule in their order.
func tagsOf(controlModule *v1alpha1.ControlModule) []Tag {
	tags := make([]Tag, len(controlModule.Spec.Tags))
	for i := range tags {
		tags[i] = tagOf(controlModule.Name, &controlModule.Spec.Tags[i])
	}
	return tags
}

func tagOf(controlModule string, tag *v1alpha1.Tag) Tag {
	role := tag.Role
	if role == v1alpha1.TagRoleTrigger {
		role = v1alpha1.TagRoleCommand
	}
	return Tag{
		TagKey:        runtimeapi.TagKey{ControlModule: controlModule, Name: tag.Name},
		IOModule:      tag.IOModuleRef.Name,
		Address:       tag.Address,
		Channel:       tag.Channel,
		DataType:      tag.DataType,
		Count:         tag.Count,
		WordOrder:     tag.WordOrder,
		Access:        tag.Access,
		Period:        tag.Period,
		Scaling:       tag.Scaling,
		Unit:          tag.EngineeringUnit,
		SafeValue:     tag.SafeValue,
		Range:         tag.Range,
		NoValue:       tag.NoValue,
		ValidRange:    tag.ValidRange,
		ScaleFrom:     tag.ScaleFrom,
		Texts:         tag.Texts,
		Role:          role,
		Alarm:         tag.Alarm,
		OnDifference:  tag.OnDifference,
		RefreshPeriod: tag.RefreshPeriod,
		Pulse:         tag.Pulse,
		trigger:       tag.Role == v1alpha1.TagRoleTrigger,
		stoppedBy:     tag.StoppedBy,
	}
}

func nameOf(tag *Tag) string { return tag.ControlModule + "/" + tag.Name }

// reads reports whether the runtime reads the tag.
func (t *Tag) reads() bool { return t.Access != v1alpha1.AccessWrite }

// writes reports whether the runtime may write the tag, for a user or at HOLD.
func (t *Tag) writes() bool { return t.Access.Writable() || t.SafeValue != nil }

func (t *Tag) role() v1alpha1.TagRole { return v1alpha1.RoleOf(t.Role, t.SafeValue) }

// ControllerOf returns the name of an IOModule's Controller, or "".
func ControllerOf(module *v1alpha1.IOModule) string {
	if module.Spec.ControllerRef == nil {
		return ""
	}
	return module.Spec.ControllerRef.Name
}

// Writes reports whether a ControlModule has a tag that the runtime may write.
func Writes(controlModule *v1alpha1.ControlModule) bool {
	return slices.ContainsFunc(controlModule.Spec.Tags, func(tag v1alpha1.Tag) bool { return writes(&tag) })
}

func writes(tag *v1alpha1.Tag) bool {
	t := Tag{Access: tag.Access, SafeValue: tag.SafeValue}
	return t.writes()
}
