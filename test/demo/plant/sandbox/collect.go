package sandbox

import (
	"fmt"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// collectPoints gives the modules their points. It returns tags and channels by name. A tag hides a channel with the same name.
func collectPoints(site *Site, modules map[string]*Module) (map[string]*point, error) {
	specs := map[string]*v1alpha1.IOModuleSpec{}
	channels := map[string]plantconfig.Channels{}
	named := map[string]*point{}
	for name, module := range modules {
		specs[name] = module.Spec
		channels[name] = plantconfig.ChannelsOf(module.Spec)
		for _, channel := range module.Spec.Channels {
			tag := plantconfig.Tag{TagKey: runtimeapi.TagKey{ControlModule: name, Name: channel.Name}, Channel: channel.Name}
			// A channel may be incomplete, because its tags can add settings such as the word order.
			if p, err := module.addPoint(channels[name], tag); err == nil {
				named[p.Channel.Name] = p
			}
		}
	}
	if err := checkReferences(site); err != nil {
		return nil, err
	}
	for _, unit := range site.Units {
		examples := valuesInLogic(unit)
		for tag := range plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: site.ControlModules}).AllTags(specs) {
			p, err := modules[tag.IOModule].addPoint(channels[tag.IOModule], tag)
			if err != nil {
				return nil, err
			}
			p.examples = append(p.examples, examples[tag.TagKey]...)
			named[p.Channel.Name] = p
		}
		if end := unit.Spec.CompleteWhen; end != nil && named[end.Tag] != nil {
			named[end.Tag].total = end.Counter == v1alpha1.CounterTotal
		}
	}
	for name, module := range modules {
		if err := module.addHeartbeat(channels[name]); err != nil {
			return nil, err
		}
	}
	return named, nil
}

// checkReferences finds missing objects. The validation only warns about them, because a cluster may have them already.
func checkReferences(site *Site) error {
	for _, unit := range site.Units {
		for _, use := range plantconfig.LogicOf(&unit.Spec).References() {
			if name := use.Tag.ControlModule; find(site.ControlModules, name) == nil {
				return fmt.Errorf("ControlModule %s of Unit %s is missing: correct %s, or add its file with -f", name, unit.Name, use.Path)
			}
		}
	}
	for _, controlModule := range site.ControlModules {
		if unit := controlModule.Spec.UnitRef.Name; find(site.Units, unit) == nil {
			return fmt.Errorf("ControlModule %s: Unit %s is missing: add its file with -f", controlModule.Name, unit)
		}
		for _, module := range plantconfig.ModulesOf(controlModule) {
			if find(site.IOModules, module) == nil {
				return fmt.Errorf("ControlModule %s: IOModule %s is missing: add its file with -f", controlModule.Name, module)
			}
		}
	}
	return nil
}

// valuesInLogic returns the values that conditions and steps name for each tag.
func valuesInLogic(unit *v1alpha1.Unit) map[runtimeapi.TagKey][]string {
	values := map[runtimeapi.TagKey][]string{}
	for _, use := range plantconfig.ReferencesOf(&unit.Spec) {
		if use.Condition != nil {
			values[use.Tag] = append(values[use.Tag], use.Condition.In...)
		}
		if use.Write != nil && use.Write.ValueParameter == "" {
			values[use.Tag] = append(values[use.Tag], use.Write.Value)
		}
	}
	return values
}

func (m *Module) addHeartbeat(channels plantconfig.Channels) (err error) {
	if declared := m.Spec.Heartbeat; declared != nil {
		m.heartbeat, err = m.addPoint(channels.ForHeartbeat(), plantconfig.Tag{
			TagKey:  runtimeapi.TagKey{ControlModule: m.name, Name: "spec.heartbeat"},
			Address: declared.Address, Channel: declared.Channel, DataType: declared.DataType,
		})
	}
	return err
}

func (m *Module) addPoint(channels plantconfig.Channels, tag plantconfig.Tag) (*point, error) {
	resolved, problem := channels.Resolve(&tag)
	if problem != nil {
		return nil, fmt.Errorf("%s: %w", resolved.Name, problem)
	}
	p := &point{Point: reading.PointOf(&resolved), module: m, resolved: resolved, safeValue: tag.SafeValue}
	if tag.SafeValue != nil {
		p.examples = append(p.examples, *tag.SafeValue)
	}
	if tag.Alarm != nil {
		p.examples = append(p.examples, tag.Alarm.In...)
	}
	m.points = append(m.points, p)
	return p, nil
}
