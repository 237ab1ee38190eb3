package permit

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// describe returns the completion, or the objects of the causes.
func describe(decision *runtimeapi.LocalDecision) string {
	if decision == nil {
		return ""
	}
	text := decision.Completion
	for _, cause := range decision.Causes {
		text += " " + cause.Object
	}
	return strings.TrimSpace(text)
}

func TestCausesEndTheRunByPriority(t *testing.T) {
	r := activeRole()
	found := Findings{FaultWouldHold: true}
	// Each step adds to the earlier ones.
	for _, step := range []struct {
		name   string
		change func()
		want   string
	}{
		{"the server handles failed devices", func() { found.Failed = []string{"plc"} }, ""},
		{"failed stop", func() { found.StopFailed = true }, v1alpha1.ObjectOutputs},
		{"lost Output", func() { found.Lost = []runtimeapi.HoldCause{{Object: "m/pump"}} }, "m/pump"},
		{"power failure", func() { r.Desired.Phase = runtimeapi.PhaseUnwatched }, v1alpha1.ObjectSupervision},
		{"completion", func() { found.Completion = "full" }, "full"},
		{"manual run", func() { r.Desired.Run = &v1alpha1.UnitRun{Manual: &v1alpha1.ManualRun{}} }, v1alpha1.ObjectCompleteWhen},
		{"no server", func() { r.LastContact = testTime.Add(-time.Hour) }, "plc " + v1alpha1.ObjectCompleteWhen},
		{"terminating pod", func() { r.Ending = true }, "plc " + v1alpha1.ObjectRuntime},
		{"failed start", func() { found.FailedSequence = &v1alpha1.SequenceStatus{Name: "start"} }, "start"},
		{"faulty counter", func() { found.CounterProblem = "dropped" }, v1alpha1.ObjectCompleteWhen},
		{"trips", func() { found.Tripped = []v1alpha1.TrippedInterlock{{Name: "door"}, {Name: "heat"}} }, "door heat"},
		{"expired bypass", func() { r.Desired.Bypasses = map[string]time.Time{"door": testTime} }, "door heat"},
		{"bypass", func() { r.Desired.Bypasses["door"] = testTime.Add(time.Second) }, "heat"},
		{"tolerated trip", func() { found.Tolerated = []string{"heat"} }, v1alpha1.ObjectCompleteWhen},
		{"no run", func() { found.FaultWouldHold = false }, ""},
	} {
		step.change()
		decision := r.Decide(found, testTime)
		r.AddHiddenCauses(decision, found, testTime)
		assert.Equal(t, step.want, describe(decision), step.name)
	}
}
