package delivery

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

var (
	acceptance = Result{Response: Accepted}
	refusal    = Invalid(ReasonOutOfRange, "too large")
	timeout    = Result{Response: NoResponse, Err: &driver.Error{Reason: driver.ReasonTimeout, Err: errors.New("no response")}}
)

func TestOutcomeOfEachResult(t *testing.T) {
	for outcome, result := range map[string]Result{
		"Done":       acceptance,
		"OutOfRange": refusal,
		"Uncertain":  timeout,
		"Superseded": {Response: NotSent, Err: &driver.Error{Reason: ReasonSuperseded, Err: errors.New("held")}},
	} {
		assert.Equal(t, outcome, result.Outcome())
		assert.Equal(t, outcome == "Superseded", result.Superseded(), outcome)
		assert.Equal(t, outcome == "Done", result.StepError() == nil, outcome)
	}
}
