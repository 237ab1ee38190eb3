package terminal

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTableIsAligned(t *testing.T) {
	table := &Table{Header: Columns("A", "LONGER", "C")}
	table.Add(Span{Text: "°C"}, Span{Text: ""}, Span{Text: "x"})
	table.Add(Span{Text: "加圧"}, Span{Text: "a\nb\x1b"}, Span{Text: "last "})
	var out []string
	for _, line := range table.Lines(false) {
		out = append(out, line.Render(0, false))
	}
	assert.Equal(t, "A      LONGER   C\n°C              x\n加圧   a b\uFFFD     last", strings.Join(out, "\n"))
	table.MinWidths = []int{10, 0, 0}
	assert.Equal(t, "°C                    x", table.Lines(true)[0].Render(0, false))
}

func TestNarrowTableFoldsAndThenMovesColumns(t *testing.T) {
	table := &Table{Header: []Column{{Name: "NAME"}, {Name: "POD", Wide: true}, {Name: "CAUSE", MinWidth: 10}}}
	table.Add(Cells("carbonation", "probe", "the device is silent")...)
	for width, want := range map[int]string{
		0:  "NAME          CAUSE\ncarbonation   the device is silent\n",
		23: "NAME         CAUSE\ncarbonation  the device\n             is silent\n",
		22: "NAME\ncarbonation\n  CAUSE: the device is\n    silent\n",
	} {
		table.MaxWidth = width
		assert.Equal(t, want, rendered(table.Lines(false)))
	}
}

func TestLineFitsTerminal(t *testing.T) {
	row := Line{{"abc", Alarm}, {"   ", Plain}, {"def", Good}}
	for _, test := range []struct {
		width   int
		colours bool
		want    string
	}{
		{0, false, "abc   def"},
		{0, true, "\x1b[1;31mabc\x1b[0m   \x1b[32mdef\x1b[0m"},
		{9, true, "\x1b[1;31mabc\x1b[0m   \x1b[32mdef\x1b[0m"},
		{8, true, "\x1b[1;31mabc\x1b[0m   \x1b[32md…\x1b[0m"},
		{7, false, "abc   …"},
		{3, false, "abc"},
		{2, false, "a…"},
		{1, false, "…"},
	} {
		assert.Equal(t, test.want, row.Render(test.width, test.colours), "%d, %t", test.width, test.colours)
	}
	for text, want := range map[string]int{"": 0, "abc": 3, "°C": 2, "e\u0301": 1, "加圧": 4, "…": 1} {
		assert.Equal(t, want, TextWidth(text), "%q", text)
	}
	assert.Equal(t, "加…", cut("加圧ポンプ", 4))
}

func TestScreenIsRestored(t *testing.T) {
	var out bytes.Buffer
	s := &Screen{Out: &out, Colours: true}
	s.Close()
	assert.Zero(t, out.Len(), "have %q for a screen that was never opened, want no output", out.String())
	require.NoError(t, s.Draw([]Line{{{"one", Alarm}}, {{"two", Plain}}, {{"three", Plain}}}, 4, 2))
	_ = s.Draw(nil, 4, 2)
	s.Close()
	s.Close()
	want := EnterScreen + home + "\x1b[1;31mone\x1b[0m" + clearLine + "\r\ntwo" + clearLine + clearRest + home + clearRest + LeaveScreen
	assert.Equal(t, want, out.String())
}

func TestOnlyTerminalIsRedrawn(t *testing.T) {
	environment := func(string) string { return "" }
	to := displayOf(&bytes.Buffer{}, environment)
	width, height := to.Size()
	assert.False(t, to.Draws)
	assert.False(t, to.Colours)
	assert.Equal(t, DefaultWidth, width)
	assert.Equal(t, DefaultHeight, height)
	file, err := os.Create(t.TempDir() + "/out")
	require.NoError(t, err)
	defer file.Close()
	to = displayOf(file, environment)
	assert.False(t, to.Draws)
	assert.False(t, to.Colours)
}
