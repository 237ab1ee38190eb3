package terminal

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// randomText returns up to count words. Some are as long as a name in Kubernetes, and some have wide characters.
func randomText(random *rand.Rand, count int) string {
	words := make([]string, random.IntN(count+1))
	for i := range words {
		stems := []string{"a", "valve", "温度", "°C", "e\u0301", strings.Repeat("x", random.IntN(61))}
		words[i] = fmt.Sprint(stems[random.IntN(len(stems))], random.IntN(1000))
	}
	return strings.Join(words, " ")
}

func folded(text string, width int) string {
	var out strings.Builder
	fmt.Fprint(Folding(&out, func() int { return width }), text)
	return out.String()
}

func rendered(lines []Line) string {
	var out strings.Builder
	_ = writeLines(&out, lines, false)
	return out.String()
}

func requireFits(t *testing.T, text string, width int) {
	t.Helper()
	for line := range strings.SplitSeq(text, "\n") {
		require.LessOrEqual(t, TextWidth(line), width, text)
	}
}

func TestSentencesFitAndKeepTheirWords(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		text := randomText(random, 40)
		width := 70 + random.IntN(60)
		requireFits(t, folded(text, width), width)
		require.Equal(t, strings.Fields(text), strings.Fields(folded(text, width)))
	}
}

func TestTablesFitAndKeepTheirWords(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		table := Table{MaxWidth: 70 + random.IntN(60), Header: Columns("NAME")}
		for range random.IntN(8) {
			table.Header = append(table.Header, Column{Name: "TEXT", MinWidth: 10 * random.IntN(3), AlignRight: random.IntN(2) == 0})
		}
		var words []string
		for range 3 {
			var cells []string
			for _, column := range table.Header {
				cells = append(cells, randomText(random, 1+column.MinWidth/2))
			}
			table.Add(Cells(cells...)...)
			words = append(words, strings.Fields(strings.Join(cells, " "))...)
		}
		shown := rendered(table.Lines(false))
		requireFits(t, shown, table.MaxWidth)
		require.Subset(t, strings.Fields(shown), words)
	}
}

func TestNarrowScreenLosesNoCharacter(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for width := 10; width < 90; width++ {
		text := randomText(random, 20)
		shown := rendered(Fit(width, TextLine(text), Cells(text, text)))
		requireFits(t, shown, width)
		require.Equal(t, strings.Repeat(strings.ReplaceAll(text, " ", ""), 3), strings.Join(strings.Fields(shown), ""))
	}
}

func TestShellReadsFoldedCommandsUnchanged(t *testing.T) {
	arguments := func(command string) string {
		out, err := exec.Command("sh", "-c", `kubectl() { printf '%s\n' "$@"; };`+command).CombinedOutput()
		require.NoError(t, err, "%s\n%s", command, out)
		return string(out)
	}
	for _, test := range []struct{ before, command string }{
		{"Check with: ", "kubectl auth can-i create units.physical.fieldplane.dev/mixing --subresource=command -n site-a"},
		{"  ", `kubectl patch unit mixing --type=merge -p '{"spec": {"description": "One. Two,  three; four"}}' -n site-a`},
		{"  ", "kubectl fieldplane device import meter.csv --table holding \\\n    --column 'Gain of the  channel=<one of the meanings>'"},
	} {
		for width := 20; width <= 100; width += 10 {
			shown := folded(test.before+test.command, width)
			assert.Equal(t, arguments(test.command), arguments(shown[strings.Index(shown, "kubectl"):]))
		}
	}
	assert.Equal(t, "Check:\n  kubectl get units\n  Then try again.", folded("Check: kubectl get units. Then try again.", 30))
}
