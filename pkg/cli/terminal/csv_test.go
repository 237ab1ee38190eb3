package terminal

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCellsAreNoFormulas(t *testing.T) {
	for cell, want := range map[string]string{
		"": "", "pump 3": "pump 3", "-1.5": "-1.5", "=1+1": "'=1+1", " @SUM(A1)": "' @SUM(A1)", "a;=b": `'a\x3b=b`, "a\n\x1b": `'a\n\x1b`,
	} {
		assert.Equal(t, want, EscapeCell(cell))
	}
}
