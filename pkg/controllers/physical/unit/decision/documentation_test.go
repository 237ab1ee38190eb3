package decision

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

func page(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../../../../docs/reference/" + name)
	require.NoError(t, err)
	return string(text)
}

// Req: P-16
func TestDocumentedStateTableIsCorrect(t *testing.T) {
	text := page(t, "units.md")
	for _, state := range isa88.States() {
		row := []string{string(state)}
		for _, command := range isa88.Commands() {
			next, ok := isa88.Next(state, command)
			switch {
			case !ok:
				row = append(row, "–")
			case next == state:
				row = append(row, "stays")
			default:
				row = append(row, string(next))
			}
		}
		done := "|"
		if next, ok := isa88.Completed(state); ok {
			done = string(next) + " |"
		}
		assert.Contains(t, text, ("| "+strings.Join(row, " | ")+" | "+done)+"\n", "missing")
	}
}

// Req: P-16
func TestEveryCauseAndOutcomeIsDocumented(t *testing.T) {
	text := page(t, "units.md")
	scenarios := ""
	for _, file := range scenarioFiles(t) {
		content, err := os.ReadFile(file)
		require.NoError(t, err)
		scenarios += string(content)
	}
	for _, cause := range []v1alpha1.HoldCause{
		v1alpha1.HoldCauseOperator, v1alpha1.HoldCauseInterlock, v1alpha1.HoldCauseDevice, v1alpha1.HoldCauseSequence,
		v1alpha1.HoldCauseOutput, v1alpha1.HoldCauseManual, v1alpha1.HoldCauseSystem,
	} {
		assert.Contains(t, text, "| `"+string(cause)+"` |", "docs/reference/units.md does not explain cause %s", cause)
		assert.Contains(t, scenarios, string(cause), "no scenario has cause %s", cause)
	}
	for _, outcome := range []v1alpha1.CommandOutcome{
		v1alpha1.CommandAccepted, v1alpha1.CommandDone, v1alpha1.CommandRefused, v1alpha1.CommandSuperseded, v1alpha1.CommandExpired,
	} {
		assert.Contains(t, text, "| "+string(outcome)+" |", "docs/reference/units.md does not explain outcome %s", outcome)
	}
}
