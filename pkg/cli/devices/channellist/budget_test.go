package channellist

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/testkit"
)

func parseWithinLimits(t testing.TB, data []byte, flags string) (list List, err error) {
	t.Helper()
	limit := testkit.Cost{AllocatedMiB: 2048, CPU: time.Minute}
	testkit.AtMost(t, limit, fmt.Sprintf("a list of %d bytes", len(data)), func() { list, err = Parse(data, optionsOf(t, flags)) })
	return list, err
}

// parseWithSmallBudget is for generated large files. Go ends a fuzz input after 10 s, and instrumented code needs longer to spend the
// whole budget. Work that the budget does not count still exceeds the limits.
func parseWithSmallBudget(t *testing.T, data []byte, flags string) {
	t.Helper()
	small := budget{spent: totalBudget - totalBudget/32}
	limit := testkit.Cost{AllocatedMiB: 256, CPU: 10 * time.Second}
	testkit.AtMost(t, limit, fmt.Sprintf("a list of %d bytes", len(data)), func() {
		_, _ = parseWithBudget(data, optionsOf(t, flags), small)
	})
}

// Req: F-10, I-12
//
//test:extended
func TestSmallFilesWithLargeResultsAreRefused(t *testing.T) { parseHostileFiles(t) }

// Req: I-12
func BenchmarkCostHostileFiles(b *testing.B) { parseHostileFiles(b) }

func parseHostileFiles(t testing.TB) {
	repeat := strings.Repeat
	long := repeat("a", 1<<20)
	number := `<row><c><v>1</v></c></row>`
	for name, data := range map[string][]byte{
		"shared text":     workbookOf(t, repeat(`<row><c t="s"><v>0</v></c></row>`, 16000), "<si><r><t>"+long+"</t></r></si>", ""),
		"skipped columns": workbookOf(t, repeat(`<row><c r="XFD1"><v>1</v></c></row>`, 200), "", ""),
		"merged text": workbookOf(t, `<row><c t="s"><v>0</v></c></row>`+repeat(number, 100),
			"<si><t>"+long+"</t></si>", "", "A1:XFD1048576"),
		"one wide line":    []byte(repeat("a,1\n", 2000) + repeat("a,", 1000)),
		"separators":       []byte("a" + repeat(",", 2<<20)),
		"lines":            []byte(repeat("a\n", 1<<20)),
		"repeated address": []byte("name,address,bit\na," + long[:1<<16] + ",0\n" + repeat("b,,1\n", 1000)),
	} {
		testkit.Run(t, name, func(t testing.TB) {
			_, err := parseWithinLimits(t, data, plain)
			assert.ErrorIs(t, err, errTooLarge)
		})
	}
}

// Req: F-10
//
//test:extended
func TestLargestListFitsTheBudget(t *testing.T) {
	var sheet strings.Builder
	text := func(value string) string { return `<c t="inlineStr" s="0"><is><t>` + value + `</t></is></c>` }
	sheet.WriteString("<row>" + text("Name") + text("Address") + strings.Repeat(text("Remark"), 20) + "</row>")
	for i := range 4096 {
		fmt.Fprintf(&sheet, `<row>%s<c s="1"><v>%d</v></c>%s</row>`, text(fmt.Sprint("n", i)), i, strings.Repeat(text("some remark"), 20))
	}
	all, err := new(parser).readRecords(workbookOf(t, sheet.String(), "", stylesOf("0")))
	require.NoError(t, err)
	assert.Len(t, all, 4097)

	list := parse(t, "name,address\na,1\n"+strings.Repeat(",\n", 1<<20), plain)
	assert.Len(t, list.Channels, 1, "empty lines at the end")
}

// repeater repeats parts of a file, because random changes of bytes do not make a file large.
type repeater struct {
	*rand.Rand
	// scale is the binary logarithm of the largest number of repetitions.
	scale int
}

// repeat repeats a text up to 4 MiB, and replaces each § with the number of the repetition.
func (r repeater) repeat(text string) string {
	var all strings.Builder
	for i := range 1 << r.IntN(r.scale+1) {
		if i > 0 && all.Len()+len(text) > 4<<20 {
			break
		}
		all.WriteString(strings.ReplaceAll(text, "§", strconv.Itoa(i+1)))
	}
	return all.String()
}

func (r repeater) pick(choices ...string) string { return choices[r.IntN(len(choices))] }

// text returns a cell. Every second one is long.
func (r repeater) text() string {
	text := r.pick("", "§", "a§", "0.1", "1e9", "1-", "§=a;", "int16", "x10", `"`, " ", "9", "holding:§", "Name")
	if r.IntN(2) == 0 {
		return text
	}
	return r.repeat(text)
}

// Req: I-12
func FuzzLargeText(f *testing.F) {
	for seed := range uint64(20) {
		f.Add(seed, uint8(8))
	}
	f.Add(uint64(21), uint8(17))
	f.Fuzz(func(t *testing.T, seed uint64, scale uint8) {
		r := repeater{rand.New(rand.NewPCG(seed, 0)), int(scale % 18)}
		header := "name,address"
		line := r.text() + "," + r.pick("§", "", r.text())
		for range r.IntN(4) {
			header += "," + r.pick("type", "bit", "factor", "unit", "range", "texts", "description", "length", "min", r.text())
			line += "," + r.text()
		}
		studio := "TYPE,SCOPE,NAME,DESCRIPTION,DATATYPE,SPECIFIER\n" + r.repeat("TAG,"+line+",INT\n")
		list := header + "\n" + r.text() + "," + r.text() + "\n" + r.repeat(line+"\n")
		parseWithSmallBudget(t, []byte(r.pick(list, list, list, studio)), r.pick("", plain, "--protocol ethernetip"))
	})
}
