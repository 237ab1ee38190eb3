package alarm

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// The edit does not end the alarm, because tags stay skipped until RESET.
func TestInstructionForSkippedOutputsNamesReset(t *testing.T) {
	assert.Regexp(t, "one tag.*manual RESET.*STOP", instructionFor(v1alpha1.ReasonSafeValuesSkipped))
}
