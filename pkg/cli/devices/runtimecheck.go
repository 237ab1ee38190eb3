package devices

import (
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// checkRuntimes checks that the runtimes reach a device that its probe reaches. It returns a check for each Unit that fails, or whose tags
// it cannot get. It reads the tags because the conditions of a Unit leave out devices that are only monitored.
func checkRuntimes(ctx context.Context, target frontend.Target, module *v1alpha1.IOModule) []reportedCheck {
	units, err := unitsUsing(ctx, target, module.Name)
	if err != nil {
		return []reportedCheck{{Name: "Units", Result: resultNotTried, Found: frontend.FirstLine(err)}}
	}
	var checks []reportedCheck
	for _, unit := range units {
		name := "Unit " + unit
		tags, err := target.Client.PhysicalV1alpha1().Units(target.Namespace).GetTags(ctx, unit, metav1.GetOptions{})
		if err != nil {
			checks = append(checks, reportedCheck{Name: name, Result: resultNotTried, Found: frontend.FirstLine(err)})
			continue
		}
		// A tag has a reason only while its device delivers no values at all.
		i := slices.IndexFunc(tags.Items, func(tag v1alpha1.TagValue) bool { return tag.IOModule == module.Name && tag.Reason != "" })
		if i < 0 {
			continue
		}
		reason := driver.Reason(tags.Items[i].Reason)
		checks = append(checks, reportedCheck{
			Name:   name,
			Result: resultFailed,
			Found:  fmt.Sprintf("the probe reaches the device, but the Unit's runtime does not (%s)", reason),
			Advice: runtimeAdvice(module, unit, reason),
		})
	}
	return checks
}

// runtimeAdvice returns what to do if only the runtime of a Unit fails to reach a device.
func runtimeAdvice(module *v1alpha1.IOModule, unit string, reason driver.Reason) string {
	_, limit := protocol.Connection(&module.Spec)
	// A timeout counts too, because some devices accept a connection beyond their limit, and then ignore it.
	turnedAway := reason.MayBeConnectionLimit() || reason == driver.ReasonTimeout
	if !turnedAway || limit == 1 {
		return fmt.Sprintf("Check the network of the runtime's node. Details: kubectl fieldplane tags %s -n %s -o wide",
			unit, module.Namespace)
	}
	return quirkAdvice(module, v1alpha1.DeviceQuirk{
		Remedy: "The device may serve only one client. Set maxConnections to 1, so that runtimes use the probe's connection:",
		Patch:  fmt.Sprintf(`{"spec":{%q:{"maxConnections":1}}}`, module.Spec.Protocol),
	})
}

// unitsUsing returns the sorted names of the Units that have a tag of an IOModule.
func unitsUsing(ctx context.Context, target frontend.Target, module string) ([]string, error) {
	list, err := target.Client.PhysicalV1alpha1().ControlModules(target.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	units := sets.New[string]()
	for _, controlModule := range list.Items {
		if slices.Contains(plantconfig.ModulesOf(&controlModule), module) {
			units.Insert(controlModule.Spec.UnitRef.Name)
		}
	}
	return sets.List(units), nil
}
