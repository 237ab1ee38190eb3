package channellist

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/pflag"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Options are the answers of the user, in the notation of the flags.
type Options struct {
	Protocol v1alpha1.Protocol

	textEncoding   string
	sheet          string
	headerLine     string
	defaultTable   string
	firstRegister  string
	radix          string
	wordOrder      string
	columnMeanings []string
	ignoredColumns []string
	types          []string
	cells          []string
	settings       []string
	skippedLines   []string
	accepted       []string
}

// AddFlags adds the flags that answer questions.
func (o *Options) AddFlags(flags *pflag.FlagSet) {
	flags.StringVar(&o.textEncoding, "encoding", "", "Encoding of a CSV file that is not Unicode, such as windows-1252 or gbk")
	flags.StringVar(&o.sheet, "sheet", "", "Worksheet to import")
	flags.StringVar(&o.headerLine, "header-line", "", "Header line number, or 0 for none. Detected by default")
	flags.StringVar(&o.defaultTable, "table", "",
		"Default Modbus table: holding, input, coil or discrete. For S7: a data block, such as DB5")
	flags.StringVar(&o.firstRegister, "first-register", "",
		"Number of the first holding register: 0 or 1; 40001 or 40000 if the first digit is the table")
	flags.StringVar(&o.radix, "radix", "", "Base of addresses without 0x: 10 or 16")
	flags.StringVar(&o.wordOrder, "word-order", "", "Word order of 32-bit and 64-bit values: ABCD (high word first), CDAB, BADC or DCBA")
	flags.StringArrayVar(&o.columnMeanings, "column", nil, "Meaning of a column: COLUMN=MEANING")
	flags.StringArrayVar(&o.ignoredColumns, "ignore-column", nil, "COLUMN to ignore because it does not affect values")
	flags.StringArrayVar(&o.types, "type", nil,
		"Meaning of a type, such as f=float32, f=float32,CDAB, t=int16,x0.1, b=int8,low, s=string,8 (registers), or =uint16 for no type")
	flags.StringArrayVar(&o.cells, "cell", nil, "Replace the text of matching cells: COLUMN:TEXT=NEW")
	flags.StringArrayVar(&o.settings, "set", nil, "Set a value in some lines: LINES:MEANING=VALUE")
	flags.StringArrayVar(&o.skippedLines, "skip-lines", nil, "LINES to skip")
	flags.StringSliceVar(&o.accepted, "accept", nil, "Findings that you have checked: remarks, overlaps, shifts")
}

// lineSet has the first and the last line of each range.
type lineSet [][2]int

// parseLines reads line numbers such as "4,7-9,20-", and reports whether they are valid. "20-" reaches to the end of the file.
func parseLines(text string) (lineSet, bool) {
	var set lineSet
	for part := range strings.SplitSeq(text, ",") {
		from, to, isRange := strings.Cut(part, "-")
		first := atoi(from)
		last := atoi(cmp.Or(to, from))
		if isRange && to == "" {
			last = math.MaxInt
		}
		if first < 1 || last < first {
			return nil, false
		}
		set = append(set, [2]int{first, last})
	}
	return set, true
}

func (s lineSet) has(line int) bool {
	return slices.ContainsFunc(s, func(ends [2]int) bool { return ends[0] <= line && line <= ends[1] })
}

// FormatLines returns line numbers as the flags take them: "4,7-9".
func FormatLines(lines []int) string {
	lines = slices.Compact(slices.Sorted(slices.Values(lines)))
	var parts []string
	for len(lines) > 0 {
		n := 1
		for n < len(lines) && lines[n] == lines[0]+n {
			n++
		}
		part := strconv.Itoa(lines[0])
		if n > 1 {
			part += "-" + strconv.Itoa(lines[n-1])
		}
		parts = append(parts, part)
		lines = lines[n:]
	}
	return strings.Join(parts, ",")
}

// override is one --set.
type override struct {
	lines   lineSet
	meaning meaning
	value   string
}

// printable returns a text on one line, so that users can write it in a flag.
func printable(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
}

// placeholder matches an answer that still has the <...> of the suggested command.
var placeholder = regexp.MustCompile(`(^|=)<[^<>]+>$`)

// readOptions checks the options that do not depend on the file.
func (p *parser) readOptions() error {
	for _, value := range slices.Concat(p.columnMeanings, p.types, p.cells, p.settings) {
		if placeholder.MatchString(value) {
			return fmt.Errorf("%q has no response: replace <...>", value)
		}
	}
	if err := p.readChoices(); err != nil {
		return err
	}
	if err := p.readTypeAnswers(); err != nil {
		return err
	}
	return p.readLineOptions()
}

// readChoices checks the flags that have a fixed set of values.
func (p *parser) readChoices() error {
	// Accept the same names for a Modbus table as in a list, such as "HR" or "FC03" for holding.
	if found := tablesOf(p.defaultTable); len(found) == 1 {
		p.defaultTable = found[0]
	}
	return cmp.Or(
		p.checkTableFlag(),
		checkChoice("first-register", "0, 1, 40001, 40000", p.firstRegister),
		checkChoice("radix", "10, 16", p.radix),
		checkChoice("word-order", "ABCD, CDAB, BADC, DCBA", p.wordOrder),
		checkChoice("accept", "remarks, overlaps, shifts", p.accepted...),
	)
}

func (p *parser) checkTableFlag() error {
	if !p.isS7() {
		return checkChoice("table", "holding, input, coil, discrete", p.defaultTable)
	}
	if p.defaultTable != "" && !dataBlock.MatchString(p.defaultTable) {
		return errors.New("--table must be a data block, such as DB5")
	}
	return nil
}

// checkChoice checks that each value of a flag is empty, or is in the comma-separated list allowed.
func checkChoice(flag, allowed string, values ...string) error {
	for _, value := range values {
		if value != "" && !slices.Contains(strings.Split(allowed, ", "), value) {
			return fmt.Errorf("--%s %s must be one of %s", flag, value, allowed)
		}
	}
	return nil
}

// readTypeAnswers parses --type.
func (p *parser) readTypeAnswers() error {
	for _, text := range p.types {
		name, answer, found := strings.CutLast(text, "=") // Texts of the list may contain "=" too.
		_, isValue := answeredEncoding(answer, 1)
		isStructure := p.isS7() && answer == "struct"
		known := isValue || isStructure
		if !known || !found {
			return fmt.Errorf("--type %s must be TEXT=TYPE, with bool, int8 to int64, uint8 to uint64, float32, float64, "+
				"bcd16, bcd32 or string", text)
		}
		p.typeAnswers[printable(name)] = answer
	}
	return nil
}

// readLineOptions parses --skip-lines and --set.
func (p *parser) readLineOptions() error {
	for _, text := range p.skippedLines {
		lines, ok := parseLines(text)
		if !ok {
			return fmt.Errorf("--skip-lines %s must be line numbers, such as 4,7-9,20-", text)
		}
		p.skipped = append(p.skipped, lines...)
	}
	for _, text := range p.settings {
		numbers, rest, _ := strings.Cut(text, ":")
		name, value, found := strings.Cut(rest, "=")
		lines, ok := parseLines(numbers)
		wellFormed := ok && found
		if _, known := headers[meaning(name)]; !wellFormed || !known {
			return fmt.Errorf("--set %s must be LINES:MEANING=VALUE, such as 7-9:factor=0.1", text)
		}
		p.overrides = append(p.overrides, override{lines, meaning(name), value})
	}
	return nil
}
