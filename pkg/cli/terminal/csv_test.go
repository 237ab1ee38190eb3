package terminal

import (
	"bytes"
	"encoding/csv"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Req: R-06
func TestCellsKeepTheTypedText(t *testing.T) {
	for _, text := range []string{
		"", "pump 3", "-1.5", `Frost; -5 °C at the 2" pipe`, "ポンプ\u3000交換", "5\u00a0bar", "12\u202f%", "🔧", `PLANT\alice`,
		`C:\new\x64`, `\u3000`, "done; - new seal", "call; +49 30 1234 (Bob)", "ask; @alice", "a;b=c", "it's", " a ", "\ufffd",
	} {
		assert.Equal(t, text, EscapeCell(text))
		assert.Equal(t, "'"+text, LiteralCell(text))
		assert.Equal(t, "'="+text, EscapeCell("="+text))
	}
}

// Req: R-06
func TestCellsAreNoFormulas(t *testing.T) {
	for text, want := range map[string]string{
		"=1+1": "'=1+1", " @SUM(A1)": "' @SUM(A1)", "\u3000＝1": "'\u3000＝1", `"=1"`: `'"=1"`, "'a": "''a",
		"a;=b": "a;'=b", "a;-b;+c": "a;'-b;'+c", "a; =b": "a; '=b", `a;"=b"`: `a;"'=b"`,
		"a; +SUM(A1)": "a; '+SUM(A1)", "a; -1+b|c!d": "a; '-1+b|c!d",
		"a\t@b": `'a\x09@b`, "a\r\n=b": `'a\x0d\x0a=b`, "\x1b\u009b\u202e\xff\U000e0001": `'\x1b\u009b\u202e\xff\U000e0001`,
	} {
		assert.Equal(t, want, EscapeCell(text))
	}
}

// Req: R-06, F-07
func TestNoSeparatorUncoversAFormula(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	parts := []string{
		";", ";", "\t", "\n", "\r", ",", " ", "\u3000", "\u200b", `"`, "'", "=", "+", "-", "@", "a", "f(", "|", `\`, "x1b", "u202e", "\x1b",
	}
	for range 5000 {
		text := ""
		for range 1 + random.IntN(7) {
			text += parts[random.IntN(len(parts))]
		}
		require.Equal(t, text, UnescapeCell(ReversibleCell(text)))
		for _, cell := range []string{EscapeCell(text), ReversibleCell(text)} {
			line := CSV([][]string{{"1", cell, "end"}})
			read, err := csv.NewReader(bytes.NewReader(line)).Read()
			require.NoError(t, err)
			require.Equal(t, []string{"1", cell, "end"}, read)
			// The worst spreadsheet splits everywhere, and drops all quotes.
			pieces := strings.FieldsFunc(strings.ReplaceAll(cell, `"`, ""), func(r rune) bool { return strings.ContainsRune(";\t\r\n", r) })
			for _, piece := range pieces {
				require.NotRegexp(t, `^[-+@]|^\pZ*=|^\pZ*[-+@].*(f\(|\|)|\x1b`, piece, "%q", text)
			}
		}
	}
}
