package lint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/util/typo"
	"github.com/fieldplane/fieldplane/pkg/util/wildcard"
)

// maxComparisons is the work after which patterns are no longer checked.
const maxComparisons = 200_000

func (c *check) unit(unit *v1alpha1.Unit) {
	members := c.membersOf(unit.Name)
	references := effective.ReferencesOf(&unit.Spec)
	named := sets.New[string]()
	complete := true
	for _, r := range references {
		name := r.Tag.ControlModule
		if named.Has(name) {
			continue
		}
		named.Insert(name)
		m := resolve[*v1alpha1.ControlModule](c, r.Path, name, false)
		complete = complete && m != nil && m.Spec.UnitRef.Name == unit.Name
		if m != nil && m.Spec.UnitRef.Name != unit.Name {
			c.fail(field.Invalid(r.Path, name, "belongs to Unit "+m.Spec.UnitRef.Name+": correct the name, or its spec.unitRef"))
		}
	}
	// A large Unit has mostly inputs that its logic does not use.
	config := effective.Of(effective.Objects{Unit: unit, ControlModules: slices.DeleteFunc(slices.Clone(members),
		func(m *v1alpha1.ControlModule) bool { return !named.Has(m.Name) && !effective.Writes(m) })})
	c.work += len(config.Tags) + len(references) + len(members)
	missing := func(err *field.Error) bool { return err.Type == field.ErrorTypeNotFound }
	c.fail(slices.DeleteFunc(config.CheckReferences(references, c.specOf), missing)...)
	if count := c.Index.TagCount(c.key(unit.Name)); count > effective.MaxUnitTags {
		c.fail(field.Forbidden(field.NewPath("spec"),
			fmt.Sprintf("has %d tags, but a Unit has at most %d: move ControlModules to another Unit", count, effective.MaxUnitTags)))
	}

	channelsOf := c.specOf.Channels()
	tags := config.FindTags(references, channelsOf)
	for _, r := range references {
		if tag := tags[r.Tag]; tag != nil {
			c.use(r, config, tags, channelsOf)
		}
	}
	c.contradictions(config.Logic.With(nil))
	if complete {
		c.tagPatterns(unit, members, channelsOf)
	}
}

// pattern selects tags. deadband and its field absolute are set for an entry of deadbands.
type pattern struct {
	path     *field.Path
	text     string
	absolute *field.Path
	deadband *float64
}

func patternsOf(spec *v1alpha1.UnitSpec) []pattern {
	var all []pattern
	for i, text := range ptr.Deref(spec.Metrics, v1alpha1.UnitMetrics{}).Tags {
		all = append(all, pattern{path: field.NewPath("spec", "metrics", "tags").Index(i), text: text})
	}
	publish := ptr.Deref(spec.Publish, v1alpha1.UnitPublish{})
	for i, text := range publish.Tags {
		all = append(all, pattern{path: field.NewPath("spec", "publish", "tags").Index(i), text: text})
	}
	for i, entry := range publish.Deadbands {
		path := field.NewPath("spec", "publish", "deadbands").Index(i)
		all = append(all, pattern{path.Child("tags"), entry.Tags, path.Child("absolute"), &entry.Absolute})
	}
	return all
}

// tagPatterns warns about patterns that match no tag, and about a deadband that is wider than the range of its first tag.
func (c *check) tagPatterns(unit *v1alpha1.Unit, members []*v1alpha1.ControlModule, channelsOf func(string) effective.Channels) {
	open := patternsOf(&unit.Spec)
	var names []string
	for _, m := range members {
		names = append(names, m.Name+"/*")
		canMatch := func(p pattern) bool {
			prefix, _, _ := strings.Cut(p.text, "*")
			return strings.HasPrefix(m.Name, prefix) || strings.HasPrefix(prefix, m.Name+"/")
		}
		if !slices.ContainsFunc(open, canMatch) {
			continue
		}
		specs := map[string]*v1alpha1.IOModuleSpec{}
		for _, source := range m.Spec.TagsFrom {
			name := source.IOModuleRef.Name
			if specs[name] = c.specOf(name); specs[name] == nil || specs[name].ProfileRef != nil {
				return // The tags are unknown.
			}
		}
		for tag := range effective.Of(effective.Objects{Unit: unit, ControlModules: []*v1alpha1.ControlModule{m}}).AllTags(specs) {
			if c.work += len(open); len(open) == 0 || c.work > maxComparisons {
				return
			}
			name := tag.Path()
			names = append(names, name)
			open = slices.DeleteFunc(open, func(p pattern) bool {
				matches := wildcard.Patterns{p.text}.Match(name)
				if matches && p.deadband != nil {
					c.deadband(p, &tag, channelsOf(tag.IOModule))
				}
				return matches
			})
		}
	}
	for _, p := range open {
		c.warn(p.path, p.text, "matches no tag of the Unit%s", cmp.Or(typo.Hint(p.text, names), ": correct it, or apply its ControlModule"))
	}
}

func (c *check) deadband(p pattern, tag *effective.Tag, channels effective.Channels) {
	if r, problem := channels.Resolve(tag); problem == nil {
		if values := valuesOf(channels, &r); *p.deadband >= values.High-values.Low {
			c.warn(p.absolute, *p.deadband, "hides all changes of tag %s, whose values are %s: lower it", tag.Path(), values)
		}
	}
}
