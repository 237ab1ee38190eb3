package channellist

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/htmlindex"
)

// Req: F-10, F-11
func TestCodePagesAreNeverGuessed(t *testing.T) {
	for codePage, name := range map[string]string{
		"windows-1252": "Füllstand", "windows-1250": "Průtok", "windows-1251": "Давление", "gbk": "供水温度", "shift_jis": "温度",
	} {
		named, err := htmlindex.Get(codePage)
		require.NoError(t, err)
		text, err := named.NewEncoder().String("Name,Address\r\n" + name + ",1\r\n")
		require.NoError(t, err)
		questions := parse(t, text, plain).Questions
		require.Len(t, questions, 1, codePage)
		assert.Equal(t, "encoding", questions[0].Flag)
		assert.Regexp(t, `^<windows-1252\|`, questions[0].Answer)
		assert.Equal(t, name+" holding:1 uint16", cellsOf(t, parse(t, text, plain+"--encoding "+codePage)))
	}
	for _, wrong := range []string{"utf-8", "shift_jis", "ansi"} {
		_, err := Parse([]byte("Name,Address\nS\xFC,1"), optionsOf(t, plain+"--encoding "+wrong))
		assert.ErrorContains(t, err, "--encoding "+wrong)
	}
}

// Req: F-10
func TestDittoMarksStayInTheirCells(t *testing.T) {
	const lines, columns = 3, 3
	for _, separator := range ",;\t" {
		// Each bit of marks puts a ditto mark into one cell.
		for marks := range 1 << (lines * columns) {
			const firstColumn, lastColumn = 0b001001001, 0b100100100
			if marks&firstColumn != 0 && marks&lastColumn != 0 {
				continue // This is also a cell that begins and ends with a line break. It gets a question.
			}
			var want []record
			text := ""
			for line := range lines {
				cells := []string{"a", "1", "x"}
				for column := range cells {
					if marks>>(line*columns+column)&1 == 1 {
						cells[column] = `"`
					}
				}
				want = append(want, record{line: line + 1, cells: cells})
				text += strings.Join(cells, string(separator)) + "\n"
			}
			require.Equal(t, want, split(text, separator), text)
		}
	}
}

// Req: F-10
func TestStrayQuotesLoseNoValues(t *testing.T) {
	// An empty result stands for a question.
	for text, want := range map[string]string{
		"Name,Address,Factor\na,1,0.1\nb,2,\"":                 "",
		"Name,Address,Unit\na,1,0.1 V\nb,2,\"":                 "",
		"Name,Address,Note\na,1,\"big\nb,2,pipe 3/4\"":         "",
		"Name,Address,Note\na,1,\"\nb,2,pipe 3/4\"":            "a holding:1 uint16, b holding:2 uint16",
		"Name,Address,Note\na,1,\"\n\",2,x":                    "",
		"Name,Address,Note,Factor\na,1,\"big,0.1":              "a holding:1 uint16 0.1",
		"Name,Address,Note\na,1,\"\nred, green\n\"\nb,2,":      "a holding:1 uint16, b holding:2 uint16",
		"Name;Address;States\na;1;\"0=Off;\n1=On;\"\nb;2;0=No": "a holding:1 uint16 0=Off; 1=On, b holding:2 uint16 0=No",
	} {
		if list := parse(t, text, plain); want == "" {
			assert.NotEmpty(t, list.Questions, text)
		} else {
			assert.Equal(t, want, cellsOf(t, list), text)
		}
	}
}

// Req: F-10
func TestAmbiguousNumbersGetBothClearForms(t *testing.T) {
	const fine, coarse = "Name;Address;Factor;validHigh\na;1;0,001;x", "Name;Address;Factor;validHigh\na;1;0,1;x"
	const ambiguous = 0
	for _, tc := range []struct {
		text, flags string
		want        float64
	}{
		{fine, "--set 2:validHigh=1,125", ambiguous},
		{fine, "--cell validHigh:x=1,125", ambiguous},
		{fine, "--set 2:validHigh=1.125", 1.125},
		{fine, "--cell validHigh:x=1.125", 1.125},
		{fine, "--set 2:validHigh=1 --set 2:divisor=1.125", ambiguous},
		{coarse, "--set 2:validHigh=1.125", ambiguous},
		{coarse, "--set 2:validHigh=1.125 --set 2:max=2 --column Factor=factor", 1.125},
		{coarse, "--set 2:validHigh=1.1250", 1.125},
		{coarse, "--set 2:validHigh=0,125", 0.125},
		{coarse, "--set 2:validHigh=1125", 1125},
		{"Name,Address,validHigh\na,1,\"1,125\"", "", ambiguous},
		{"Name,Address,validHigh\na,1,1.125", "", 1.125},
		{"Name,Address,Factor,validHigh\na,1,0.5,\"1,125\"", "", 1125},
		{"Name;Address;Factor;validHigh\na;1;0,5;1,125", "", 1.125},
		{"Name;Address;validLow;validHigh\na;1;x;1,125", "--cell validLow:x=0.5", ambiguous},
	} {
		list := parse(t, tc.text, plain+tc.flags)
		if tc.want == ambiguous {
			assert.Contains(t, fmt.Sprint(list.Questions), "1125 or 1.1250", tc)
		} else if assert.Empty(t, list.Questions, tc) {
			assert.Equal(t, tc.want, *list.Channels[0].ValidRange.High, tc)
		}
	}
}

// Req: F-10
func TestTooManyChannelsNameTheLimit(t *testing.T) {
	var text strings.Builder
	text.WriteString("Name,Address\n")
	for i := range 5001 {
		fmt.Fprintf(&text, "n%d,%d\n", i, i)
	}
	assert.Regexp(t, "5001 channels.* at most 4096", fmt.Sprint(parse(t, text.String(), plain).Questions))
}
