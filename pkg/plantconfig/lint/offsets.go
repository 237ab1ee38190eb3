package lint

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// With a scaling offset, the raw value 0 of a broken wire looks like a measurement. The runtime can only notice that if the tag declares
// which readings to expect. This file requires such a declaration of each tag that is compared.

// UncheckedConditions returns an error for each condition whose tag has an offset, and declares no readings. An edit of only the tag always
// solves it.
func UncheckedConditions(config plantconfig.Config, channelsOf func(string) plantconfig.Channels) (errs field.ErrorList) {
	references := config.Logic.References()
	tags := config.FindTags(references, channelsOf)
	for _, r := range references {
		tag := tags[r.Tag]
		if r.Condition == nil || tag == nil {
			continue
		}
		channels := channelsOf(tag.IOModule)
		// A missing IOModule or profile may have the range.
		if resolved, problem := channels.Resolve(tag); problem == nil && channels.Known() && isUnchecked(&resolved) {
			owner := "the tag"
			if !slices.ContainsFunc(config.Tags, func(listed plantconfig.Tag) bool { return listed.TagKey == r.Tag }) {
				owner = "its channel" // The tag comes from tagsFrom.
			}
			errs = append(errs, uncheckedError(r.Parent, tag.Path(), &resolved, owner))
		}
	}
	return errs
}

// UncheckedAlarms is UncheckedConditions for the alarms of a ControlModule.
func UncheckedAlarms(m *v1alpha1.ControlModule, channelsOf func(string) plantconfig.Channels) (errs field.ErrorList) {
	for i := range m.Spec.Tags {
		tag := &m.Spec.Tags[i]
		if tag.Alarm == nil {
			continue
		}
		channels := channelsOf(tag.IOModuleRef.Name)
		if resolved, problem := channels.ResolveDeclared(m.Name, tag); problem == nil && channels.Known() && isUnchecked(&resolved) {
			errs = append(errs, uncheckedError(tagPath(i).Child("alarm"), resolved.Name, &resolved, "the tag"))
		}
	}
	return errs
}

func isUnchecked(r *plantconfig.Resolved) bool {
	_, hasRange := r.MeasuringRange()
	return r.PassesRawZero() && !hasRange && !r.OptsOut()
}

func uncheckedError(path *field.Path, name string, r *plantconfig.Resolved, owner string) *field.Error {
	return field.Invalid(path, name, fmt.Sprintf(
		`reads %.15g on a wire break: give %s the range of its sensor, with low and high, or "validRange: {}" if no wire can break`,
		r.AtRawZero(), owner))
}
