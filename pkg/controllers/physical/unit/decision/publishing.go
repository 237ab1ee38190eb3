package decision

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

// publishingFailures returns the reasons for which Publishing is False.
func publishingFailures() []string {
	return []string{
		v1alpha1.ReasonBrokerUnreachable, v1alpha1.ReasonBrokerTLSFailed, v1alpha1.ReasonBrokerNotAuthorized, v1alpha1.ReasonBrokerRefused,
		v1alpha1.ReasonBrokerCredentialsInvalid, v1alpha1.ReasonSessionTakenOver, v1alpha1.ReasonPrimaryHostOffline,
		v1alpha1.ReasonQueueFull, v1alpha1.ReasonRuntimeConfigRefused,
	}
}

// setPublishing sets or removes the condition Publishing, which shows the runtime's connection to the MQTT broker of spec.publish.
// The condition affects no state and no command.
func (b *statusBuilder) setPublishing() {
	set := func(status metav1.ConditionStatus, reason, message string) {
		b.setCondition(v1alpha1.ConditionPublishing, status, reason, message)
	}
	switch reported := b.Runtime.Reported.Publishing; {
	case b.Unit.Spec.Publish == nil:
		meta.RemoveStatusCondition(&b.status.Conditions, v1alpha1.ConditionPublishing)
	case b.ModuleAtBroker != "":
		set(metav1.ConditionFalse, v1alpha1.ReasonBrokerUnreachable, "spec.publish.broker is the address of IOModule "+b.ModuleAtBroker)
	case b.Runtime.awaited:
		// Keep the condition until the runtime has had time to report to the new controllers.
	case !b.runtimeReports():
		set(metav1.ConditionUnknown, v1alpha1.ReasonRuntimeUnreachable, "the runtime does not respond")
	case reported == nil || isOtherBroker(b.Unit.Spec.Publish, reported.Broker):
		set(metav1.ConditionUnknown, v1alpha1.ReasonBrokerConnecting, "the runtime has not loaded spec.publish yet")
	case reported.Reason == v1alpha1.ReasonBrokerConnected:
		set(metav1.ConditionTrue, reported.Reason, reported.Message)
	case reported.Reason == v1alpha1.ReasonBrokerConnecting:
		set(metav1.ConditionUnknown, reported.Reason, reported.Message)
	case slices.Contains(publishingFailures(), reported.Reason):
		set(metav1.ConditionFalse, reported.Reason, reported.Message)
	default:
		// Replace an unknown reason, because an invalid one would make the store refuse the whole status.
		set(metav1.ConditionFalse, v1alpha1.ReasonBrokerUnreachable, reported.Message)
	}
}

// isOtherBroker reports whether a runtime reports a broker that differs from the one in the settings.
func isOtherBroker(settings *v1alpha1.UnitPublish, reported string) bool {
	if reported == "" {
		return false
	}
	broker, err := protocol.ParseBroker(settings.Broker)
	return err != nil || broker.String() != reported
}
