package lint

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// unit checks the tags that the spec of a Unit refers to, the number of its tags, and whether its conditions make sense together.
func (c *check) unit(unit *v1alpha1.Unit) {
	members := c.membersOf(unit.Name)
	references := plantconfig.ReferencesOf(&unit.Spec)
	named, allAreMembers := c.checkMembership(unit, references)
	// To save time, skip the ControlModules that write nothing and that the spec does not name. No check below needs their tags.
	config := plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: slices.DeleteFunc(slices.Clone(members),
		func(m *v1alpha1.ControlModule) bool { return !named.Has(m.Name) && !plantconfig.Writes(m) })})
	// Drop the errors about missing objects, because checkMembership and the checks of the ControlModules report those.
	isNotFound := func(err *field.Error) bool { return err.Type == field.ErrorTypeNotFound }
	c.fail(slices.DeleteFunc(config.CheckReferences(references, c.specOf), isNotFound)...)
	if count := c.Index.TagCount(cache.MetaObjectToName(unit).AsNamespacedName()); count > plantconfig.MaxUnitTags {
		c.fail(field.Forbidden(field.NewPath("spec"),
			fmt.Sprintf("has %d tags, but a Unit has at most %d: move ControlModules to another Unit", count, plantconfig.MaxUnitTags)))
	}

	c.fail(Unsafe(config, c.specOf)...)

	channelsOf := c.specOf.Channels()
	tags := config.FindTags(references, channelsOf)
	for _, r := range references {
		if tag := tags[r.Tag]; tag != nil {
			c.reference(r, config, tags, channelsOf)
		}
	}
	c.warnIfStartIsIneffective(references, tags)
	c.faultTimes(unit, tags)
	c.boundsOfConditions(unit, tags, channelsOf)
	// With(nil) replaces each parameter by its default, so that all limits are numbers that can be compared.
	c.contradictions(config.Logic.With(nil))
	// tagPatterns warns about patterns in the spec that match no tag. Skip it while a ControlModule is missing, whose tags might match.
	if allAreMembers {
		c.tagPatterns(unit, members)
	}
}

// checkMembership reports each ControlModule that the references name, but that is missing or belongs to another Unit. It returns the
// names of all referenced ControlModules, and whether all of them belong to this Unit.
func (c *check) checkMembership(unit *v1alpha1.Unit, references []plantconfig.Reference) (sets.Set[string], bool) {
	named := sets.New[string]()
	allAreMembers := true
	for _, r := range references {
		name := r.Tag.ControlModule
		if named.Has(name) {
			continue
		}
		named.Insert(name)
		const mayBeAppliedLater = false
		m := resolve[*v1alpha1.ControlModule](c, r.Path, name, mayBeAppliedLater)
		isMember := m != nil && m.Spec.UnitRef.Name == unit.Name
		allAreMembers = allAreMembers && isMember
		if m != nil && m.Spec.UnitRef.Name != unit.Name {
			c.fail(field.Invalid(r.Path, name, "belongs to Unit "+m.Spec.UnitRef.Name+": correct the name, or its spec.unitRef"))
		}
	}
	return named, allAreMembers
}

// maxBadQualityTime is the longest fault time that causes no warning. During the fault time, an interlock or counter has no current values.
const maxBadQualityTime = 30 * time.Second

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
		if spec := c.specOf(tag.IOModule); spec != nil && plantconfig.FaultTime(spec) > maxBadQualityTime {
			c.warn(r.Path, tag.Path(), "can lack a value for %s while the Unit runs: set spec.faultTime of IOModule %s to at most %s",
				plantconfig.FaultTime(spec), tag.IOModule, maxBadQualityTime)
		}
	}
}

// warnIfStartIsIneffective warns if the start sequence writes only safe values, apart from Setpoints. Either the step or the safeValue is
// then probably inverted, and an inverted safeValue would switch the equipment on at a hold.
func (c *check) warnIfStartIsIneffective(references []plantconfig.Reference, tags map[runtimeapi.TagKey]*plantconfig.Tag) {
	var ineffective *plantconfig.Reference
	for _, r := range references {
		switch tag := tags[r.Tag]; {
		case r.Sequence != v1alpha1.SequenceStart || r.Write == nil: // Not a write of the start sequence.
		case tag == nil:
			return // The effect of this write is unknown.
		case tag.Role == v1alpha1.TagRoleSetpoint: // A Setpoint switches nothing on.
		case tag.SafeValue != nil && plantconfig.SameValue(r.Write.Value, *tag.SafeValue):
			ineffective = &r
		default:
			return // This write starts something.
		}
	}
	if ineffective != nil {
		c.warn(ineffective.Parent.Child("value"), ineffective.Write.Value,
			"is the safeValue of the tag, so start switches nothing on: correct or remove the step. Keep the safeValue if it is safe")
	}
}
