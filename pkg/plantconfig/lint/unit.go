package lint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/typo"
	"github.com/fieldplane/fieldplane/pkg/util/wildcard"
)

// unit checks the tags that the spec of a Unit refers to, the number of its tags, and whether its conditions make sense together.
func (c *check) unit(unit *v1alpha1.Unit) {
	members := c.membersOf(unit.Name)
	references := plantconfig.ReferencesOf(&unit.Spec)
	named := sets.New[string]()
	allAreMembers := true
	for _, r := range references {
		name := r.Tag.ControlModule
		if named.Has(name) {
			continue
		}
		named.Insert(name)
		m := resolve[*v1alpha1.ControlModule](c, r.Path, name, false)
		isMember := m != nil && m.Spec.UnitRef.Name == unit.Name
		allAreMembers = allAreMembers && isMember
		if m != nil && m.Spec.UnitRef.Name != unit.Name {
			c.fail(field.Invalid(r.Path, name, "belongs to Unit "+m.Spec.UnitRef.Name+": correct the name, or its spec.unitRef"))
		}
	}
	// To save time, skip the ControlModules that write nothing and that the spec does not name. In a large Unit, most are such.
	config := plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: slices.DeleteFunc(slices.Clone(members),
		func(m *v1alpha1.ControlModule) bool { return !named.Has(m.Name) && !plantconfig.Writes(m) })})
	// Drop the errors about missing objects, because resolve reports those.
	isNotFound := func(err *field.Error) bool { return err.Type == field.ErrorTypeNotFound }
	c.fail(slices.DeleteFunc(config.CheckReferences(references, c.specOf), isNotFound)...)
	if count := c.Index.TagCount(cache.MetaObjectToName(unit).AsNamespacedName()); count > plantconfig.MaxUnitTags {
		c.fail(field.Forbidden(field.NewPath("spec"),
			fmt.Sprintf("has %d tags, but a Unit has at most %d: move ControlModules to another Unit", count, plantconfig.MaxUnitTags)))
	}

	channelsOf := c.specOf.Channels()
	tags := config.FindTags(references, channelsOf)
	for _, r := range references {
		if tag := tags[r.Tag]; tag != nil {
			c.reference(r, config, tags, channelsOf)
		}
	}
	c.warnIfStartIsIneffective(references, tags)
	c.faultTimes(unit, tags)
	// With(nil) replaces each parameter by its default, so that all limits are numbers that can be compared.
	c.contradictions(config.Logic.With(nil))
	// Skip the patterns while a ControlModule is missing, because they might match its tags.
	if allAreMembers {
		c.tagPatterns(unit, members)
	}
}

// maxBlindTime is the longest fault time that causes no warning. The fault time is how long a device may be silent before it counts as
// faulty. In that time an interlock or counter is blind: it has no current values.
const maxBlindTime = 30 * time.Second

// faultTimes warns once about each device whose fault time lets the Unit run for long without current values.
func (c *check) faultTimes(unit *v1alpha1.Unit, tags map[runtimeapi.TagKey]*plantconfig.Tag) {
	// Build a Logic with only the interlocks and the counter that ends a run, to list the tags that these read.
	guards := plantconfig.Logic{Interlocks: unit.Spec.Interlocks}
	if end := unit.Spec.CompleteWhen; end != nil && end.Counter != "" {
		guards.CompleteWhen = end
	}
	checked := sets.New[string]()
	for _, r := range guards.References() {
		tag := tags[r.Tag]
		compared := tag != nil && r.Condition != nil
		if !compared || checked.Has(tag.IOModule) {
			continue
		}
		checked.Insert(tag.IOModule)
		if spec := c.specOf(tag.IOModule); spec != nil && plantconfig.FaultTime(spec) > maxBlindTime {
			c.warn(r.Path, tag.Path(), "can be blind for %s while the Unit runs: set spec.faultTime of IOModule %s to at most %s",
				plantconfig.FaultTime(spec), tag.IOModule, maxBlindTime)
		}
	}
}

// warnIfStartIsIneffective warns if the start sequence writes only hold values, apart from Setpoints. Either the step or the holdValue is
// then probably inverted, and an inverted holdValue would switch the equipment on at a hold.
func (c *check) warnIfStartIsIneffective(references []plantconfig.Reference, tags map[runtimeapi.TagKey]*plantconfig.Tag) {
	var ineffective *plantconfig.Reference
	for _, r := range references {
		switch tag := tags[r.Tag]; {
		case r.Sequence != v1alpha1.SequenceStart || r.Write == nil: // Not a write of the start sequence.
		case tag == nil:
			return // The effect of this write is unknown.
		case tag.Role == v1alpha1.TagRoleSetpoint: // A Setpoint switches nothing on.
		case tag.HoldValue != nil && plantconfig.SameValue(r.Write.Value, *tag.HoldValue):
			ineffective = &r
		default:
			return // This write starts something.
		}
	}
	if ineffective != nil {
		c.warn(ineffective.Parent.Child("value"), ineffective.Write.Value,
			"is the holdValue of the tag, so start switches nothing on: correct one")
	}
}

// tagPatterns warns about patterns that match no tag.
func (c *check) tagPatterns(unit *v1alpha1.Unit, members []*v1alpha1.ControlModule) {
	type pattern struct {
		path *field.Path
		text string
	}
	var unmatched []pattern
	for i, text := range ptr.Deref(unit.Spec.Metrics, v1alpha1.UnitMetrics{}).Tags {
		unmatched = append(unmatched, pattern{field.NewPath("spec", "metrics", "tags").Index(i), text})
	}
	publish := ptr.Deref(unit.Spec.Publish, v1alpha1.UnitPublish{})
	for i, text := range publish.Tags {
		unmatched = append(unmatched, pattern{field.NewPath("spec", "publish", "tags").Index(i), text})
	}
	for i, entry := range publish.Deadbands {
		unmatched = append(unmatched, pattern{field.NewPath("spec", "publish", "deadbands").Index(i).Child("tags"), entry.Tags})
	}
	// names are the candidates for a hint about a typo.
	var names []string
	for _, m := range members {
		names = append(names, m.Name+"/*")
		// Listing all tags is expensive, so skip a ControlModule whose name rules out every remaining pattern.
		canMatch := func(p pattern) bool {
			// For the ControlModule pump1, both "pu*" and "pump1/sp*" can match, but "valve/*" cannot.
			prefix, _, _ := strings.Cut(p.text, "*")
			return strings.HasPrefix(m.Name, prefix) || strings.HasPrefix(prefix, m.Name+"/")
		}
		if !slices.ContainsFunc(unmatched, canMatch) {
			continue
		}
		specs := map[string]*v1alpha1.IOModuleSpec{}
		for _, source := range m.Spec.TagsFrom {
			name := source.IOModuleRef.Name
			if specs[name] = c.specOf(name); specs[name] == nil || specs[name].ProfileRef != nil {
				return // The IOModule or its profile is missing, so any pattern might still match one of its tags.
			}
		}
		for tag := range plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: []*v1alpha1.ControlModule{m}}).AllTags(specs) {
			if len(unmatched) == 0 || c.timeIsUp() {
				return
			}
			name := tag.Path()
			names = append(names, name)
			unmatched = slices.DeleteFunc(unmatched, func(p pattern) bool { return wildcard.Patterns{p.text}.Match(name) })
		}
	}
	for _, p := range unmatched {
		c.warn(p.path, p.text, "matches no tag of the Unit%s", cmp.Or(typo.Hint(p.text, names), ": correct it, or add its ControlModule"))
	}
}
