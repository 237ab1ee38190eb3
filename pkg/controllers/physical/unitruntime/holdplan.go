package unitruntime

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// Suppose that a user deletes the tag of a pump while the pump runs. With the new config, the runtime could never switch that pump off. So
// the controller keeps the previous config until the runtime has tried to stop the pump. The previous config is in the ConfigMap, so it
// also reaches a new runtime, and survives a server restart.

// checkHoldPlanEdit returns why the wanted config must not replace the previous one yet. It returns an empty problem if the edit may take
// effect.
func (c *Controller) checkHoldPlanEdit(ctx context.Context, cached *v1alpha1.Unit, previous, wanted content) (deployProblem, error) {
	// removed has the outputs that the edit takes away. unresolved has the tags that the new plan cannot use, for example because their
	// IOModule is missing.
	removed, unresolved := previous.holdPlan().Missing(wanted.holdPlan())
	ofDeletedUnit := previous.Unit.UID != string(cached.UID)
	if ofDeletedUnit || len(removed)+len(unresolved) == 0 {
		return deployProblem{}, nil
	}
	// Read the Unit from the store, because the cache may not show yet that it runs.
	unit, err := c.Client.Units(cached.Namespace).Get(ctx, cached.Name, metav1.GetOptions{})
	if err != nil {
		return deployProblem{}, fmt.Errorf("state of Unit %s/%s: %w", cached.Namespace, cached.Name, err)
	}
	switch needs := planNeedsOf(unit); {
	case needs.allOutputs && len(removed) > 0:
		return deployProblem{
			v1alpha1.ReasonOutputsRemoved, "An edit removes the output of " + describeTags(removed) + ". The Unit is held first",
		}, nil
	case needs.completePlan && len(unresolved) > 0:
		return deployProblem{v1alpha1.ReasonHoldPlanIncomplete, "The " + describeTags(unresolved) +
			", or its IOModule, profile or channel, is missing or invalid." +
			" The runtime keeps its previous configuration until you correct that, or the Unit is Idle"}, nil
	default:
		return deployProblem{}, nil
	}
}

// planNeeds is what the state of a Unit requires of its next hold plan.
type planNeeds struct {
	// allOutputs forbids removing an output. It is true until the Unit is at rest, or its runtime has tried to write each safe value.
	allOutputs bool
	// completePlan forbids unresolved tags. It is true unless the Unit is Idle.
	completePlan bool
}

func planNeedsOf(unit *v1alpha1.Unit) planNeeds {
	state := isa88.State(cmp.Or(unit.Status.State, v1alpha1.UnitIdle))
	return planNeeds{allOutputs: isa88.Active(state) && !hasTriedAllHoldWrites(unit), completePlan: state != isa88.Idle}
}

// hasTriedAllHoldWrites reports whether the runtime has tried to write the safe value of each output, with or without success. It infers
// that from the condition SafeState, which is normally Unknown during the writes, and True or False afterwards.
func hasTriedAllHoldWrites(unit *v1alpha1.Unit) bool {
	switch result := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionSafeState); {
	case result == nil:
		return false
	case result.Reason == v1alpha1.ReasonNotReached:
		// NotReached can also mean that a sensor shows running equipment while some writes are still to come. So wait until the Unit has
		// left its transient state, for example from Holding to Held.
		return !isa88.Transient(isa88.State(unit.Status.State))
	default:
		// "Not supervised" has the status Unknown, but is a final result too: the runtime cannot observe some of the equipment.
		return result.Status != metav1.ConditionUnknown || plantconfig.NotSupervised(result)
	}
}

func describeTags(names []string) string {
	return "tag " + shortlist.Join(names, 1)
}

// writtenByServer reports whether the file in a ConfigMap still matches the hash that the server stored with it. A file that a user has
// edited does not, and is not trusted as the previous hold plan.
func writtenByServer(configMap *corev1.ConfigMap) bool {
	return configMap.Annotations[podspec.ConfigHashAnnotation] == podspec.ConfigHash(fileIn(configMap))
}

func (c content) holdPlan() plantconfig.HoldPlan {
	specs := c.specs()
	planned := plantconfig.Config{Tags: c.Tags, Sources: c.TagsFrom, Logic: c.Logic}
	return planned.HoldPlan(func(name string) *v1alpha1.IOModuleSpec { return specs[name] })
}

// specs returns the IOModules by name, with their profiles.
func (c content) specs() map[string]*v1alpha1.IOModuleSpec {
	profiles := map[string]*v1alpha1.DeviceProfileSpec{}
	for name, encoded := range c.Profiles {
		var profile v1alpha1.DeviceProfileSpec
		if json.Unmarshal(encoded, &profile) == nil {
			profiles[name] = &profile
		}
	}
	specs := map[string]*v1alpha1.IOModuleSpec{}
	for _, m := range c.Modules {
		specs[m.Name] = plantconfig.SpecWithProfile(m.Spec, profiles[plantconfig.ProfileName(m.Spec)])
	}
	return specs
}
