package decision

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req
func TestPublishingConditionOnlyInforms(t *testing.T) {
	f := factsOf(unitIn(isa88.Running), moduleIn("press", v1alpha1.ModuleOnline))
	ready := condition(Decide(f), v1alpha1.ConditionReady)
	f.Unit.Spec.Publish = &v1alpha1.UnitPublish{Broker: "mqtt://broker"}
	assert.Equal(t, "Unknown BrokerConnecting", condition(Decide(f), v1alpha1.ConditionPublishing))
	want := map[string]string{
		"BrokerConnected": "True BrokerConnected", "BrokerConnecting": "Unknown BrokerConnecting", "not valid!": "False BrokerUnreachable",
	}
	for _, reason := range publishingFailures() {
		want[reason] = "False " + reason
	}
	for reason, shown := range want {
		f.Runtime.Reported.Publishing = &runtimeapi.Publishing{Reason: reason, Message: "m"}
		d := Decide(f)
		assert.Equal(t, shown, condition(d, v1alpha1.ConditionPublishing))
		assert.Equal(t, v1alpha1.UnitRunning, d.Status.State, reason)
		assert.Equal(t, ready, condition(d, v1alpha1.ConditionReady), reason)
		f = storedFacts(f, d)
	}
	f.Runtime.InContact = false
	assert.Equal(t, "Unknown RuntimeUnreachable", condition(Decide(f), v1alpha1.ConditionPublishing))
	f.ModuleAtBroker = "press"
	assert.Equal(t, "False BrokerUnreachable", condition(Decide(f), v1alpha1.ConditionPublishing))
	f.Unit.Spec.Publish = nil
	assert.Empty(t, condition(Decide(f), v1alpha1.ConditionPublishing))
}

// Req: R-02
func TestPreviousBrokerDoesNotMakePublishingTrue(t *testing.T) {
	f := factsOf(unitIn(isa88.Running), moduleIn("press", v1alpha1.ModuleOnline))
	f.Runtime.Reported.Publishing = &runtimeapi.Publishing{Broker: "mqtt://previous:1883", Reason: v1alpha1.ReasonBrokerConnected}
	for broker, want := range map[string]string{"mqtt://previous": "True BrokerConnected", "mqtt://next": "Unknown BrokerConnecting"} {
		f.Unit.Spec.Publish = &v1alpha1.UnitPublish{Broker: broker}
		assert.Equal(t, want, condition(Decide(f), v1alpha1.ConditionPublishing), broker)
	}
}
