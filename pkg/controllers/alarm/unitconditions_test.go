package alarm

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// The edit does not end the alarm, because tags stay skipped until RESET.
func TestInstructionForSkippedOutputsNamesReset(t *testing.T) {
	assert.Regexp(t, "one tag.*manual RESET.*STOP", instructionFor(v1alpha1.ReasonSafeValuesSkipped))
}

// Req
func TestAbsentBrokerAlarmsAfterAMinute(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		const name = "mixing.publishing-failed"
		p.addUnit(site, "mixing")
		stays := func(status metav1.ConditionStatus, reason string, duration time.Duration) {
			p.changeUnit(setCondition(v1alpha1.ConditionPublishing, status, reason))
			p.wait(duration)
		}
		p.changeUnit(func(s *v1alpha1.UnitStatus) { s.State = v1alpha1.UnitIdle })
		stays(metav1.ConditionFalse, v1alpha1.ReasonBrokerUnreachable, 58*time.Second)
		stays(metav1.ConditionTrue, v1alpha1.ReasonBrokerConnected, time.Second)
		stays(metav1.ConditionFalse, v1alpha1.ReasonBrokerUnreachable, 58*time.Second)
		stays(metav1.ConditionUnknown, v1alpha1.ReasonRuntimeUnreachable, time.Hour)
		require.Empty(t, p.history(name))

		stays(metav1.ConditionFalse, v1alpha1.ReasonBrokerUnreachable, 62*time.Second)
		require.NotNil(t, p.alarm(name))
		assert.Equal(t, v1alpha1.AlarmLow, p.alarm(name).Status.Priority)

		// Neither a new runtime nor a new count of dropped values asks for another acknowledgement.
		p.act(name, acknowledge)
		stays(metav1.ConditionUnknown, v1alpha1.ReasonBrokerConnecting, 10*time.Second)
		stays(metav1.ConditionFalse, v1alpha1.ReasonBrokerUnreachable, 2*time.Minute)
		p.changeUnit(func(s *v1alpha1.UnitStatus) { s.Conditions[len(s.Conditions)-1].Message = "at least 7 so far" })
		p.wait(time.Second)
		assert.Equal(t, v1alpha1.AlarmAcknowledged, p.alarm(name).Status.State)
		assert.Contains(t, p.alarm(name).Status.Details, "least 7 so far")

		// A user removes spec.publish.
		p.changeUnit(func(s *v1alpha1.UnitStatus) { s.Conditions = nil })
		p.wait(time.Second)
		assert.Nil(t, p.alarm(name))
	})
}
