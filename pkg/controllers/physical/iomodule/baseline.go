package iomodule

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// The baseline of an IOModule is the identity and the OPC UA namespaces that its device reported first. A later difference shows that the
// device was replaced or programmed again.

// compareWithBaseline completes the baseline in a new status, and sets the conditions that show differences from it.
func compareWithBaseline(status *v1alpha1.IOModuleStatus, module *v1alpha1.IOModule, result assessment, now metav1.Time) {
	// set makes a condition True, or removes it if the reason is empty.
	set := func(conditionType, reason, message string) {
		if reason == "" {
			meta.RemoveStatusCondition(&status.Conditions, conditionType)
			return
		}
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{
			Type: conditionType, Status: metav1.ConditionTrue, Reason: reason, Message: notice.Bounded(message),
			ObservedGeneration: module.Generation, LastTransitionTime: now,
		})
	}
	if result.state == v1alpha1.ModuleOnline {
		identity := ptr.Deref(result.identity, v1alpha1.DeviceIdentity{})
		status.Baseline = plantconfig.NextBaseline(&module.Spec, status.Baseline, identity, result.namespaces)
	}
	reason, message := identityDifference(module, status)
	set(v1alpha1.ConditionDeviceReplaced, reason, message)
	if len(result.namespaces) > 0 && status.Baseline != nil {
		reason, message = namespaceDifference(status.Baseline.Namespaces, result.namespaces)
		set(v1alpha1.ConditionNamespacesChanged, reason, message)
	}
}

// identityDifference explains an identity that is not allowed. Otherwise the reason is empty.
func identityDifference(module *v1alpha1.IOModule, status *v1alpha1.IOModuleStatus) (reason, message string) {
	allowed := plantconfig.IdentitiesOf(&module.Spec, status.Baseline)
	if status.Identity == nil || allowed.Allow(*status.Identity) {
		return "", ""
	}
	return v1alpha1.ReasonDeviceReplaced, fmt.Sprintf(
		"%s responds instead of %s, and gets no writes. To use it: kubectl fieldplane device accept %s -n %s",
		plantconfig.DescribeIdentity(*status.Identity), allowed, module.Name, module.Namespace)
}

// namespaceDifference explains a namespace that is gone, or else one that has moved. Without either, the reason is empty.
// An OPC UA address names its namespace by index ("ns=2") or by URI ("nsu=urn:plc"). The arguments are URIs by index.
func namespaceDifference(baseline, current []string) (reason, message string) {
	for index, uri := range baseline {
		// Skip index 0, because it is always the namespace of the OPC UA standard.
		hasBaseline := index > 0 && uri != ""
		if !hasBaseline || uri == address.URIAt(current, index) {
			continue
		}
		newIndex := slices.Index(current, uri)
		if newIndex < 0 {
			return v1alpha1.ReasonNamespaceMissing,
				fmt.Sprintf("ns=%d means %s, which the server no longer has. Restore it, or write these addresses with nsu=", index, uri)
		}
		if reason == "" {
			reason = v1alpha1.ReasonNamespaceMoved
			message = fmt.Sprintf("ns=%d still means %s, which the server now has at index %d. Write new addresses with nsu=",
				index, uri, newIndex)
		}
	}
	return reason, message
}

// reportDifferences sends an Event for each difference from the baseline that is new in a stored status.
func (c *Controller) reportDifferences(module *v1alpha1.IOModule, stored *v1alpha1.IOModuleStatus) {
	for _, conditionType := range []string{v1alpha1.ConditionDeviceReplaced, v1alpha1.ConditionNamespacesChanged} {
		before := meta.FindStatusCondition(module.Status.Conditions, conditionType)
		after := meta.FindStatusCondition(stored.Conditions, conditionType)
		if after == nil {
			continue
		}
		if before == nil || before.Message != after.Message {
			c.events.Warn(notice.Reference(v1alpha1.SchemeGroupVersion.String(), "IOModule", module), conditionType, after.Message)
		}
	}
}
