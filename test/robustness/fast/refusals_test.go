package fast

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// requireNamedRefusal checks that users learn of the refusal in a history of scenario.Refusals, with the reason that the device gave.
func requireNamedRefusal(t *testing.T, h *history.History) {
	reason := map[v1alpha1.Protocol]string{
		v1alpha1.ProtocolModbus: "illegal data value", v1alpha1.ProtocolOPCUA: "BadOutOfRange",
		v1alpha1.ProtocolEtherNetIP: "access is not permitted", v1alpha1.ProtocolS7: "the CPU denies the access",
	}[h.Devices[0].Spec.Protocol]
	require.NotEmpty(t, reason)
	namesRefusal := func(text string) bool { return strings.Contains(text, "refuse") && strings.Contains(text, reason) }
	inJournal := slices.ContainsFunc(h.Journal, func(r v1alpha1.JournalRecord) bool {
		return r.Outcome == "Failed" && namesRefusal(frontend.DescribeRecord(&r, time.UTC))
	})
	assert.True(t, inJournal, "the journal lacks the refusal")
	if len(h.Disturbances) > 0 {
		// Without the server, no status changes during the refusal.
		return
	}

	// Check the time before safeWithin, and the time after it.
	refusal := h.Faults[0].Span
	for _, at := range []time.Time{refusal.From.Add(safeWithin(h) - time.Second), refusal.To} {
		unit, alarm := notSafeAt(h, at)
		safe := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionSafeState)
		require.NotNil(t, safe)
		require.NotNil(t, alarm)
		for _, text := range []string{safe.Message, alarm.Status.Details} {
			assert.True(t, namesRefusal(text), text)
			assert.NotContains(t, text, "wrote")
		}
		if unit.Status.FailedStop != nil {
			assert.True(t, namesRefusal(frontend.DescribeFailedStop(unit)), unit.Status.FailedStop.Message)
		}
		assert.Contains(t, alarm.Status.Instruction, "refuses")
	}
	unit, _ := notSafeAt(h, h.To)
	assert.NotContains(t, unit.Status.Advice.Describe(), "refuses", "the device has accepted its stop")
}

// notSafeAt returns the Unit and its alarm NotSafe at a time. The alarm may be nil.
func notSafeAt(h *history.History, at time.Time) (unit *v1alpha1.Unit, alarm *v1alpha1.Alarm) {
	for _, version := range h.Versions {
		if version.At.After(at) {
			break
		}
		switch object := version.Object.(type) {
		case *v1alpha1.Unit:
			unit = object
		case *v1alpha1.Alarm:
			if object.Spec.Reason == v1alpha1.ReasonNotSafe {
				alarm = object
			}
		}
	}
	return unit, alarm
}

func safeWithin(h *history.History) time.Duration {
	unit, _ := notSafeAt(h, h.To)
	return plantconfig.LogicOf(&unit.Spec).TimeToStop()
}
