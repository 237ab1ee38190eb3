package terminal

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTextTableFitsAndLosesNoText(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	words := []string{"a", " ", " ", "valve", "温度", "→", strings.Repeat("x", 90)}
	for range 300 {
		text := ""
		for range random.IntN(60) {
			text += words[random.IntN(len(words))]
		}
		table := TextTable{Table: Table{Header: Columns("NAME"), MaxWidth: 50 + random.IntN(100)}}
		table.Add(Span{Text: text}, Span{Text: "name"})
		shown := ""
		for _, line := range table.Lines(true) {
			require.LessOrEqual(t, TextWidth(line.Render(0, false)), table.MaxWidth)
			shown += line.Render(0, false)
		}
		require.Equal(t, "name"+strings.ReplaceAll(text, " ", ""), strings.ReplaceAll(shown, " ", ""))
	}
}

func TestCellsAreNoFormulas(t *testing.T) {
	for cell, want := range map[string]string{
		"": "", "pump 3": "pump 3", "-1.5": "-1.5", "=1+1": "'=1+1", " @SUM(A1)": "' @SUM(A1)", "a;=b": `'a\x3b=b`, "a\n\x1b": `'a\n\x1b`,
	} {
		assert.Equal(t, want, EscapeCell(cell))
	}
}
