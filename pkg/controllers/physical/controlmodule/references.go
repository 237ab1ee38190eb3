package controlmodule

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// outputConflicts names the tags of a ControlModule that write an output of an older tag.
func outputConflicts(controlModule string, conflicts []plantconfig.Conflict) string {
	var texts []string
	named := map[plantconfig.Writer]bool{}
	for _, conflict := range conflicts {
		if conflict.Newer.ControlModule == controlModule && !named[conflict.Newer] {
			named[conflict.Newer] = true
			texts = append(texts, conflict.String())
		}
	}
	return joinProblems(texts)
}

// maxNamed is the number of problems that a message names.
const maxNamed = 5

// resolve returns the reason and message of the condition ReferencesResolved, and the number of tags. module returns an IOModule with its
// profile, or nil.
func resolve(
	controlModule *v1alpha1.ControlModule, unitExists bool, module func(name string) *v1alpha1.IOModule,
) (reason, message string, tags int) {
	var missing, invalid []string
	channels := map[string]plantconfig.Channels{}
	for _, name := range plantconfig.ModulesOf(controlModule) {
		if target := module(name); target != nil {
			channels[name] = plantconfig.ChannelsOf(&target.Spec)
			// Check the heartbeat here too, because admission cannot if the DeviceProfile is created after the IOModule.
			invalid = append(invalid, plantconfig.Messages(channels[name].CheckHeartbeat(field.NewPath("IOModule "+name, "heartbeat")))...)
		} else {
			missing = append(missing, "there is no IOModule "+name)
		}
	}
	for i := range controlModule.Spec.Tags {
		tag := &controlModule.Spec.Tags[i]
		if declared, exists := channels[tag.IOModuleRef.Name]; exists {
			for _, wrong := range declared.Check(tag, field.NewPath("tag "+tag.Name)) {
				invalid = append(invalid, fmt.Sprintf("%s, on IOModule %s", wrong.Error(), tag.IOModuleRef.Name))
			}
		}
	}
	fromPatterns, wrong := plantconfig.CheckSources(controlModule, func(name string) plantconfig.Channels { return channels[name] })
	for _, err := range wrong {
		invalid = append(invalid, strings.TrimPrefix(err.Field, "spec.")+": "+err.Detail)
	}
	tags = len(controlModule.Spec.Tags) + fromPatterns
	var all []string
	switch {
	case !unitExists:
		reason = v1alpha1.ReasonReferenceNotFound
		all = append(all, "there is no Unit "+controlModule.Spec.UnitRef.Name)
	case len(missing) > 0:
		reason = v1alpha1.ReasonReferenceNotFound
	case len(invalid) > 0:
		reason = v1alpha1.ReasonTagInvalid
	default:
		return v1alpha1.ReasonResolved, "the Unit and the IOModules of all tags exist", tags
	}
	all = append(append(all, missing...), invalid...)
	return reason, joinProblems(all), tags
}

// joinProblems joins the first problems and counts the others.
func joinProblems(all []string) string {
	return shortlist.JoinWith(all, maxNamed, "; ")
}
